#!/usr/bin/env python3
"""parallel_tests.py [--shard I/N] [DIRECTORY...]: runs the test programs of the packages below these directories at the same time.

Without a directory: all test programs, and the doc tests. One program with a lab site runs for each processor, from two to four. They often wait for
Kubernetes, so the other programs run beside them. PROGRAMS says how many of those; the default is half the number of processors.

--shard I/N runs every Nth program, beginning with number I. So the shards 1/N to N/N together run each program once. The programs with
sites come first, so they get different shards.

`cargo test` leaves out the programs with `test = false`, which need root or the lab. This script runs them too.

This script always builds the whole workspace, because cargo builds dependencies again for each other set of packages.

This script prints the output of a program when it ends. The last lines have the ten slowest scenarios, the messages of failed tests
again, and the total numbers of tests.
An ignored test is a failure. So is a program that is not built or prints no result, and a run without any test.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

COUNTS = re.compile(r"^test result: .*?(\d+) passed; (\d+) failed; (\d+) ignored", re.MULTILINE)

# The message of a failed test, after all tests of a program.
MESSAGE = re.compile(r"^---- (.+?) ----\n(.+?)\n\n", re.MULTILINE | re.DOTALL)

# The last line of a scenario, from `run_scenario` in tests/e2e/src/runner.rs.
SCENARIO = re.compile(r"^    ([a-z0-9-]+): (\d+\.\d) s$", re.MULTILINE)

# The programs that need a slot of tests/lab/src/slots.rs, in the order of their start. "site" needs two slots for a while.
SITES = ["leaders", "nodes", "routers", "matrix", "two_nodes", "site"]
# An idle site needs up to a third of a processor. Four sites on two slow processors made API servers miss their own time limits.
PROCESSORS = len(os.sched_getaffinity(0))
SLOTS = min(max(PROCESSORS, 2), 4)

# The programs that start only an API server. With a low priority on a busy machine, that server ends requests with a timeout.
API_SERVERS = ["lagging", "real"]

# `--tests` and `--all-targets` leave out a program with `test = false`. A name or a pattern selects it.
EVERY_PROGRAM = ["--workspace", "--lib", "--bins", "--examples", "--test", "*"]


def cargo_test(*arguments, **options):
    return subprocess.run(["cargo", "test", "--locked", *arguments], stdout=subprocess.PIPE, text=True, check=False, **options)


def run(program, directory, name):
    begun = time.monotonic()
    # Property tests use all processors. The sites come first, because they take longest.
    command = [program] if name in SITES + API_SERVERS else ["nice", program]
    # Four sites run more than 50 Go programs. With one running thread each, a site needs 7 % less CPU time (measured on 2 cores).
    environment = {"GOMAXPROCS": "1", **os.environ, "CARGO_MANIFEST_DIR": directory, "CARGO": "cargo"}
    # A file, not a pipe: a process that a test leaves behind would keep a pipe open.
    with tempfile.TemporaryFile() as output:
        done = subprocess.run(
            command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False
        )
        output.seek(0)
        return output.read().decode(errors="replace"), done.returncode, time.monotonic() - begun


def run_doc_tests():
    begun = time.monotonic()
    done = cargo_test("--workspace", "--no-fail-fast", "--doc", stderr=subprocess.STDOUT)
    return done.stdout, done.returncode, time.monotonic() - begun


def is_wanted(artifact, directories):
    package = Path(artifact["manifest_path"]).parent.relative_to(Path.cwd())
    return not directories or any(package.is_relative_to(directory) for directory in directories)


def not_built(artifacts):
    """The sources of the workspace's programs for which cargo built no tests, for example because of `required-features`."""
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--locked", "--no-deps", "--format-version=1"]))
    targets = [target for package in metadata["packages"] for target in package["targets"]]
    sources = {target["src_path"] for target in targets if target["kind"] not in (["bench"], ["custom-build"])}
    return sorted(sources - {artifact["target"]["src_path"] for artifact in artifacts})


def order(artifact):
    """The same order on each machine, because shards depend on it. Cargo lists the programs in the order in which their builds end."""
    target = artifact["target"]
    return [*SITES, target["name"]].index(target["name"]), target["src_path"]


def shard(text):
    number, total = map(int, text.split("/"))
    if not 1 <= number <= total:
        raise ValueError(text)
    return number, total


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--shard", type=shard, default="1/1")
    parser.add_argument("directories", nargs="*")
    arguments = parser.parse_args()
    wanted, (number, total) = arguments.directories, arguments.shard
    built = cargo_test(*EVERY_PROGRAM, "--no-run", "--message-format=json-render-diagnostics")
    if built.returncode != 0:
        sys.exit(built.returncode)
    artifacts = [json.loads(line) for line in built.stdout.splitlines()]
    artifacts = [artifact for artifact in artifacts if artifact.get("executable") and artifact["profile"]["test"]]
    if missing := not_built(artifacts):
        sys.exit(f"cargo did not build the tests of: {', '.join(missing)}")
    artifacts = [artifact for artifact in artifacts if is_wanted(artifact, wanted)]
    artifacts = sorted(artifacts, key=order)[number - 1 :: total]
    output, failed, scenarios = [], [], []
    programs = int(os.environ.get("PROGRAMS") or max(PROCESSORS // 2, 1))
    with ThreadPoolExecutor(SLOTS) as sites, ThreadPoolExecutor(programs) as others:
        runs = {}
        for artifact in artifacts:
            directory, name = Path(artifact["manifest_path"]).parent, artifact["target"]["name"]
            pool = sites if name in SITES else others
            runs[pool.submit(run, artifact["executable"], str(directory), name)] = f"{directory.name} {name}"
        if not wanted and number == total:
            runs[others.submit(run_doc_tests)] = "doc tests"
        for future in as_completed(runs):
            text, code, seconds = future.result()
            print(f"\n     Running {runs[future]}\n{text.rstrip()}\n     {runs[future]}: {seconds:.1f} s", flush=True)
            output.append(text)
            failed += [runs[future]] if code or not COUNTS.search(text) else []
            scenarios += [(float(took), name, runs[future]) for name, took in SCENARIO.findall(text)]
    if scenarios:
        print("\nThe slowest scenarios:")
        for seconds, name, program in sorted(scenarios, reverse=True)[:10]:
            print(f"{seconds:8.1f} s  {name} ({program})")
        print()
    for name, message in (found for text in output for found in MESSAGE.findall(text)):
        print(f"{name}: {message[:1000]}")
    results = [tuple(map(int, counts)) for text in output for counts in COUNTS.findall(text)]
    passed, broken, ignored = (sum(column) for column in zip(*results)) if results else (0, 0, 0)
    print(f"{passed} passed, {broken} failed, {ignored} ignored in {len(results)} runs; failed: {', '.join(failed) or 'none'}")
    sys.exit(bool(failed or broken or ignored or not passed))


main()
