"""Applies the rules in golden/*.tikv, which turn TiDB's outcomes into TiKV's. README.md describes the format."""
from __future__ import annotations

import functools
import re

import cases

UNKNOWN = '\\?'


@functools.cache
def _rules() -> list[tuple[re.Pattern[str], str]]:
    """Returns the text of each rule, after the pattern of its cases."""
    rules = []
    for path in sorted(cases.DIRECTORY.glob('*.tikv')):
        for pattern, lines in re.findall(r'(?m)^case (.*)\n((?:  .*\n)+)', path.read_text()):
            rules += [(re.compile(pattern), line[2:]) for line in lines.splitlines()]
    return rules


@functools.cache
def _rules_of(case: cases.Case) -> list[str]:
    title = 'strict ' * case.settings.is_strict + f'{case.kind} ' * (case.kind != 'value') + case.sql
    variables = dict(re.findall(r"(\w+) = '(.*)'", '\n'.join(case.settings.variables)))
    is_lenient = case.settings.is_strict and variables.get('sql_mode') == ''
    qualified = ('lenient' if is_lenient else variables.get('time_zone', 'UTC')) + ': ' + title
    return [rule for pattern, rule in _rules() if pattern.search(title) or pattern.search(qualified)]


def tolerance(case: cases.Case) -> float:
    allowed = [rule.split()[1] for rule in _rules_of(case) if rule.startswith('approximate ')]
    return max(map(float, [case.tolerance, *allowed]))


def apply(case: cases.Case, inputs: str, outcome: str) -> str:
    """Takes TiDB's outcome and returns TiKV's, both in the notation of golden files."""
    for rule in _rules_of(case):
        parts = re.fullmatch(r'(.*?) =>(?: (.*?))??(?: for (.*))?', rule)
        if parts is None or outcome == UNKNOWN:
            continue
        tidb, tikv, row = parts.groups('')
        if re.search(row, inputs) and (found := re.fullmatch(tidb, outcome)):
            outcome = re.sub(r'\\(\d)', lambda group: found and found[int(group[1])] or '', tikv)
    return outcome
