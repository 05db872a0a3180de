#!/usr/bin/env python3
"""Runs the tests of this directory against a built program.

    tests/cluster/run.py [BINARY] [unittest's options and names of tests, as test_start.Flags]

BINARY defaults to the release build's. Real processes on free ports of loopback, in temporary
directories.
"""
import os
import sys
import unittest

import harness
import verdict

HERE = os.path.dirname(os.path.abspath(__file__))


def main():
    if len(sys.argv) > 1 and os.path.isfile(sys.argv[1]):
        harness.binary = sys.argv.pop(1)
    harness.binary = os.path.abspath(harness.binary)
    if not os.access(harness.binary, os.X_OK):
        sys.exit(f'{harness.binary} is no program: build it first, or name another')
    names = sys.argv[1:] or ['discover', HERE]
    tests = unittest.main(module=None, verbosity=2, argv=[sys.argv[0], *names], exit=False)
    sys.exit(verdict.exit_code(tests.result))


if __name__ == '__main__':
    main()
