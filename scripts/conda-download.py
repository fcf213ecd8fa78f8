#!/usr/bin/env python3
"""conda-download.py URL FILE: downloads a package with py-rattler, for scripts/programs.sh."""

import asyncio
import os
import sys

from rattler import Client
from rattler.package_streaming import download_to_path

# In seconds. It only ends a download that hangs. Chosen: enough for the largest package at 1 Mbit/s.
TIMEOUT = 900

url, file = sys.argv[1:]
# A user needs the error, and not the stack of asyncio.
sys.tracebacklimit = 0
asyncio.run(download_to_path(Client.default_client(timeout=TIMEOUT), url, file))
# Python 3.13 sometimes crashes in a normal exit, while a thread of py-rattler 0.30 still runs.
os._exit(0)
