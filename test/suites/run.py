#!/usr/bin/python3
"""Runs third-party test suites through pgtorii, with the options of test/cluster/run.py. Needs root.

    test/suites/run.py --program build/debug/pgtorii [module [part of a test's name]]
"""

import sys
from pathlib import Path

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE.parent / "cluster"))

import run  # noqa: E402  the one of test/cluster, which comes first in sys.path now

import loopback  # noqa: E402
import sources  # noqa: E402

run.HERE = HERE
sources.get_all()
loopback.isolate_network()
sys.exit(run.main())
