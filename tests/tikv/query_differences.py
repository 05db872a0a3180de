"""Compares a node's answer to a recorded query with TiKV's, and narrows each difference to the rows that show it."""
import collections
import math
import re

from queries import UNREADABLE, Answer
from query_rules import (FAILS_HERE, FAILS_IN_TIKV, LAST_DIGITS, OTHER_CODE, OTHER_ROWS, OTHER_STATISTICS,
                         OTHER_WARNINGS, TRAILING_ZEROS, Case)

ROW_HARMS = OTHER_ROWS, LAST_DIGITS, TRAILING_ZEROS  # The worst is first.
SHOWN_CODES = 1292, 1365, 1690  # TiDB reports all other codes as 1105.
MAX_LISTED_WARNINGS = 64


def _value_harm(column, theirs, ours):
    trimmed = {re.sub(r' 00:00:00(\.0+)?$|\.0+$|(\.\d+?)0+$', r'\2', text) for text in (theirs, ours)}
    if column.kind in ('Decimal', 'Time') and len(trimmed) == 1:
        return TRAILING_ZEROS
    are_reals = column.kind == 'Real' and 'NULL' not in (theirs, ours)
    return LAST_DIGITS if are_reals and math.isclose(float(theirs), float(ours), rel_tol=1e-14) else OTHER_ROWS


def _rows_harm(query, theirs, ours):
    if query.message != 'DAGRequest' or len(theirs) != len(ours):
        return OTHER_ROWS
    cells = (cell for pair in zip(theirs, ours) for cell in zip(query.types, *pair))
    return min((_value_harm(column, left, right) for column, left, right in cells if left != right),
               key=ROW_HARMS.index)


def _visible_warnings(answer):
    """TiDB shows the listed warnings. It ignores warning_count, in which TiKV counts some twice."""
    total = sum(count for code, count in answer.warnings.items() if code != 'all')
    return [total, *(answer.warnings.get(str(code), 0) for code in SHOWN_CODES)] if total < MAX_LISTED_WARNINGS else []


def _statistics_by_field(answer):
    """Groups the rows by their field. The rarest values of a TopN may be any of those that tie."""
    least = min((row[2] for row in answer.rows if row[0] == 'cms.top_n'), key=int, default='')
    fields = collections.defaultdict(list)
    for row in sorted([row[0], 'any', least] if row[::2] == ['cms.top_n', least] else row for row in answer.rows):
        fields[re.sub(r'\[\d+\]', '', row[0])].append(row)
    return fields


def _only(answer, unit):
    return Answer([row for row in answer.rows if row[-1] == str(unit)])


def _abbreviate(texts, count):
    return '; '.join(texts[:count]) + ('; ...' if len(texts) > count else '')


def _show(query, answer):
    if answer.error:
        return f'error {answer.error}: {answer.note!r}'
    rows = [', '.join(row if query.ranges else row[:-1]) or 'selected' for row in answer.rows[:4]]
    return _abbreviate(rows, 3)[:400] or 'no row'


def _contrast(query, theirs, ours):
    """Describes each side by the rows that the other lacks."""
    return [f'{len(one)} rows, with {_show(query, Answer([row for row in one if row not in other] or one))}'
            for one, other in [(theirs, ours), (ours, theirs)]]


def _case(query, harm, units, theirs, ours):
    def show_row(handle):
        return ', '.join(f'{name} = {query.table.inputs[name][handle][:100]}' for name in query.inputs)
    inputs = ['; '.join(show_row(unit * query.stride + row) for row in range(query.stride)) for unit in units[:7]]
    return Case(harm, ' '.join(query.subjects), query.title, _abbreviate(inputs, 6) or query.table.schema, theirs, ours)


def _compare(client, query, units, theirs, with_warnings=True):
    ours = client.run(query, units)
    shown = _show(query, theirs), _show(query, ours)
    if theirs.error:
        if not ours.error:
            yield _case(query, FAILS_IN_TIKV, units, *shown)
        elif ours.error != theirs.error and {ours.error, theirs.error} & {*SHOWN_CODES, UNREADABLE}:
            yield _case(query, OTHER_CODE, units, *shown)
    elif ours.error:
        narrowed = [case for unit in units if len(units) > 1
                    for case in _compare(client, query, [unit], _only(theirs, unit), with_warnings=False)]
        yield from narrowed or [_case(query, FAILS_HERE, units, *shown)]
    elif query.message == 'AnalyzeReq':
        left, right = _statistics_by_field(theirs), _statistics_by_field(ours)
        for name in left | right:
            if left[name] != right[name]:
                yield _case(query, OTHER_STATISTICS, [], *_contrast(query, left[name], right[name]))
    elif theirs.rows != ours.rows:
        by_unit = [(unit, _only(theirs, unit), _only(ours, unit)) for unit in units]
        narrowed = [_case(query, _rows_harm(query, left.rows, right.rows), [unit], _show(query, left),
                          _show(query, right)) for unit, left, right in by_unit if left != right]
        yield from narrowed or [_case(query, _rows_harm(query, theirs.rows, ours.rows), units,
                                      *_contrast(query, theirs.rows, ours.rows))]
    elif with_warnings and _visible_warnings(theirs) != _visible_warnings(ours):
        yield _case(query, OTHER_WARNINGS, units, *(f'warnings {one.warnings} {one.note!r}' for one in (theirs, ours)))


def differences(client, query):
    """Runs the query, and returns a Case for each difference from TiKV's answer."""
    return [case for units, theirs in query.parts for case in _compare(client, query, units, theirs)]
