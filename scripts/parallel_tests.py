#!/usr/bin/env python3
"""parallel_tests.py [OPTION...] [DIRECTORY...]: runs the test programs of the packages below these directories at the same time.

Without a directory: all test programs, and the doc tests. One program with a lab site runs for each processor, from two to four. They often wait for
Kubernetes, so the other programs run beside them. PROGRAMS says how many of those; the default is half the number of processors.

--suite rest runs the programs in LONG_SITES and the tests in LONG_TESTS, and --suite short runs all others. So the two suites together run
each test once.

--shard I/N runs every Nth program, beginning with number I. So the shards 1/N to N/N together run each program once. The programs with
sites come first, so they get different shards.

--unprivileged REASON leaves out the tests that need root, and names them in the last lines with the reason.
--without-kubernetes does the same for the tests that need Kubernetes, etcd or Helm.

`cargo test` leaves out the programs with `test = false`, which need root or the lab. This script runs them too.

This script always selects programs from the whole workspace, because cargo builds dependencies again for each other set of packages.

This script prints one line for a program that passes, and the whole output of one that fails. Passing tests print errors that they cause on
purpose, which would look like failures. The last lines have the ten slowest scenarios, the messages of failed tests again, and the total
numbers of tests.
An ignored test is a failure. So is a program that is not built, hangs (time-limit.sh) or prints no result, and a run without any test.
"""

import argparse
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from typing import NamedTuple

COUNTS = re.compile(r"^test result: .*?(\d+) passed; (\d+) failed; (\d+) ignored", re.MULTILINE)

# The message of a failed test, after all tests of a program.
MESSAGE = re.compile(r"^---- (.+?) ----\n(.+?)\n\n", re.MULTILINE | re.DOTALL)

# The last line of a scenario, from `run_scenario` in tests/e2e/src/runner.rs.
SCENARIO = re.compile(r"^    ([a-z0-9-]+): (\d+\.\d) s$", re.MULTILINE)

# The programs that need a slot of tests/lab/src/slots.rs, in the order of their start. "site" needs two slots for a while.
LONG_SITES = ["leaders", "nodes", "routers", "matrix", "two_nodes", "ipv6_only", "api_load", "without_decision", "site"]
SITES = [*LONG_SITES, "main_paths"]
# An idle site needs up to a third of a processor. Four sites on two slow processors made API servers miss their own time limits.
PROCESSORS = len(os.sched_getaffinity(0))
SLOTS = min(max(PROCESSORS, 2), 4)

# For each program, the texts in the names of the tests that need about a minute of CPU time or more: many seeds, a hundred nodes, a full search.
LONG_TESTS = {
    "simulation": ["every_scenario_keeps_its_bounds", "random_faults_", "large_lan::"],
    "terms": ["no_interleaving_", "long_after_the_term"],
}

# The programs that start only an API server. With a low priority on a busy machine, that server ends requests with a timeout.
API_SERVERS = ["lagging", "odd_values_on_api_server", "real"]

# The programs of the short suite that need root, and what they test.
PRIVILEGED = {
    "main_paths": "a cluster with allocation, Layer 2 failover, a drain and BGP",
    "namespace": "ARP and NDP with real sockets",
    "kernel_rules": "the nftables rules in the kernel",
    "instruments": "the measuring tools of the lab",
}
# The same for the downloads of scripts/programs.sh. The Makefile leaves out `test-chart`.
WITH_KUBERNETES = {
    "main_paths": PRIVILEGED["main_paths"],
    "real": "watches, writes and permissions with a real API server",
    "lagging": "the controller with a slow API server",
    "odd_values_on_api_server": "odd names in objects with a real API server",
    "test-chart": "the Helm chart",
}
# The tests that need the address ::1, which many containers lack.
IPV6_TESTS = [
    "answers_name_pod_and_node_on_both_families",
    "ipv6_session_comes_up_without_a_configured_source",
    "session_comes_up_over_ipv6",
]

# An attribute such as `#[test]`, `#[tokio::test]`, `#[cfg(test)]` or `#[path = "../tests/a.rs"]`.
TEST_ATTRIBUTE = re.compile(r"#!?\[[^\]]*test")
MODULE = re.compile(r"\bmod \w+;")

TIME_LIMIT = Path(__file__).resolve().with_name("time-limit.sh")
# The exit status of timeout(1).
TIMED_OUT = 124


def capture(command, **options):
    """Returns the output, the exit status, and the duration in seconds."""
    begun = time.monotonic()
    # A file, not a pipe: a process that a test leaves behind would keep a pipe open.
    with tempfile.TemporaryFile() as output:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False, **options)
        output.seek(0)
        return output.read().decode(errors="replace"), done.returncode, time.monotonic() - begun


def filters(name, suite):
    """The arguments with which a program runs only the tests of this suite."""
    texts = LONG_TESTS.get(name, [])
    return {"all": [], "rest": texts, "short": [f"--skip={text}" for text in texts]}[suite]


def has_ipv6_loopback():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


def print_left_out(reason, subjects):
    print(f"\nThese test programs were left out, because {reason}:")
    for name, subject in subjects.items():
        print(f"  {name}: {subject}")


def print_privileged(reason, ipv6_tests):
    print_left_out(reason or "they need root", PRIVILEGED)
    if ipv6_tests:
        print(f"These tests were left out, because this machine lacks the address ::1: {', '.join(ipv6_tests)}")
    print("To run them, use `sudo make test` on a machine or a virtual machine with Debian.")


def run(program, directory, name, arguments):
    # Property tests use all processors. The sites come first, because they take longest.
    priority = [] if name in SITES + API_SERVERS else ["nice"]
    # Four sites run more than 50 Go programs. With one running thread each, a site needs 7 % less CPU time (measured on 2 cores).
    environment = {"GOMAXPROCS": "1", **os.environ, "CARGO_MANIFEST_DIR": directory, "CARGO": "cargo"}
    # Tests connect only to this machine.
    environment = {key: value for key, value in environment.items() if not key.lower().endswith("_proxy")}
    return capture([*priority, TIME_LIMIT, program, *arguments], cwd=directory, env=environment)


def run_doc_tests():
    return capture([TIME_LIMIT, "cargo", "test", "--locked", "--workspace", "--no-fail-fast", "--doc"])


class Program(NamedTuple):
    """A target of cargo."""

    kind: str
    name: str
    source: Path
    package: Path


def has_tests(program):
    """True if the program may have tests. The sources decide, so that no setting can hide a test."""
    if program.kind in ("bench", "custom-build"):
        return False
    if program.kind not in ("bin", "example"):
        return True
    sources = [program.source]
    if MODULE.search(program.source.read_text()):
        sources = program.source.parent.rglob("*.rs")
    return any(TEST_ATTRIBUTE.search(source.read_text()) for source in sources)


def all_programs():
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--locked", "--no-deps", "--format-version=1"]))
    for package in metadata["packages"]:
        for target in package["targets"]:
            yield Program(target["kind"][0], target["name"], Path(target["src_path"]), Path(package["manifest_path"]).parent)


def is_wanted(program, suite, directories):
    own_suite = "rest" if program.name in LONG_SITES else "short"
    if suite not in ("all", own_suite) and program.name not in LONG_TESTS:
        return False
    package = program.package.relative_to(Path.cwd())
    return not directories or any(package.is_relative_to(directory) for directory in directories)


def order(program):
    """The same order on each machine, because shards depend on it."""
    return [*SITES, program.name].index(program.name), program.source


def build(programs):
    """Returns the executables by their source. Exits if cargo leaves out a program."""
    # By name, because `--tests` leaves out a program with `test = false`. Cargo selects the libraries only together.
    selection = {"--lib" if program.kind == "lib" else f"--{program.kind}={program.name}" for program in programs}
    command = ["cargo", "test", "--locked", "--workspace", *sorted(selection), "--no-run", "--message-format=json-render-diagnostics"]
    built = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode != 0:
        sys.exit(built.returncode)
    executables = {}
    for artifact in map(json.loads, built.stdout.splitlines()):
        if artifact.get("executable") and artifact["profile"]["test"]:
            executables[Path(artifact["target"]["src_path"])] = artifact["executable"]
    if missing := [str(program.source) for program in programs if program.source not in executables]:
        sys.exit(f"cargo did not build the tests of: {', '.join(missing)}")
    return executables


def totals(outputs):
    """The numbers of passed, failed and ignored tests in the outputs of programs."""
    results = [map(int, counts) for text in outputs for counts in COUNTS.findall(text)]
    return [sum(column) for column in zip((0, 0, 0), *results)]


def shard(text):
    number, total = map(int, text.split("/"))
    if not 1 <= number <= total:
        raise ValueError(text)
    return number, total


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--suite", choices=["short", "rest", "all"], default="all")
    parser.add_argument("--shard", type=shard, default="1/1")
    parser.add_argument("--unprivileged")
    parser.add_argument("--without-kubernetes", action="store_true")
    parser.add_argument("directories", nargs="*")
    arguments = parser.parse_args()
    wanted, (number, total) = arguments.directories, arguments.shard
    programs = [program for program in all_programs() if has_tests(program) and is_wanted(program, arguments.suite, wanted)]
    is_unprivileged = arguments.unprivileged is not None
    if is_unprivileged:
        programs = [program for program in programs if program.name not in PRIVILEGED]
    if arguments.without_kubernetes:
        programs = [program for program in programs if program.name not in WITH_KUBERNETES]
    skipped = IPV6_TESTS if is_unprivileged and not has_ipv6_loopback() else []
    programs = sorted(programs, key=order)[number - 1 :: total]
    executables = build(programs)
    output, failed, scenarios = [], [], []
    at_once = int(os.environ.get("PROGRAMS") or max(PROCESSORS // 2, 1))
    # The short suite has a free slot, and the programs with an API server mostly wait.
    in_slots = SITES + API_SERVERS if arguments.suite == "short" else SITES
    with ThreadPoolExecutor(SLOTS) as sites, ThreadPoolExecutor(at_once) as others:
        runs = {}
        for program in programs:
            pool = sites if program.name in in_slots else others
            selection = filters(program.name, arguments.suite) + [f"--skip={name}" for name in skipped]
            future = pool.submit(run, executables[program.source], str(program.package), program.name, selection)
            runs[future] = f"{program.package.name} {program.name}"
        if not wanted and number == total and arguments.suite != "rest":
            runs[others.submit(run_doc_tests)] = "doc tests"
        for future in as_completed(runs):
            text, code, seconds = future.result()
            output.append(text)
            passed, _, ignored = totals([text])
            if code or ignored or not COUNTS.search(text):
                failed.append(f"{runs[future]} (timed out)" if code == TIMED_OUT else runs[future])
                print(f"\n     Running {runs[future]}\n{text.rstrip()}\n     {runs[future]}: FAILED after {seconds:.1f} s\n", flush=True)
            else:
                print(f"     {runs[future]}: {passed} passed in {seconds:.1f} s", flush=True)
            scenarios += [(float(took), name, runs[future]) for name, took in SCENARIO.findall(text)]
    if scenarios:
        print("\nThe slowest scenarios:")
        for seconds, name, program in sorted(scenarios, reverse=True)[:10]:
            print(f"{seconds:8.1f} s  {name} ({program})")
        print()
    for name, message in (found for text in output for found in MESSAGE.findall(text)):
        print(f"{name}: {message[:1000]}")
    passed, broken, ignored = totals(output)
    print(f"{passed} passed, {broken} failed, {ignored} ignored in {len(output)} runs; failed: {', '.join(failed) or 'none'}")
    if is_unprivileged:
        print_privileged(arguments.unprivileged, skipped)
    if arguments.without_kubernetes:
        print_left_out("Kubernetes, etcd or Helm could not be downloaded", WITH_KUBERNETES)
        print("To run them, allow access to conda-forge and PyPI, or name mirrors: make test CONDA_FORGE=URL PIP_INDEX_URL=URL")
    sys.exit(bool(failed or broken or ignored or not passed))


main()
