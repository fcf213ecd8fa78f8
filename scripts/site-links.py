#!/usr/bin/env python3
"""A preprocessor for mdBook (book.toml) that makes links which are written for GitHub work on the site.

A link to a file that is not on the site goes to the repository on GitHub if GITHUB_REPOSITORY names it, and to this clone otherwise.
"""

import json
import os
import re
import sys
from pathlib import Path

REPO = Path(__file__).resolve().parent.parent
DOCS = REPO / "docs"
# The path of an inline link without a scheme.
LINK = re.compile(r"(?<=\]\()[^:#)\s]+(?=[#)])")


def on_site(link, page):
    target = (page.parent / link).resolve()
    if target.is_file() and target.is_relative_to(DOCS):
        # mdBook renames these pages, but not the links to them.
        return re.sub(r"README\.md$", "index.md", link)
    if repository := os.environ.get("GITHUB_REPOSITORY"):
        return f"https://github.com/{repository}/blob/{os.environ.get('GITHUB_SHA', 'HEAD')}/{target.relative_to(REPO)}"
    return target.as_uri()


def rewrite(item):
    """Gets each JSON object of the book, and changes the chapters."""
    if item.get("source_path"):
        item["content"] = LINK.sub(lambda link: on_site(link.group(), DOCS / item["source_path"]), item["content"])
    return item


# mdBook first runs `site-links.py supports html`, and wants only the exit code.
if len(sys.argv) == 1:
    _context, book = json.load(sys.stdin, object_hook=rewrite)
    json.dump(book, sys.stdout)
