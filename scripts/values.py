#!/usr/bin/env python3
"""values.py [--check]: writes docs/values.md from the comments in the chart's values.yaml. With --check it only compares.

The comment of a value is directly above its key. A value needs no comment if its group has one."""

import pathlib
import re
import sys
from dataclasses import dataclass

REPO = pathlib.Path(__file__).resolve().parent.parent
SOURCE, PAGE = "charts/ironlb/values.yaml", "docs/values.md"

HEAD = f"""# The values of the chart

`make generate` writes this page from [values.yaml](../{SOURCE}). Helm refuses a value that is not listed here, except `global` and
`enabled` of an umbrella chart.
[The page about GitOps](gitops.md) has examples.
"""


@dataclass
class Value:
    path: tuple
    default: str  # empty for a group
    comment: str


def values(text):
    """The values and groups in the order of the file."""
    found, parents, comment = [], [], []
    for line in text.splitlines():
        words, indent = line.strip(), len(line) - len(line.lstrip())
        if not words:
            comment = []
        elif words.startswith("#"):
            comment.append(words[1:].strip())
        elif words.startswith("- "):
            items = found[-1].default[1:-1]
            found[-1].default = f"[{items}{', ' if items else ''}{braced(words[2:])}]"
        elif (key := re.fullmatch(r"(\w+):(?: +(.+))?", words)) and not (found and is_item(found[-1], indent, parents)):
            parents = [(depth, name) for depth, name in parents if depth < indent] + [(indent, key[1])]
            found.append(Value(tuple(name for _, name in parents), key[2] or "", " ".join(comment)))
            comment = []
        else:
            sys.exit(f"{SOURCE}: write this default, or this item of a list, in one line: {words}")
    return found


def is_item(last, indent, parents):
    """True if a line with this indent continues the last value."""
    return last.default and indent > parents[-1][0]


def braced(item):
    return f"{{{item}}}" if re.match(r"\w+: ", item) else item


def table(rows):
    def cell(text):
        return text.replace("|", "\\|")

    lines = [f"| `{'.'.join(row.path)}` | {row.default and f'`{cell(row.default)}`'} | {cell(row.comment)} |\n" for row in rows]
    return "\n| value | default | meaning |\n|---|---|---|\n" + "".join(lines)


def page(all_values):
    """One table for the single values, and one for each group."""
    commented = {value.path for value in all_values if value.comment}
    for value in all_values:
        if value.default and not {value.path, value.path[:-1]} & commented:
            sys.exit(f"{SOURCE}: {'.'.join(value.path)} has no comment")
    text = HEAD + table(value for value in all_values if len(value.path) == 1 and value.default)
    for group in (value for value in all_values if len(value.path) == 1 and not value.default):
        text += f"\n## {group.path[0]}\n" + (group.comment and f"\n{group.comment}\n")
        inner = [value for value in all_values if value is not group and value.path[0] == group.path[0]]
        text += table(value for value in inner if value.default or value.comment)
    return text


def main():
    text = page(values((REPO / SOURCE).read_text()))
    if sys.argv[1:] != ["--check"]:
        (REPO / PAGE).write_text(text)
    elif (REPO / PAGE).read_text() != text:
        sys.exit(f"{PAGE} differs from {SOURCE}: run make generate")


main()
