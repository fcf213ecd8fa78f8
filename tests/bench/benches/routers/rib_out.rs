//! The Adj-RIB-Out alone: the time and the bytes for the change of one route among many.

use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use ironlb_bench::{figure, median_time, row};
use ironlb_bgp_proto::{Config, OwnAddresses, RibOut, RouterId, negotiate};
use ironlb_model::{Asn, RouteAttributes};

use crate::{plain, routes};

/// The limit for the longer of the two UPDATEs. It has no room for a second prefix: header 19, lengths 4, ORIGIN 4,
/// AS_PATH 9, NEXT_HOP 7, MED 7, prefix 5.
const BYTES: usize = 55;
/// A /32 prefix needs 5 octets. Headers and attributes of full UPDATEs add a hundredth.
const BYTES_PER_ROUTE: f64 = 5.1;

/// Changes one of this number of routes, and changes it back.
pub(crate) fn change(count: u32) -> Result<bool> {
    let asn = |number| Asn::new(number).context("AS 0");
    let id = |last| RouterId::new(Ipv4Addr::new(192, 0, 2, last)).context("no identifier");
    let own = Config::new(asn(64512)?, asn(64513)?, id(1)?);
    let theirs = Config::new(asn(64513)?, asn(64512)?, id(2)?).open(false);
    let addresses = OwnAddresses { ipv4: Some([192, 0, 2, 1].into()), ..OwnAddresses::default() };
    let before = Arc::new(routes(count, plain())?);
    let mut after = (*before).clone();
    let (key, _) = before.iter().nth(before.len() / 2).context("a route in the middle")?;
    after.insert(*key, Arc::new(RouteAttributes { med: Some(5), ..plain() }));
    let mut gone = (*before).clone();
    gone.remove(key);

    let mut rib = RibOut::new();
    rib.set_desired(before.clone());
    rib.start(Arc::new(negotiate(&own, &theirs)?), addresses);
    let all = messages_of(&mut rib);
    let bytes: usize = all.iter().map(Vec::len).sum();
    let per_route = bytes as f64 / f64::from(count);
    let measured = format!("{per_route:.2} ({} messages)", all.len());
    let mut passed = row(
        "100,000 routes to a new peer: octets a route",
        &measured,
        &BYTES_PER_ROUTE.to_string(),
        per_route <= BYTES_PER_ROUTE,
    );

    for (what, other) in [("changed", Arc::new(after)), ("added or removed", Arc::new(gone))] {
        let mut most = 0;
        let mut sides = [&other, &before].into_iter().cycle();
        let mut messages = 0;
        let time = median_time(|| {
            rib.set_desired(Arc::clone(sides.next().unwrap_or(&before)));
            let all = messages_of(&mut rib);
            messages = messages.max(all.len());
            most = most.max(all.iter().map(Vec::len).sum::<usize>());
        });
        figure(&format!("one route of 100,000 {what}: to its UPDATE"), &format!("{time:.1?}"));
        ensure!(messages == 1, "{messages} messages for one route");
        passed &=
            row(&format!("one route of 100,000 {what}: octets"), &most.to_string(), &BYTES.to_string(), most <= BYTES);
    }
    Ok(passed)
}

fn messages_of(rib: &mut RibOut) -> Vec<Vec<u8>> {
    std::iter::from_fn(|| rib.next_message()).map(|(bytes, _)| bytes).collect()
}
