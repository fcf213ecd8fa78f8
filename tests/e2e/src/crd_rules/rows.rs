//! The rejection table and its checks.

use serde_json::Value;

use super::server::{Answer, Server};
use super::{Report, bgp_rows, crds, eip_rows};

/// The name of the created objects.
const NAME: &str = "crd-rules";

/// The versions of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum In {
    /// Both.
    Both,
    /// `v1alpha1` alone.
    V1alpha1,
    /// `v1alpha2` alone.
    V1alpha2,
}

impl In {
    fn versions(self) -> &'static [&'static str] {
        match self {
            Self::Both => &["v1alpha1", "v1alpha2"],
            Self::V1alpha1 => &["v1alpha1"],
            Self::V1alpha2 => &["v1alpha2"],
        }
    }
}

/// The expected answer of the API server to a create and an update.
#[derive(Debug, Clone, Copy)]
pub(super) enum Expect {
    /// The API server accepts the object.
    Accept,
    /// The API server refuses the object because of this field only.
    Reject {
        /// The field in the answer.
        field: &'static str,
        /// The end of the message, after the value.
        message: &'static str,
    },
}

/// A row of the table.
#[derive(Debug, Clone)]
pub(super) struct Row {
    /// A description of the object.
    pub(super) name: &'static str,
    pub(super) kind: &'static str,
    /// The versions to test.
    pub(super) versions: In,
    /// The spec. Null for an object without a spec.
    pub(super) spec: Value,
    /// The expected answer.
    pub(super) expect: Expect,
}

fn all() -> Vec<Row> {
    [eip_rows::rows(), bgp_rows::rows()].concat()
}

/// The first spec for updates.
pub(super) fn base(kind: &str) -> Value {
    match kind {
        "Eip" => eip_rows::base(),
        "BgpConf" => bgp_rows::conf_base(),
        _ => bgp_rows::peer_base(),
    }
}

pub(super) async fn run(server: &Server, report: &mut Report) -> anyhow::Result<()> {
    let (mut accepted, mut rejected) = (0, 0);
    for row in all() {
        match row.expect {
            Expect::Accept => accepted += 1,
            Expect::Reject { .. } => rejected += 1,
        }
        for version in row.versions.versions() {
            let real = crds::real(row.kind, version);
            let answer = server.create_dry(&real, &real.object(NAME, &row.spec)).await?;
            report.check(&title(&row, version, "dry create"), judge(&row.expect, &answer));

            let of = crds::copy(row.kind, version);
            let object = of.object(NAME, &row.spec);

            server.delete(&of, NAME).await?;
            let answer = server.create(&of, &object).await?;
            report.check(&title(&row, version, "create"), judge(&row.expect, &answer));

            server.delete(&of, NAME).await?;
            let from = of.object(NAME, &base(row.kind));
            server
                .create(&of, &from)
                .await?
                .map_err(|refusal| anyhow::anyhow!("the first spec of {}: {refusal:?}", row.kind))?;
            let answer = server.replace(&of, &object).await?;
            report.check(&title(&row, version, "update"), judge(&row.expect, &answer));
            server.delete(&of, NAME).await?;
        }
    }
    println!("rejection table: {accepted} rows that accept, {rejected} that refuse");
    Ok(())
}

fn title(row: &Row, version: &str, verb: &str) -> String {
    format!("{} {version} {verb}: {}", row.kind, row.name)
}

/// Fails if the answer differs from the expected one.
fn judge(expect: &Expect, answer: &Answer) -> Result<(), String> {
    match (expect, answer) {
        (Expect::Accept, Ok(_)) => Ok(()),
        (Expect::Accept, Err(refusal)) => {
            Err(format!("should be accepted; the API server answered: {}", refusal.message))
        }
        (Expect::Reject { field, message }, Ok(_)) => {
            Err(format!("should be refused ({field}: {message}), but was accepted"))
        }
        (Expect::Reject { field, message }, Err(refusal)) => {
            let matching = refusal.causes.iter().filter(|(at, text)| at == field && text.contains(message)).count();
            // After a fault, the API server skips other checks. It reports that in a cause without a field.
            let other = refusal.causes.iter().any(|(at, text)| at != field && !text.contains("were not checked"));
            if matching == 1 && !other {
                Ok(())
            } else {
                Err(format!(
                    "should be refused for {field} only with '{message}'; the API server answered: {}",
                    refusal.message
                ))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::server::Refusal;
    use super::*;

    #[test]
    fn at_least_half_of_the_rows_accept() {
        let rows = all();
        let accepted = rows.iter().filter(|row| matches!(row.expect, Expect::Accept)).count();
        assert!(accepted >= rows.len() - accepted, "{accepted} of {} rows accept", rows.len());
    }

    #[test]
    fn no_two_rows_have_one_name() {
        let mut names: Vec<_> = all().iter().map(|row| (row.kind, row.name)).collect();
        names.sort_unstable();
        assert!(names.array_windows().all(|[one, next]| one != next), "{names:?}");
    }

    #[test]
    fn a_refusal_with_another_message_or_field_fails_the_row() {
        let expect = Expect::Reject { field: "spec.as", message: "too large" };
        let refusal = |causes: &[(&str, &str)]| {
            Err(Refusal {
                causes: causes.iter().map(|(field, output)| ((*field).to_owned(), (*output).to_owned())).collect(),
                message: String::new(),
                code: 422,
            })
        };
        assert!(judge(&expect, &refusal(&[("spec.as", "Invalid value: 1: too large")])).is_ok());
        assert!(judge(&expect, &refusal(&[("spec.as", "Invalid value: 1: too small")])).is_err());
        assert!(judge(&expect, &refusal(&[("spec.at", "Invalid value: 1: too large")])).is_err());
        assert!(judge(&expect, &refusal(&[("spec.as", "1: too large"), ("spec.at", "1: too large")])).is_err());
        assert!(judge(&expect, &refusal(&[])).is_err());
        assert!(judge(&expect, &Ok(Value::Null)).is_err());
        assert!(judge(&Expect::Accept, &refusal(&[])).is_err());
    }
}
