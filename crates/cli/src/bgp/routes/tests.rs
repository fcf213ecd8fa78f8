use super::*;

fn speaker(node: &str, sessions: Value) -> SentByNode {
    serde_json::from_value(json!({"node": node, "sessions": sessions})).unwrap()
}

fn up(peer: &str, prefixes: &[&str]) -> Value {
    let route = |prefix| {
        json!({"prefix": prefix, "pathId": 0, "nextHop": "192.0.2.1", "asPath": [64512], "communities": [],
               "largeCommunities": [], "extendedCommunities": []})
    };
    json!({"peer": peer, "routes": Vec::from_iter(prefixes.iter().map(route))})
}

fn down(peer: &str) -> Value {
    json!({"peer": peer, "whyDown": "connection refused", "routes": []})
}

fn answers() -> Answers {
    let mut lowered = up("leaf1", &["203.0.113.0/24"]);
    let more = json!({"asPath": [64512, 64512], "med": 5, "communities": ["65535:0"], "largeCommunities": ["1:2:3"],
                      "loweredBecause": "the node is drained"});
    lowered["routes"][0].as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let nodes = vec![
        speaker("n1", json!([up("leaf1", &["203.0.113.7/32", "2001:db8::7/128"]), down("leaf2")])),
        speaker("n2", json!([lowered, up("leaf2", &[])])),
        speaker("n3", json!([])),
    ];
    Answers { nodes, unread: [("n4".to_owned(), "pod a: no response within 8s".to_owned())].into() }
}

#[test]
fn each_route_has_a_row_and_each_gap_a_note() {
    insta::assert_snapshot!(answers().text(&Filter::default()).to_string());
}

#[test]
fn address_finds_each_prefix_that_contains_it() {
    let filter = Filter { address: parse_address("203.0.113.7/32").ok(), peer: Some("leaf1".to_owned()), node: None };
    let mut answers = answers();

    answers.retain(&filter);

    let routes = answers.nodes.iter().flat_map(|node| &node.sessions).flat_map(|session| &session.routes);
    assert_eq!(Vec::from_iter(routes.map(|route| route.prefix.to_string())), ["203.0.113.7/32", "203.0.113.0/24"]);
    assert!(!answers.text(&filter).to_string().contains("leaf2"));
}

#[test]
fn in_a_rollout_the_answer_is_that_of_the_pod_that_announces() {
    let old = || parse("old", Ok((Vec::new(), b"error: unrecognized subcommand 'sent-routes'\n".to_vec()))).unwrap();
    let announcing = || Ok(speaker("n1", json!([up("leaf1", &[])])));
    let waiting = || Ok(speaker("n1", json!([down("leaf1")])));
    let too_old = Err("pod old: too old for this command; upgrade ironlb".to_owned());

    for (mut replies, wanted) in [
        (vec![waiting(), announcing()], announcing()),
        (vec![old(), announcing()], announcing()),
        (vec![old(), waiting()], too_old),
    ] {
        assert_eq!(of_announcing_pod(replies.clone()), Some(wanted.clone()));
        replies.reverse();
        assert_eq!(of_announcing_pod(replies), Some(wanted));
    }
}
