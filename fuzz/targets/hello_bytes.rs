//! Any hellos of other speakers: no panic, bounded memory, and a speaker that hears them still sends its own.
#![no_main]

use std::time::Duration;

use ironlb_layer2_proto::datagram;
use ironlb_membership::{Config, Hello, Keys, Lan, Link, Timing};
use ironlb_model::Timestamp;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let _ = datagram::parse(data);
    assert_eq!(Keys::new(&[[1; 32].into()]).verify(data), None);
    let mut now = Timestamp::from_millis(1);
    let mut lan = Lan::new(Config { node: "n1".into(), incarnation: 1, boot_time: Duration::ZERO, timing: Timing::default() }, now);
    lan.set_link(now, Link { is_up: true, ..Link::default() });
    lan.adopt(now, &[([192, 0, 2, 7].into(), Default::default())].into(), true);
    for payload in data.chunks(180) {
        if let Some(hello) = Hello::parse(&[b"ilb\x03", payload].concat()) {
            assert_eq!(Hello::parse(&hello.encode()).as_ref(), Some(&hello));
            lan.hear(now, &hello);
        }
        now = now + Duration::from_millis(40);
        lan.handle_timeout(now);
        while lan.poll_output().is_some() {}
        assert!(lan.poll_timeout().is_some());
    }
});
