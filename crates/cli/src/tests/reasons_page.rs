//! Generates `docs/reasons.md` from the table of reasons. `make generate` writes the file, and the test only
//! compares it.

use anyhow::{Result, ensure};
use ironlb_model::{Reason, Severity};

use super::documented_names::{all_exist, repository};

const HEAD: &str = "# Reasons

<!-- `make generate` generates this page from the code. -->

Conditions, Events, metrics, `ironlb doctor`, `status` and `explain` use the same names for a problem. Cases with the same fix have one reason.
The message beside it names the objects and the fields. [Troubleshooting](troubleshooting.md) starts from what you see.

An **error** means that something does not work. A **warning** may be intended, and has a cost. **Unknown** means that `doctor` could not check
something. **Info** needs no action.
";

fn page() -> String {
    let mut page = HEAD.to_owned();
    for (title, reasons) in Reason::CHAPTERS {
        page += &format!("\n## {title}\n");
        page.extend(reasons.iter().copied().map(section));
    }
    page
}

/// A heading gives the reason an anchor and its own search result. A table would hide the fix on a phone.
fn section(reason: Reason) -> String {
    let mut text = format!("\n### {reason}\n\n*{}*: {}\n", reason.severity().name(), reason.summary());
    if !reason.fix().is_empty() {
        text += &format!("\n**Fix:** {}\n", reason.fix());
    }
    if !reason.page().is_empty() {
        text += &format!("[Details]({})\n", reason.page());
    }
    text
}

#[test]
fn page_lists_every_reason() -> Result<()> {
    let file = repository("docs/reasons.md");
    if std::env::var_os("IRONLB_WRITE").is_some() {
        std::fs::write(&file, page())?;
    }
    ensure!(std::fs::read_to_string(&file)? == page(), "docs/reasons.md is out of date: run make generate");
    Ok(())
}

#[test]
fn each_problem_has_a_fix() {
    for reason in Reason::CHAPTERS.iter().flat_map(|(_, all)| *all) {
        assert_eq!(reason.fix().is_empty(), reason.severity() == Severity::Info, "{reason}");
    }
}

/// An alert with a wrong name would never fire.
#[test]
fn reasons_in_alerts_and_the_dashboard_exist() -> Result<()> {
    all_exist(r#"sum(x{reason!~"NoEndpoints|EipFull"})"#, |line| {
        let selectors =
            ["reason=", "reason!", "condition=", "condition!"].iter().flat_map(|label| line.split(label).skip(1));
        let lists = selectors
            .filter_map(|rest| rest.trim_start_matches(['=', '~', '\\']).strip_prefix('"')?.split(['"', '\\']).next());
        let names = lists.flat_map(|list| list.split('|')).filter(|name| name.starts_with(char::is_uppercase));
        names.filter(|name| Reason::named(name) == Reason::Unrecognized).map(str::to_owned).collect()
    })
}
