//! Why a program of a router did not start, in a few lines.

use std::fmt;
use std::process::ExitStatus;

/// How many lines are shown from each end of a long log. The cause comes before a usage text, and after the messages of
/// a start.
const LINES: usize = 3;

/// A program of a router exited before it answered. The state of the cluster says nothing about this error.
#[derive(Debug)]
pub struct StartError {
    program: String,
    status: ExitStatus,
    log: Vec<String>,
}

impl StartError {
    pub(super) fn new(program: &str, status: ExitStatus, log: &str) -> Self {
        let mut log: Vec<String> = log.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect();
        if log.len() > 2 * LINES {
            log.splice(LINES..log.len() - LINES, ["...".to_owned()]);
        }
        Self { program: program.to_owned(), status, log }
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the router's program {} cannot start ({})", self.program, self.status)?;
        for line in &self.log {
            write!(f, "\n      {line}")?;
        }
        // A confined program may be unable to write its log.
        if self.log.is_empty() || self.log.iter().any(|line| line.contains("Permission denied")) {
            write!(f, "\n    AppArmor may forbid the lab's paths. See \"If the demo fails\" in docs/demo.md.")?;
        }
        Ok(())
    }
}

impl std::error::Error for StartError {}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(log: &str) -> String {
        StartError::new("r1/bgpd", ExitStatus::default(), log).to_string()
    }

    #[test]
    fn long_log_is_cut_to_its_ends() {
        let message = message(&format!("invalid option\n{}exiting\n", "usage\n".repeat(50)));
        assert!(message.contains("invalid option") && message.ends_with("exiting"), "{message}");
        assert_eq!(message.lines().count(), 8);
    }

    #[test]
    fn denied_or_silent_program_gets_advice_about_apparmor() {
        assert!(message("Can't create pid lock file (Permission denied), exiting").contains("AppArmor"));
        assert!(message("").contains("AppArmor"));
    }
}
