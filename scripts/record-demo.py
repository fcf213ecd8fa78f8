#!/usr/bin/env python3
"""record-demo.py SVG COMMAND...: runs the demo, and writes some of its steps as an animated SVG.

termtosvg records and draws. This script only chooses the steps, gives each step an empty screen, shortens waits, and adds time to read.
It changes no text.
"""

import json
import re
import shlex
import subprocess
import sys
import tempfile
from itertools import takewhile
from pathlib import Path

# The titles of the steps in the picture. Each pattern must match at least one step.
SHOWN = ["An Eip, and a Service", "A download survives", "The power of the owner is cut", "A BGP Eip", r"The power of n\d is cut"]
# A step is shown up to this text. The table after it is too wide for the README.
END = "The Speaker objects"
# The demo comes to this step only if all other steps have passed.
LAST = "The site is removed"

# Seconds. Chosen, so that the animation takes less than a minute.
LONGEST_WAIT = 0.3
TIME_TO_READ = 7

TITLE = re.compile(r"\[\d+\] (.*)")
ESCAPE = re.compile(r"\x1b\[[0-9;]*[A-Za-z]")
CLEAR_SCREEN, HIDE_CURSOR = "\x1b[H\x1b[2J", "\x1b[?25l"


def plain(text):
    return ESCAPE.sub("", text).strip("\r\n")


def pieces(cast):
    """Each line of an asciicast (version 2) with its time. Each new value of a counter of seconds is a piece, too."""
    rest, last = "", None
    for line in cast.read_text().splitlines()[1:]:
        time, _, text = json.loads(line)
        *complete, rest = re.split(r"(?<=\n)|(?=\r\x1b\[K)", rest + text)
        for piece in filter(None, complete):
            if piece != last or piece.endswith("\n"):
                yield time, piece
            last = piece


def steps(cast):
    """The title and the pieces of each step."""
    found = []
    for time, piece in pieces(cast):
        if title := TITLE.match(plain(piece)):
            found.append((title[1], []))
        if found:
            found[-1][1].append((time, piece))
    return found


def animation(shown):
    """The lines of an asciicast with these steps, on the smallest screen that holds each step."""
    width = max(len(plain(piece).expandtabs()) for step in shown for _, piece in step)
    height = max(sum(piece.endswith("\n") for _, piece in step) for step in shown)
    yield {"version": 2, "width": width + 1, "height": height + 1}
    clock = 0
    for step in shown:
        yield [clock, "o", CLEAR_SCREEN + HIDE_CURSOR]
        before = step[0][0]
        for time, piece in step:
            clock += min(time - before, LONGEST_WAIT)
            before = time
            yield [round(clock, 3), "o", piece]
        clock += TIME_TO_READ


def main():
    picture, *command = sys.argv[1:]
    with tempfile.TemporaryDirectory() as directory:
        whole, short = Path(directory, "whole.cast"), Path(directory, "short.cast")
        record = ["termtosvg", "record", whole, "--screen-geometry=160x50", "--command", shlex.join(command)]
        # termtosvg stops at the end of its input, so the input is a pipe that stays open.
        with subprocess.Popen(record, stdin=subprocess.PIPE) as recorder:
            recorder.wait()
        recorded = steps(whole)
        # termtosvg does not return the exit code of the command.
        for pattern in [*SHOWN, LAST]:
            if not any(re.match(pattern, title) for title, _ in recorded):
                sys.exit(f"the demo has failed, or has no step {pattern!r}; {picture} is unchanged")
        shown = [step for title, step in recorded if re.match("|".join(SHOWN), title)]
        shown = [list(takewhile(lambda piece: END not in piece[1], step)) for step in shown]
        short.write_text("".join(json.dumps(line) + "\n" for line in animation(shown)))
        options = ["--template=window_frame", "--min-frame-duration=100", f"--loop-delay={TIME_TO_READ * 1000}"]
        subprocess.run(["termtosvg", "render", short, picture, *options], check=True)


main()
