#!/usr/bin/env python3
"""Summarizes a ctest run: its failures, every skipped test with the reason, and the totals.

    tools/test_report.py JUNIT_FILE [--allowed-skips FILE]

ctest hides the output of a passing test, and with it the cases that the test skipped. This script finds
them in ctest's JUnit file. A test reports a skip with GTEST_SKIP, with a line `SKIPPED: CASE: REASON`,
or as a whole with exit code 77 and the reason on its last line.

The exit code is 1 if a test failed or none was selected, and 77 if all were skipped. With --allowed-skips it is
also 1 if a skip matches none of that file's regular expressions.
"""
from __future__ import annotations

import argparse
import dataclasses
import pathlib
import re
import sys
from xml.etree import ElementTree

SKIP_LINE = re.compile(r'^SKIPPED: (\S+): (.*)$', re.M)
GTEST_CASE = re.compile(r'^\[ RUN      \] (\S+)\n(.*?)^\[ +(OK|FAILED|SKIPPED) +\] ', re.M | re.S)
GTEST_REASON = re.compile(r': Skipped\n(.*)', re.S)
GTEST_FAILURE = re.compile(r': Failure(\n(?!\[|.*: Failure$).+)+', re.M)
FAILURE_LINE = re.compile(r'PROBLEM|FAILED|FAIL:|ERROR:|[Ee]rror:|: Failure\b|check failed|SUMMARY: ')
# These limits keep the summary on one screen. ctest has printed the whole output of each failed test before it.
MAX_DETAILED_FAILURES = 3
MAX_FAILURE_LINES = 4
MAX_COLUMNS = 200


@dataclasses.dataclass
class Report:
    passed: int = 0
    failures: dict[str, list[str]] = dataclasses.field(default_factory=dict)  # Telling lines, by test.
    skips: list[str] = dataclasses.field(default_factory=list)  # Each is "TEST[/CASE]: REASON".


def skipped_cases(output: str) -> list[tuple[str, str]]:
    """Returns (case, reason) for each case that a test's output reports as skipped."""
    found: list[tuple[str, str]] = SKIP_LINE.findall(output)
    for case, text, verdict in GTEST_CASE.findall(output):
        if verdict == 'SKIPPED':
            reason = GTEST_REASON.search(text)
            found.append((case, ' '.join(reason[1].split()) if reason else ''))
    return found


def parse(junit: str) -> Report:
    report = Report()
    for test in ElementTree.fromstring(junit).iter('testcase'):
        name, output = test.attrib['name'], test.findtext('system-out') or ''
        lines = output.strip().splitlines()
        skips = [f'{name}/{case}: {reason or "no reason given"}' for case, reason in skipped_cases(output)]
        not_run = test.find('skipped')
        if '[==========] Running 0 tests ' in output:
            report.failures[name] = ['no case matches its filter; check GTEST_FILTER']
        elif test.attrib['status'] == 'run':
            report.passed += 1
        elif not_run is not None and not_run.attrib['message'].startswith('SKIP_RETURN_CODE'):
            reason = re.sub(r'(?i)^skipped: ', '', lines[-1]) if lines else 'no reason given'
            skips = skips or [f'{name}: {reason}']
        else:  # ctest also calls a test "skipped" when its executable is missing.
            joined = GTEST_FAILURE.sub(lambda failure: ' '.join(failure[0].split()), output)
            telling = list(dict.fromkeys(filter(FAILURE_LINE.search, joined.splitlines())))
            report.failures[name] = telling[:MAX_FAILURE_LINES] or lines[-MAX_FAILURE_LINES:]
        report.skips += skips
    return report


def unexpected(skips: list[str], allowed: str) -> list[str]:
    """Returns the skips that match no line of `allowed`. Blank lines and comments match nothing."""
    patterns = [line for line in allowed.splitlines() if line.strip() and not line.startswith('#')]
    return [skip for skip in skips if not any(re.search(pattern, skip) for pattern in patterns)]


def skip_lines(skips: list[str]) -> list[str]:
    """Returns one line for each reason. It names a single case in full, and otherwise the tests that have cases."""
    by_reason: dict[str, list[str]] = {}
    for skip in sorted(skips):
        case, _, reason = skip.partition(': ')
        by_reason.setdefault(reason, []).append(case)
    lines = []
    for reason, cases in by_reason.items():
        tests = ', '.join(dict.fromkeys(case.partition('/')[0] for case in cases))
        lines.append(f'{cases[0]}: {reason}' if len(cases) == 1 else f'{tests} ({len(cases)} skips): {reason}')
    return lines


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('junit_file', type=pathlib.Path)
    parser.add_argument('--allowed-skips', type=pathlib.Path)
    arguments = parser.parse_args()
    if not arguments.junit_file.exists():
        sys.exit('error: ctest has run no test; see its message above')
    report = parse(arguments.junit_file.read_text(encoding='utf-8', errors='replace'))
    if report == Report():
        sys.exit('error: no test matches the selection; `scripts/test all -N` lists the tests')
    forbidden = unexpected(report.skips, arguments.allowed_skips.read_text()) if arguments.allowed_skips else []

    print('Skipped tests:' if report.skips else 'No test was skipped.')
    for line in skip_lines([skip for skip in report.skips if skip not in forbidden]):
        print(f'    {line}')
    for line in skip_lines(forbidden):
        print(f'    {line}  [UNEXPECTED]')
    failed = list(report.failures)
    for name in failed[:MAX_DETAILED_FAILURES]:
        print(f'FAILED {name}', *(f'    {line[:MAX_COLUMNS]}' for line in report.failures[name]), sep='\n')
    if failed[MAX_DETAILED_FAILURES:]:
        print('FAILED', ', '.join(failed[MAX_DETAILED_FAILURES:]))
    if forbidden:
        print(f'error: {len(forbidden)} skips are unexpected. Install what they need, or list them in tests/ci-skips.')
    print(f'tests: {report.passed} passed, {len(report.failures)} failed, {len(report.skips)} skipped')
    if report.failures or forbidden:
        return 1
    return 0 if report.passed else 77


if __name__ == '__main__':
    sys.exit(main())
