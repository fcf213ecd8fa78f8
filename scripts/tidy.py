#!/usr/bin/env python3
"""House rules that no compiler checks. Each rule has its reason. If a rule does not fit, change it here."""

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

TEXT_RULES = [
    (re.compile(r"#!?\[allow\("), "use #[expect(lint, reason = ...)]: it says why, and when it is no longer needed"),
    (re.compile(r"#\[ignore\b"), "a test that does not run proves nothing"),
    (re.compile(r"#\[should_panic\b"), "assert on the error instead: any panic would pass"),
    (re.compile(r"//! Placeholder"), "write the crate's own text"),
]


def files(pattern):
    for path in sorted(REPO.rglob(pattern)):
        relative = path.relative_to(REPO)
        if path.is_file() and not SKIPPED.intersection(relative.parts):
            yield path, relative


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
        for rule, reason in TEXT_RULES:
            if found := rule.search(text):
                yield f"{relative}:{text.count(chr(10), 0, found.start()) + 1}: {found.group()}: {reason}"
        lines = text.count("\n")
        is_test = "tests" in relative.parts[2:] or path.stem in ("tests", "properties")
        if lines > LINES and not is_test and str(relative) not in LONGER:
            yield f"{relative}: {lines} lines; {LINES} is the limit"
        if re.search(r"(expect|allow)\([^)]*unsafe_code", text):
            unsafe.setdefault("/".join(relative.parts[:2]), []).append(str(relative))
    for crate, found in unsafe.items():
        if len(found) > UNSAFE_FILES_PER_CRATE.get(crate, 0):
            yield f"unsafe code in {', '.join(found)}: only one module of {', '.join(UNSAFE_FILES_PER_CRATE)} may hold it"


def document_faults():
    link = re.compile(r"\]\(([^)#\s]+)(?:#[^)]*)?\)")
    for path, relative in files("*.md"):
        for target in link.findall(path.read_text()):
            if not re.match(r"[a-z]+:", target) and not (path.parent / target).exists():
                yield f"{relative}: the link to {target} is broken"
    architecture = (REPO / "ARCHITECTURE.md").read_text()
    for path, relative in files("Cargo.toml"):
        folder = relative.parent
        if len(folder.parts) == 2 and f"`{folder}`" not in architecture:
            yield f"ARCHITECTURE.md: does not mention `{folder}`"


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
    faults = [*source_faults(), *document_faults(), *version_faults(), *workflow_faults()]
    for fault in faults:
        print(fault)
    sys.exit(1 if faults else 0)


main()
