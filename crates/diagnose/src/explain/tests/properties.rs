//! Every explanation agrees with the plan. The property is also shown to find broken explanations.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_ipam::{EipFinding, RefusalCause, Sought};
use ironlb_model::{EipName, ServiceId, Snapshot};
use proptest::prelude::*;
use proptest::test_runner::Config;

use crate::explain::*;
use crate::testing::{any_snapshot, check, finds, planned};

/// The real `explain`, or a broken one.
type Explainer = fn(&Snapshot, &ServiceId) -> Option<Explanation>;

/// For every Service: the verdict is the plan's verdict, and the results of the Eips lead to it.
fn explanations_agree_with_the_plan(explainer: Explainer, snapshot: &Snapshot) -> Result<(), String> {
    let plan = plan(snapshot, &visible_overlay(snapshot));
    for entry in &plan.services {
        let id = &entry.service.id;
        let explained = explainer(snapshot, id).ok_or_else(|| format!("{id} is not explained"))?;
        let problem = agrees(&explained, &entry.verdict, snapshot).err();
        if let Some(problem) = problem {
            return Err(format!("{id}: {problem}\n{explained:#?}"));
        }
    }
    Ok(())
}

fn agrees(explained: &Explanation, verdict: &Verdict, snapshot: &Snapshot) -> Result<(), String> {
    check(explained.verdict == *verdict, || format!("the plan says {verdict:?}"))?;
    let given: BTreeSet<(IpAddr, EipName)> = explained
        .families
        .iter()
        .flat_map(|search| &search.eips)
        .filter_map(|report| match &report.finding {
            EipFinding::Gives(address) => Some((*address, report.eip.name.clone())),
            _ => None,
        })
        .collect();
    let new = verdict.vips.iter().filter(|vip| vip.is_new);
    let new: BTreeSet<(IpAddr, EipName)> = new.filter_map(|vip| Some((vip.address, vip.eip.clone()?))).collect();
    check(given == new, || format!("the explanation gives {given:?}, and the plan gives {new:?}"))?;
    for search in &explained.families {
        let names: BTreeSet<&EipName> = search.eips.iter().map(|report| &report.eip.name).collect();
        check(names.len() == search.eips.len() && names.len() == snapshot.eips.len(), || {
            "not every Eip once".to_owned()
        })?;
        check(search.outcome.is_some() || search.sought == Sought::Nothing, || "sought without outcome".to_owned())?;
        if let Some(Err(reason)) = &search.outcome {
            refusal_has_a_source(search, reason)?;
            let secondary = |note: &RefusalCause| matches!(note, RefusalCause::SecondFamilyMissing { because, .. } if **because == *reason);
            let is_reported = verdict.unmet.contains(reason) || verdict.notes.iter().any(secondary);
            check(is_reported, || format!("{reason:?} is not in the verdict"))?;
        }
        in_order(search)?;
    }
    Ok(())
}

/// If a family gets no address, the reason comes from an Eip that was tried, or no Eip could be tried.
fn refusal_has_a_source(search: &AddressSearch, reason: &RefusalCause) -> Result<(), String> {
    let refused: Vec<&RefusalCause> = search
        .eips
        .iter()
        .filter_map(|report| match &report.finding {
            EipFinding::Refused(reason) => Some(reason),
            _ => None,
        })
        .collect();
    let is_reported = match reason {
        RefusalCause::EipFull { eips, .. } => eips.iter().all(|name| {
            let names_it = |r: &&RefusalCause| matches!(r, RefusalCause::EipFull { eips, .. } if eips.contains(name));
            refused.iter().any(names_it)
        }),
        _ => {
            refused.contains(&reason)
                || refused.is_empty() && search.eips.iter().all(|r| r.offer.is_none() || search.sought != Sought::Any)
        }
    };
    check(is_reported, || format!("{reason:?} is not among {refused:?}"))
}

/// Eips before the one that gives the address were tried and refused. Eips after it were not tried.
fn in_order(search: &AddressSearch) -> Result<(), String> {
    if search.sought != Sought::Any {
        return Ok(());
    }
    let mut has_given = false;
    for report in &search.eips {
        let fits = match &report.finding {
            EipFinding::Gives(_) => !std::mem::replace(&mut has_given, true),
            EipFinding::Refused(_) => report.offer.is_some(),
            EipFinding::AfterGiver => has_given && report.offer.is_some(),
            EipFinding::NotOffered(_) => report.offer.is_none(),
            EipFinding::Holds(_) | EipFinding::WithoutRequest | EipFinding::RequestIsIn(_) | EipFinding::NotAsked => {
                false
            }
        };
        check(fits, || format!("Eip {} is out of order", report.eip.name))?;
    }
    Ok(())
}

proptest! {
    #![proptest_config(Config { cases: 512, failure_persistence: None, ..Config::default() })]

    #[test]
    fn every_explanation_agrees_with_the_plan(snapshot in any_snapshot()) {
        prop_assert_eq!(explanations_agree_with_the_plan(explain, &snapshot), Ok(()));
    }
}

/// Broken: ignores the other Services.
fn alone(snapshot: &Snapshot, id: &ServiceId) -> Option<Explanation> {
    let mut alone = snapshot.clone();
    alone.services.retain(|other, _| other == id);
    explain(&alone, id)
}

/// Broken: tries the Eips after all other Services have their addresses, not when it is the Service's turn.
fn too_late(snapshot: &Snapshot, id: &ServiceId) -> Option<Explanation> {
    let mut after = snapshot.clone();
    for entry in planned(snapshot).services.iter().filter(|entry| entry.service.id != *id) {
        let mut service = (*entry.service).clone();
        service.ingress = entry.verdict.addresses().map(ironlb_model::IngressAddress::Ip).collect();
        after.services.insert(service.id.clone(), Arc::new(service));
    }
    Some(Explanation { families: explain(&after, id)?.families, ..explain(snapshot, id)? })
}

/// Broken: lists the Eips in the opposite order, as if all had been tried.
fn all_asked(snapshot: &Snapshot, id: &ServiceId) -> Option<Explanation> {
    let mut explained = explain(snapshot, id)?;
    for search in &mut explained.families {
        search.eips.reverse();
    }
    Some(explained)
}

#[test]
fn property_finds_broken_explanations() {
    for (name, broken) in [("alone", alone as Explainer), ("too late", too_late), ("all asked", all_asked)] {
        let is_seen =
            finds(2000, any_snapshot(), |snapshot| explanations_agree_with_the_plan(broken, &snapshot).is_err());
        assert!(is_seen, "{name}");
    }
}
