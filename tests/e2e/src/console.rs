//! Prints the demo: steps, facts and command output. Uses colors on a terminal.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

/// The standard output of the demo.
#[derive(Debug)]
pub struct Console {
    color: bool,
    started: Instant,
    step: usize,
}

impl Console {
    /// Uses colors on a terminal, unless `NO_COLOR` is set.
    #[must_use]
    pub fn stdout() -> Self {
        let color = std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none();
        Self { color, started: Instant::now(), step: 0 }
    }

    /// `style` is a list of parameters of ANSI's SGR (ECMA-48).
    fn styled(&self, style: &str, text: &str) -> String {
        if self.color { format!("\x1b[{style}m{text}\x1b[0m") } else { text.to_owned() }
    }

    /// Prints the title of a step with its number.
    pub fn step(&mut self, title: &str) {
        self.step += 1;
        let clock = format!("{:5.1} s", self.started.elapsed().as_secs_f64());
        println!("\n{} {}", self.styled("1;36", &format!("[{}] {title}", self.step)), self.styled("2", &clock));
    }

    pub fn print(&self, text: &str) {
        println!("    {text}");
    }

    /// Prints a fact from the running site.
    pub fn fact(&self, text: &str) {
        println!("    {} {text}", self.styled("32", "\u{2713}"));
    }

    pub fn fault(&self, text: &str) {
        println!("    {} {text}", self.styled("1;31", "\u{2717}"));
    }

    /// Prints a command and its output.
    pub fn command(&self, line: &str, output: &str) {
        println!("    {}", self.styled("2", &format!("$ {line}")));
        for row in output.trim_end().lines() {
            println!("      {row}");
        }
    }

    /// Prints what the demo waits for. On a terminal, it counts the seconds.
    pub async fn waiting<T>(&self, what: &str, work: impl Future<Output = T>) -> (T, Duration) {
        let start = Instant::now();
        let mut work = std::pin::pin!(work);
        if !std::io::stdout().is_terminal() {
            println!("    {what} ...");
            return (work.await, start.elapsed());
        }
        let mut tick = tokio::time::interval(Duration::from_millis(200));
        loop {
            tokio::select! {
                done = &mut work => {
                    print!("\r\x1b[K");
                    return (done, start.elapsed());
                }
                _ = tick.tick() => {
                    print!("\r\x1b[K    {what} ... {:.0} s", start.elapsed().as_secs_f64());
                    // Without a flush, only the counter is missing.
                    drop(std::io::stdout().flush());
                }
            }
        }
    }
}
