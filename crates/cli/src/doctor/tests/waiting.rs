//! When a wait for a healthy cluster ends.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_wait_ends_well_only_if_the_last_looks_were_well() {
    struct Row {
        timeout: u64,
        looks: &'static str,
        code: u8,
    }

    // Each letter is one look: `w` is well, `a` has advice, `f` has a problem, `t` has a tenant's
    // problem, `u` lacks a part, and `x` has no API server.
    for Row { timeout, looks, code } in [
        Row { timeout: 0, looks: "w", code: 0 },
        Row { timeout: 0, looks: "f", code: 1 },
        Row { timeout: 60, looks: "fuaa", code: 0 },
        Row { timeout: 60, looks: "wfww", code: 0 },
        Row { timeout: 4, looks: "wff", code: 1 },
        Row { timeout: 4, looks: "uuu", code: 3 },
        Row { timeout: 60, looks: "wxww", code: 0 },
        Row { timeout: 4, looks: "xxx", code: 3 },
        Row { timeout: 60, looks: "tt", code: 0 },
    ] {
        let mut rest = looks.chars();
        let read = async || {
            Ok(match rest.next().expect("one look too many") {
                'w' => facts(&json!({})),
                'a' => facts(&with_session(&json!({"bfd": null}))),
                'f' => facts(&json!({"Speaker n1": null})),
                't' => {
                    let typo = json!({"metadata": {"annotations": {"ironlb.io/eip": "typo"}}, "status": null});
                    let facts = facts(&json!({"Service web": typo}));
                    assert_eq!(examine(&facts).problems(), ["EipNotFound"]);
                    facts
                }
                'x' => return Err(Unreachable { server: String::new(), error: String::new() }),
                _ => {
                    let mut facts = facts(&json!({}));
                    facts.installation.missing.push(missing(Part::Services));
                    facts
                }
            })
        };

        let last = wait(Duration::from_secs(timeout), read).await;

        assert_eq!(last.map_or(crate::output::NOT_KNOWN, |(_, gate)| gate.awaited.exit_code()), code, "{looks}");
        assert_eq!(rest.next(), None, "{looks}");
    }
}

#[tokio::test]
async fn a_wait_lists_each_service_once() {
    let pending = |eip: &str| {
        let mut pending = service("192.0.2.101");
        merge(&mut pending, &json!({"metadata": {"annotations": {"ironlb.io/eip": eip}}, "status": null}));
        pending
    };
    let patch = json!({"Service typo": pending("typo"), "Service waits": pending("lan"),
                       "Eip lan": {"spec": {"address": "192.0.2.100"}}});

    let (facts, gate) = wait(Duration::ZERO, async || Ok(facts(&patch))).await.unwrap();

    let text = gate.screen(&facts).to_string();
    assert_eq!(["shop/typo", "shop/waits"].map(|name| text.matches(name).count()), [1, 1], "{text}");
}
