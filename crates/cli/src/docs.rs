//! Links to the documentation.

/// Where the pages are. A release has the URL of its own version, because its users have no clone.
const DOCS: &str = match option_env!("IRONLB_DOCS") {
    Some(url) => url,
    None => "docs",
};

/// The end of a help text. Each example has the arguments of one command.
pub(crate) fn help_footer(examples: &[&str], page: &str) -> String {
    format!("Examples:\n  ironlb {}\n\nDocumentation: {DOCS}/{page}", examples.join("\n  ironlb "))
}

/// Replaces each path such as `docs/bgp.md` in a message with its link.
pub(crate) fn with_links(text: &str) -> String {
    with_links_to(DOCS, text)
}

fn with_links_to(docs: &str, text: &str) -> String {
    let mut linked = String::new();
    for word in text.split_inclusive([' ', '(']) {
        match word.strip_prefix("docs/") {
            // A namespace can have this name too, but the name of a Service has no dot.
            Some(page) if page.contains(".md") => linked.extend([docs, "/", page]),
            _ => linked.push_str(word),
        }
    }
    linked
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::*;
    use crate::Cli;
    use crate::tests::documented_names::repository;

    #[test]
    fn only_pages_become_links() {
        let linked = with_links_to("https://x", "Service docs/web (docs/eip.md says how). See docs/bgp.md#bfd");
        assert_eq!(linked, "Service docs/web (https://x/eip.md says how). See https://x/bgp.md#bfd");
    }

    #[test]
    fn help_texts_have_valid_examples_and_links() {
        let mut commands = vec![Cli::command()];
        let mut examples = 0;
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            let Some(footer) = command.get_after_help().map(ToString::to_string) else { continue };
            for example in footer.lines().filter(|line| line.starts_with("  ")) {
                assert!(Cli::try_parse_from(example.split_whitespace()).is_ok(), "{example}");
                examples += 1;
            }
            let page = footer.rsplit('/').next().unwrap().split('#').next().unwrap();
            assert!(repository("docs").join(page).is_file(), "{footer}");
        }
        assert!(examples > 10, "only {examples} examples were found");
    }
}
