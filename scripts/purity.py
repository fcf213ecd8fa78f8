#!/usr/bin/env python3
"""Checks the dependencies between our crates, and that pure crates use no clock, file, socket or random number.

    scripts/purity.py                 check this workspace
    scripts/purity.py --write         link the list of forbidden calls into every pure crate
    scripts/purity.py --fixtures DIR  every workspace under DIR must fail with the text of its `expect` file

Four rules:

1. Arrows: a crate depends only on the crates in `ARROWS`. This table is the architecture. A crate that is missing in it
   fails the check, so each new crate needs a new line here.
2. Linked crates: the normal dependency tree of a pure crate contains no runtime, no socket, no client and no source of
   random numbers. Cargo resolves the tree for each crate alone.
3. Called functions: a pure crate has `scripts/pure-clippy.toml` as its clippy.toml and inherits the workspace lints that
   deny the calls in it. No file in src/ allows them again. Clippy also finds renamed and re-exported functions, a text
   search does not.
4. Stored state: the crates in `DECIDING` read no condition of a Service, but only the facts in `model::Past`.
"""

import json
import os
import pathlib
import re
import subprocess
import sys

REPO = pathlib.Path(__file__).resolve().parent.parent
FORBIDDEN_CALLS = REPO / "scripts" / "pure-clippy.toml"

PURE = {
    "model", "ipam", "announce", "nftables-rules", "diagnose", "controller-core", "membership", "speaker-core", "layer2-proto",
    "bgp-proto", "bfd-proto", "api", "translate", "migrate",
}

# They decide which address a Service has, or which node announces it.
DECIDING = {"ipam", "announce", "nftables-rules", "speaker-core", "speaker", "translate"}

# crate -> our crates that it may use (normal and build dependencies).
ARROWS = {
    # pure: values in, values out
    "model": set(),
    "api": {"model"},
    "ipam": {"model"},
    "announce": {"model"},
    "nftables-rules": {"announce", "model"},
    "diagnose": {"ipam", "model"},
    "controller-core": {"diagnose", "ipam", "model"},
    "membership": {"model"},
    "speaker-core": {"announce", "nftables-rules", "membership", "model"},
    "layer2-proto": {"model"},
    "bgp-proto": {"model"},
    "bfd-proto": {"model"},
    "translate": {"api", "model"},
    "migrate": {"api", "diagnose", "ipam", "translate", "model"},
    # IO: each crate calls its pure crate
    "host": {"model"},
    "k8s": {"translate", "api", "model", "host", "telemetry"},
    "layer2": {"layer2-proto", "model", "host"},
    "bgp": {"bgp-proto", "bfd-proto", "model", "host"},
    "nftables": {"model"},
    "telemetry": {"host"},
    # loops: observe, decide, act
    "controller": {"host", "k8s", "translate", "ipam", "diagnose", "controller-core", "model", "api", "telemetry"},
    "speaker": {
        "host", "k8s", "translate", "announce", "membership", "speaker-core", "layer2", "layer2-proto", "bgp", "bgp-proto",
        "bfd-proto", "nftables-rules", "nftables", "model", "api", "telemetry",
    },
    # the binary
    "cli": {
        "model", "api", "ipam", "announce", "diagnose", "membership", "layer2-proto", "translate", "migrate",
        "host", "k8s", "layer2", "bgp", "bgp-proto", "bfd-proto", "telemetry", "controller", "speaker",
    },
    # tests: they run the released programs, so they may use only their types
    "lab": {"model", "api"},
    "e2e": {"apiserver", "lab", "model", "api"},
    "backend": set(),
    "apiserver": set(),
    # BGP and BFD, tested with other routers
    "interop": {"lab", "model", "host", "bgp", "bgp-proto", "bfd-proto"},
    # benchmarks: they measure the decisions, and run the controller's binary
    "bench": {"model", "ipam", "controller-core", "api", "apiserver", "lab"},
    # values for the tests of pure crates; it links proptest, which draws random numbers
    "testkit": {"model"},
}

# Dev-dependencies are not linked into the product. But tests must not use the binary or the loops, and the tests of a
# pure crate use only pure crates and `testkit`.
DEV_FORBIDDEN = {"cli", "controller", "speaker"}

# Crates that do IO, read a clock, start a runtime or draw random numbers. A pure crate must not link them.
IMPURE = re.compile(
    r"""^(
      tokio(-.*)? | mio | async-(std|io|global-executor|executor) | smol | futures-timer | rayon.* | crossbeam-channel
    | socket2 | libc | nix | rustix | errno | signal-hook.* | polling | io-uring | windows-sys | windows-targets
    | rtnetlink | netlink-.* | pnet | pnet_datalink | pnet_sys | pnet_transport | pcap
    | hyper(-.*)? | reqwest | ureq | tower(-.*)? | axum(-.*)? | rustls(-.*)? | native-tls | openssl(-.*)?
    | kube-(client|runtime)
    | getrandom | rand | rand_core | rand_chacha | fastrand | oorandom | ahash | uuid
    | time | chrono | quanta | coarsetime | tracing(-.*)? | log | env_logger | prometheus.*
    | dirs(-.*)? | home | tempfile | walkdir | notify | inotify | memmap2? | num_cpus
    )$""",
    re.VERBOSE,
)

SUPPRESSION = re.compile(r"\b(allow|expect|warn)\s*\([^)]*clippy::(disallowed_|all\b|style\b)", re.DOTALL)


def cargo(root, *arguments):
    """Runs cargo on the workspace at `root` and returns its output. Does not change the lock file."""
    command = ["cargo", *arguments, "--manifest-path", str(root / "Cargo.toml"), "--locked"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"{' '.join(command)} failed:\n{done.stderr}")
    return done.stdout


def short(package):
    """`ironlb-ipam` -> `ipam`; the binary's package is `ironlb`. None for a crate that is not ours."""
    if package == "ironlb":
        return "cli"
    return package.removeprefix("ironlb-") if package.startswith("ironlb-") else None


def arrow_faults(packages):
    for package in packages:
        crate = short(package["name"])
        if crate not in ARROWS:
            yield f"{package['name']}: missing in ARROWS; add it to scripts/purity.py and to ARCHITECTURE.md with the reason"
            continue
        for dependency in package["dependencies"]:
            target = short(dependency["name"])
            if target is None:
                continue
            if dependency["kind"] == "dev":
                if target in DEV_FORBIDDEN or (crate in PURE and target not in PURE | {"testkit"}):
                    yield f"bad arrow (tests): {crate} -> {target}"
            elif target not in ARROWS[crate]:
                allowed = ", ".join(sorted(ARROWS[crate])) or "nothing of ours"
                yield f"bad arrow: {crate} -> {target}; {crate} may depend on {allowed}"


def linked_faults(root, crates):
    for crate in sorted(crates & PURE):
        # On ARM, `sha2` asks libc which instructions the CPU has (`cpufeatures`). The result of a hash does not depend on that.
        known = ["--prune", "cpufeatures"] if root == REPO and crate in {"membership", "speaker-core"} else []
        tree = cargo(root, "tree", "--package", f"ironlb-{crate}", "--edges", "normal,no-proc-macro", *known,
                     "--prefix", "none", "--format", "{p}", "--no-dedupe")
        names = {line.split()[0] for line in tree.splitlines() if line.strip()}
        for name in sorted(name for name in names if IMPURE.match(name)):
            yield f"impure dependency: {crate} (pure) links {name}; see `cargo tree -e normal -p ironlb-{crate} -i {name}`"


def call_faults(packages):
    wanted = FORBIDDEN_CALLS.read_bytes()
    for package in packages:
        crate = short(package["name"])
        if crate not in PURE:
            continue
        directory = pathlib.Path(package["manifest_path"]).parent
        copy = directory / "clippy.toml"
        if not copy.is_file() or copy.read_bytes() != wanted:
            yield f"{crate}: clippy.toml is not scripts/pure-clippy.toml; run scripts/purity.py --write"
        manifest = (directory / "Cargo.toml").read_text()
        if not re.search(r"^\[lints\]\s*\nworkspace = true\s*$", manifest, re.MULTILINE):
            yield f"{crate}: does not inherit the workspace's lints, so clippy allows the calls in clippy.toml"
        # Examples and integration tests may read files, if they say why.
        for source in sorted((directory / "src").rglob("*.rs")):
            if SUPPRESSION.search(source.read_text()):
                yield f"{crate}: {source.relative_to(directory)} lifts the ban on impure calls"


def condition_faults(packages: list[dict[str, str]]) -> list[str]:
    """The model has only two methods that return conditions of a Service, and both names begin alike."""
    sources = [source for package in packages if short(package["name"]) in DECIDING
               for source in sorted((pathlib.Path(package["manifest_path"]).parent / "src").rglob("*.rs"))]
    return [f"{source}: reads a condition of a Service; add a fact to model::Trusted instead"
            for source in sources if "shown_condition" in source.read_text()]


def lint_faults(root):
    manifest = (root / "Cargo.toml").read_text()
    for lint in ("disallowed_methods", "disallowed_types", "disallowed_macros"):
        if not re.search(rf'^{lint} = "deny"', manifest, re.MULTILINE):
            yield f'Cargo.toml: [workspace.lints.clippy] has no {lint} = "deny"'


def faults(root):
    metadata = json.loads(cargo(root, "metadata", "--no-deps", "--format-version", "1"))
    packages = sorted(metadata["packages"], key=lambda package: package["name"])
    crates = {short(package["name"]) for package in packages}
    found = [*arrow_faults(packages), *lint_faults(root)]
    if not found:
        # Wrong arrows come first: with them cargo may not even resolve the tree.
        found += [*linked_faults(root, crates), *call_faults(packages), *condition_faults(packages)]
    return found


def fixture_fails(root):
    """The errors of this check, or of clippy, in the workspace at `root`. Empty if there are none."""
    found = faults(root)
    if found:
        return "\n".join(found)
    done = subprocess.run(
        ["cargo", "clippy", "--quiet", "--workspace", "--locked", "--offline", "--manifest-path", str(root / "Cargo.toml"),
         "--target-dir", str(target_directory() / "purity")],
        capture_output=True, text=True, check=False)
    return done.stderr if done.returncode != 0 else ""


def target_directory():
    return pathlib.Path(json.loads(cargo(REPO, "metadata", "--no-deps", "--format-version", "1"))["target_directory"])


def check_fixtures(directory):
    roots = sorted(path.parent for path in directory.glob("*/Cargo.toml"))
    if not roots:
        sys.exit(f"no fixture under {directory}")
    bad = 0
    for root in roots:
        expected = (root / "expect").read_text().strip()
        said = fixture_fails(root)
        if expected in said:
            print(f"  fails, as expected: {root.name}")
        else:
            bad += 1
            print(f"  DOES NOT FAIL: {root.name}; wanted a failure with '{expected}', got:\n{said or '  (no fault)'}")
    sys.exit(1 if bad else 0)


def write():
    fixtures = sorted((REPO / "tests" / "fixtures" / "purity").glob("*/crates/*"))
    for directory in [*(REPO / "crates" / crate for crate in sorted(PURE)), *(f for f in fixtures if f.name in PURE)]:
        (directory / "clippy.toml").unlink(missing_ok=True)
        (directory / "clippy.toml").symlink_to(os.path.relpath(FORBIDDEN_CALLS, directory))


def main(arguments):
    if arguments == ["--write"]:
        write()
    elif len(arguments) == 2 and arguments[0] == "--fixtures":
        check_fixtures(pathlib.Path(arguments[1]).resolve())
    elif not arguments:
        found = faults(REPO)
        for fault in found:
            print(fault)
        sys.exit(1 if found else 0)
    else:
        sys.exit(__doc__)


main(sys.argv[1:])
