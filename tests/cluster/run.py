#!/usr/bin/env python3
"""Runs the tests of this directory against a built binary.

    tests/cluster/run.py [BINARY] [unittest's options and names of tests, as test_start.Flags] [--except NAME...]

BINARY defaults to the release build's. The nodes are real processes on free ports of loopback. Their data is in
/dev/shm if that is large enough; set TMPDIR to choose another place.
"""
import os
import sys
import unittest

import harness
import verdict

HERE = os.path.dirname(os.path.abspath(__file__))


def memory_directory():
    """Returns a tmpfs with room for several tests, or None.

    Nodes zero-fill and sync their log segments, so tests that share a disk stall each other's nodes.
    """
    if 'TMPDIR' in os.environ or not os.access('/dev/shm', os.W_OK):
        return None
    disk = os.statvfs('/dev/shm')
    return '/dev/shm' if disk.f_bavail * disk.f_frsize >= 3 << 30 and not disk.f_flag & os.ST_NOEXEC else None


def cases_of(suite):
    for test in suite:
        yield from cases_of(test) if isinstance(test, unittest.TestSuite) else [test]


class Result(unittest.TextTestResult):
    """Prints the state of a test's nodes at its first failure, before its cleanup ends them."""

    _reported = None

    def addError(self, test, error):
        super().addError(test, error)
        self._report_nodes(test)

    def addFailure(self, test, error):
        super().addFailure(test, error)
        self._report_nodes(test)

    def addSubTest(self, test, subtest, error):
        super().addSubTest(test, subtest, error)
        if error:
            self._report_nodes(test)

    def _report_nodes(self, test):
        if isinstance(test, harness.ClusterTest) and test is not self._reported:
            self._reported = test
            for line in test.node_reports():
                self.stream.writeln('    ' + line[:verdict.MAX_COLUMNS])


class Runner(unittest.TextTestRunner):
    resultclass = Result
    excluded = ()  # The names of the modules, classes and cases to leave out.

    def run(self, test):
        cases = list(cases_of(test))
        for name in self.excluded:
            cases = [case for case in cases if not f'{case.id()}.'.startswith(f'{name}.')]
        return super().run(unittest.TestSuite(cases))


def main():
    words = sys.argv[1:]
    if words and os.path.isfile(words[0]):
        harness.binary = words.pop(0)
    harness.binary = os.path.abspath(harness.binary)
    if not os.access(harness.binary, os.X_OK):
        sys.exit(f'{harness.binary} is not executable: build it first, or name another binary')
    harness.scratch_root = memory_directory()
    if '--except' in words:
        at = words.index('--except')
        words, Runner.excluded = words[:at], words[at + 1:]
    argv = [sys.argv[0], *(words or ['discover', HERE])]
    tests = unittest.main(module=None, verbosity=2, argv=argv, testRunner=Runner, exit=False)
    sys.exit(verdict.exit_code(tests.result))


if __name__ == '__main__':
    main()
