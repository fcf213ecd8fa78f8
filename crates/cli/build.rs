//! Packs the relocations of the static binary. Unpacked, they need half a megabyte of memory in each process.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|environment| environment == "musl") {
        // No `-Wl,`, because a build for another architecture calls lld directly.
        println!("cargo::rustc-link-arg-bins=-zpack-relative-relocs");
    }
}
