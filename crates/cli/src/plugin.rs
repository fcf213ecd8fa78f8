//! The binary as a plugin of kubectl. Under the name `kubectl-ironlb`, its help shows `kubectl ironlb` as the command.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::{Arg, CommandFactory, FromArgMatches, Parser};

use crate::Cli;

/// kubectl starts the program with this name to complete the arguments of the plugin.
const COMPLETER: &str = "kubectl_complete-ironlb";

/// Reads the command line. If it has an error or asks for help, this function prints the text and ends the process.
pub(crate) fn parse(arguments: impl IntoIterator<Item = OsString>) -> Cli {
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    if let Some((name, words)) = arguments.split_first()
        && Path::new(name).ends_with(COMPLETER)
    {
        let words: Vec<&str> = words.iter().filter_map(|word| word.to_str()).collect();
        // The last line is a directive of kubectl: with 0, the shell completes file names if there is no candidate.
        println!("{}:0", candidates(&words).iter().map(|word| word.clone() + "\n").collect::<String>());
        std::process::exit(0);
    }

    if !arguments.first().is_some_and(|name| is_plugin(name)) {
        return Cli::parse_from(arguments);
    }
    let matches = command().get_matches_from(arguments);
    Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
}

/// True if kubectl starts its plugin `ironlb` under this name.
fn is_plugin(name: &OsStr) -> bool {
    Path::new(name).file_name().and_then(OsStr::to_str).is_some_and(|name| name == "kubectl-ironlb")
}

fn command() -> clap::Command {
    Cli::command().name("kubectl-ironlb").bin_name("kubectl ironlb")
}

/// The commands, flags or values that complete the last word.
fn candidates(words: &[&str]) -> Vec<String> {
    let (last, before) = words.split_last().unwrap_or((&"", &[]));
    let mut plugin = command();
    // This gives the global flags to each command.
    plugin.build();
    let mut command = &plugin;
    for word in before {
        command = command.find_subcommand(word).unwrap_or(command);
    }

    let open_flag = before.last().and_then(|word| flag_with_value(command, word));
    let mut all: Vec<String> = if let Some(flag) = open_flag {
        flag.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect()
    } else if last.starts_with('-') {
        command.get_arguments().filter(|flag| !flag.is_hide_set()).filter_map(long_name).collect()
    } else {
        command.get_subcommands().filter(|one| !one.is_hide_set()).map(|one| one.get_name().to_owned()).collect()
    };
    all.retain(|candidate| candidate.starts_with(last));
    all
}

/// The flag that `word` names, if it takes a value.
fn flag_with_value<'c>(command: &'c clap::Command, word: &str) -> Option<&'c Arg> {
    let mut flags = command.get_arguments().filter(|flag| flag.get_action().takes_values());
    flags.find(|flag| long_name(flag).as_deref() == Some(word) || short_name(flag).as_deref() == Some(word))
}

fn long_name(flag: &Arg) -> Option<String> {
    flag.get_long().map(|long| format!("--{long}"))
}

fn short_name(flag: &Arg) -> Option<String> {
    flag.get_short().map(|short| format!("-{short}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_flags_and_values_are_completed() {
        for (line, want) in [
            ("s", "status"),
            ("migrate m", "metallb"),
            ("-n shop crds apply --c", "--context"),
            ("doctor --s", ""),
            ("status --wait --t", "--timeout"),
            ("doctor -o ", "text json yaml"),
            ("status --wait --output j", "json"),
            ("report --file ", ""),
        ] {
            assert_eq!(candidates(&line.split(' ').collect::<Vec<_>>()).join(" "), want, "{line}");
        }
    }

    #[test]
    fn only_the_file_name_selects_the_plugin() {
        struct Row {
            name: &'static str,
            is_plugin: bool,
        }

        for Row { name, is_plugin: want } in [
            Row { name: "ironlb", is_plugin: false },
            Row { name: "/usr/local/bin/ironlb", is_plugin: false },
            Row { name: "kubectl-ironlb", is_plugin: true },
            Row { name: "/home/me/.krew/bin/kubectl-ironlb", is_plugin: true },
            Row { name: "/usr/local/kubectl-ironlb/ironlb", is_plugin: false },
        ] {
            assert_eq!(is_plugin(OsStr::new(name)), want, "{name}");
        }
    }

    #[test]
    fn help_of_the_plugin_shows_only_commands_for_users() {
        let help = command().render_help().to_string();
        assert!(help.contains("Usage: kubectl ironlb") && help.contains("explain"), "{help}");
        assert!(!help.contains("speaker"), "{help}");
        command().debug_assert();
    }
}
