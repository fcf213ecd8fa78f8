//! Checks the quotes of RFCs. Each sentence that is quoted at code is also quoted above a test, and each sentence above
//! a test is also quoted at code. `specs/exceptions` lists the sentences that ironlb does not follow, with the reasons.
#![expect(clippy::disallowed_methods, reason = "the test reads this crate's source files")]

use std::path::Path;

use ironlb_testkit::quotes::{Quote, faults, of_crate, quotes};

/// Reads `specs/exceptions`. Each file has one sentence that ironlb does not follow on purpose. Returns the section and
/// the words of each sentence, and the errors in the files.
fn exceptions(directory: &Path) -> (Vec<Quote>, Vec<String>) {
    let (mut all, mut wrong) = (Vec::new(), Vec::new());
    for entry in std::fs::read_dir(directory.join("specs/exceptions")).unwrap().flatten() {
        let (name, text) = (entry.path(), std::fs::read_to_string(entry.path()).unwrap());
        let section = text.lines().next().and_then(|line| line.strip_prefix("# ")).unwrap_or_default();
        let words: Vec<&str> =
            text.lines().filter_map(|line| line.strip_prefix("> ")).flat_map(str::split_whitespace).collect();
        let reason = text.lines().filter(|line| !line.starts_with(['#', '>'])).map(str::len).sum::<usize>();
        if section.is_empty() || words.len() < 4 || reason < 40 {
            wrong.push(format!(
                "{}: the file needs a section, a quote of at least four words, and a reason",
                name.display()
            ));
        }
        all.push((section.to_owned(), words.join(" ")));
    }
    (all, wrong)
}

#[test]
fn each_quoted_sentence_has_code_and_a_test() {
    let (beside_code, above_tests) = of_crate(Path::new(env!("CARGO_MANIFEST_DIR")));
    assert!(beside_code.len() > 80, "{}", beside_code.len());
    let found = faults(&beside_code, &above_tests);
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn exceptions_have_a_reason_and_are_not_quoted_at_code() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (broken, wrong) = exceptions(directory);
    assert!(wrong.is_empty(), "{wrong:?}");
    assert!(!broken.is_empty());
    let (kept, _) = of_crate(directory);
    for (section, words) in &broken {
        assert!(
            kept.iter().all(|(of, sentence)| of != section || !sentence.contains(words.as_str())),
            "{section}: {words}"
        );
    }
}

#[test]
fn quotes_at_code_and_above_tests_are_separated() {
    let (code, tests) = quotes("//= a\n//# one two three four\ncode();\n//= b\n//= type=test\n//# five\n#[test]\n");
    assert_eq!(code, [("a".to_owned(), "one two three four".to_owned())]);
    assert_eq!(tests, [("b".to_owned(), "five".to_owned())]);
    assert_eq!(faults(&code, &tests).len(), 2);
}
