#!/usr/bin/env python3
"""House rules that no compiler or standard linter checks. Each rule has its reason. If a rule does not fit, change it here."""

import pathlib
import re
import sys
import tomllib

REPO = pathlib.Path(__file__).resolve().parent.parent
SKIPPED = {".git", "target", "image", "fixtures", "node_modules"}

# Each crate has its unsafe code in one file, so that a reviewer can read all of it.
UNSAFE_FILES_PER_CRATE = {"crates/host": 1, "crates/layer2": 1, "crates/bgp": 1, "tests/lab": 1}

# A longer file has more than one job. Files with tests do not count.
LINES = 800
LONGER = {}  # path -> reason

# Names that do not say what is inside. Such files collect unrelated code.
EMPTY_NAMES = {"utils.rs", "util.rs", "helpers.rs", "helper.rs", "common.rs", "manager.rs", "types.rs", "misc.rs"}

# A path shows whether a file is a test. The tests of foo.rs are inline, in foo/tests.rs, or in foo/tests/subject.rs.
# testing.rs has the helpers that the tests of a whole crate share.
TEST_MODULES = {"tests", "testing"}

# Kubernetes or an RFC has these names, too.
NOT_ONLY_REASONS = {"Ready", "Established", "External", "OOMKilled"}


def files(pattern):
    for path in sorted(REPO.rglob(pattern)):
        relative = path.relative_to(REPO)
        if path.is_file() and not SKIPPED.intersection(relative.parts):
            yield path, relative


def is_test(relative):
    return not TEST_MODULES.isdisjoint(relative.with_suffix("").parts[2:])


def source_faults():
    unsafe = {}
    for path, relative in files("*.rs"):
        text = path.read_text()
        if path.name in EMPTY_NAMES:
            yield f"{relative}: name the file for its step or concept"
        if path.name == "mod.rs" and "src" in relative.parts:
            # In tests/, cargo builds every other file as a test program.
            yield f"{relative}: a module is foo.rs beside foo/"
        if path.name in ("lib.rs", "main.rs") and path.parent.name == "src" and not text.startswith("//!"):
            yield f"{relative}: begin with the crate's job, its limits, its invariants, and where to start"
        for name in sorted(set(re.findall(r"#\[cfg\(test\)\]\n(?:pub\S* )?mod (\w+);", text)) - TEST_MODULES):
            yield f"{relative}: move {name}.rs into tests/, and declare it in tests.rs"
        lines = text.count("\n")
        if lines > LINES and not is_test(relative) and str(relative) not in LONGER:
            yield f"{relative}: {lines} lines; {LINES} is the limit"
        if re.search(r"(expect|allow)\([^)]*unsafe_code", text):
            unsafe.setdefault("/".join(relative.parts[:2]), []).append(str(relative))
    for crate, found in unsafe.items():
        if len(found) > UNSAFE_FILES_PER_CRATE.get(crate, 0):
            yield f"unsafe code in {', '.join(found)}: only one module of {', '.join(UNSAFE_FILES_PER_CRATE)} may hold it"


def message_faults():
    reasons = set(re.findall(r"(?m)^ {8}(\w+): [A-Z]\w+, ", (REPO / "crates/model/src/reason/table.rs").read_text())) - NOT_ONLY_REASONS
    for path, relative in files("crates/*/src/**/*.rs"):
        if relative.parts[0] != "crates" or is_test(relative):
            continue
        code = re.split(r"\n#\[cfg\(test\)\]\n(?:pub\S* )?mod \w+ \{", path.read_text())[0]
        for number, line in enumerate(re.sub(r"(?m)^ *//.*", "", code).split("\n"), 1):
            for name in reasons.intersection(re.findall(r'"(\w+)"', line)):
                yield f"{relative}:{number}: use Reason::{name}, so that the compiler sees a rename"
        # `tracing` gives the text of a log line this name, so the line would have the JSON key twice.
        if re.search(r"\b(?:error|warn|info|debug|trace)!\((?:[^;\"]*,)?\s*[%?]?message\s*[,=]", code):
            yield f"{relative}: a log field must not have the name `message`; write `error = message`"


def command_faults():
    # Calico and MetalLB also have a resource `bgppeers`, and kubectl prefers theirs.
    short_name = re.compile(r"kubectl (?:[^`#\n]|(?<=\\)\n)*?(?<![\w/.-])bgppeers?(?!\w|\.(?:network\.kubesphere|metallb)\.io|\.yaml)")
    for pattern in ("*.md", "*.txt", "*.yaml", "*.rs"):
        for path, relative in files(pattern):
            if relative.parts[0] == "tests" or is_test(relative):
                continue
            text = path.read_text()
            for found in short_name.finditer(text):
                number = text.count("\n", 0, found.end()) + 1
                yield f"{relative}:{number}: write bgppeers.network.kubesphere.io, or use `ironlb bgp`"


def document_faults():
    summary = (REPO / "docs" / "SUMMARY.md").read_text()
    for page in sorted((REPO / "docs").rglob("*.md")):
        name = page.relative_to(REPO / "docs")
        if page.name != "SUMMARY.md" and f"({name})" not in summary:
            yield f"docs/SUMMARY.md: does not list {name}, so the site does not have this page"
    architecture = (REPO / "ARCHITECTURE.md").read_text()
    for path, relative in files("Cargo.toml"):
        directory = relative.parent
        if len(directory.parts) == 2 and f"`{directory}`" not in architecture:
            yield f"ARCHITECTURE.md: does not mention `{directory}`"


def version_faults():
    version = tomllib.loads((REPO / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    chart = (REPO / "charts" / "ironlb" / "Chart.yaml").read_text()
    for key in ("version", "appVersion"):
        found = re.search(rf'^{key}: "?([^"\n]+)"?$', chart, re.MULTILINE)
        if not found or found.group(1) != version:
            yield f"charts/ironlb/Chart.yaml: {key} is not {version}, the workspace's"
    rust = tomllib.loads((REPO / "Cargo.toml").read_text())["workspace"]["package"]["rust-version"]
    if f"/rust:{rust}-" not in (REPO / "Dockerfile").read_text():
        yield f"Dockerfile: the base image does not have Rust {rust}, the workspace's"


def workflow_faults():
    for path, relative in files(".github/workflows/*"):
        for action in re.findall(r"uses: *(\S+)", path.read_text()):
            if not re.fullmatch(r"\./\S+|\S+@[0-9a-f]{40}", action):
                yield f"{relative}: {action}: name the commit, because the owner of an action can move a tag"


def main():
    faults = [*source_faults(), *message_faults(), *command_faults(), *document_faults(), *version_faults(), *workflow_faults()]
    for fault in faults:
        print(fault)
    sys.exit(1 if faults else 0)


main()
