"""Computes cases through a real TiDB twice, with and without pushdown, and compares the outcomes."""
import math
import re

import cases
import random_cases
import recorder
import reference
import tikv_rules
from fixture import SCALE, SEED, SqlTest

# TiKV's values differ from TiDB's without a warning for some arguments of these. See golden/*.tikv.
DIFFERS_SILENTLY = re.compile(r'json|as (unsigned|date|time)|\b(t\d|week|maketime|from_days|coalesce)\b|'
                              r'\b[dw]\d\b.* [-+*] | [-+*] .*\b[dw]\d\b| / ')


class PushingTable(reference.Table):
    """Its queries have a form that TiDB can push down, and does if `pushes` is set."""
    pushes = False

    def source(self, case, ids):
        if not self.pushes:
            return super().source(case, ids)
        # Open ranges keep TiDB from using point gets.
        ranges = ' or '.join(f'(id > {id - 1} and id < {id + 1})' for id in ids or [-1])
        return f'(select * from {self.name} where {ranges}) as t'

    def query(self, case, ids):
        if case.kind == 'where':
            return super().query(case, ids)
        # TiDB pushes an aggregate's argument down, and each row is a group.
        query = (f'0, {case.sql} from {self.source(case, ids)}' if case.kind == 'aggregate' else
                 f'id + 0 as own, max({case.sql}) from {self.source(case, ids)} group by own')
        return f'select * from (select /*+ agg_to_cop() hash_agg() */ {query}) as result'


def as_from_a_store(outcome):
    """TiDB knows only three of a store's codes, and reports all others as 1105. The golden files compare those."""
    def reported(code):
        return code if code in ('1292', '1365', '1690') else '1105'
    value, *warnings = outcome.split('~')
    return '!' + reported(value[1:]) if value.startswith('!') else value, sorted(map(reported, warnings))


def agree(case, ours, expected):
    if expected == tikv_rules.UNKNOWN:
        return True
    (value, warnings), (expected_value, expected_warnings) = as_from_a_store(ours), as_from_a_store(expected)
    tolerance = tikv_rules.tolerance(case)
    try:
        is_close = tolerance > 0 and math.isclose(float(value), float(expected_value), rel_tol=tolerance)
    except ValueError:
        is_close = False
    return (value == expected_value or is_close) and warnings == expected_warnings


def inputs(case):
    """Returns the values behind each outcome, as the rules name them."""
    rows = [', '.join(f'{name} = {column.values[at]}' for (name, column), at in zip(case.columns, row))
            for row in case.rows()]
    runs = reference.inputs(case, range(len(rows)))[:len(rows)]
    return ['; '.join(rows[k] for k in run) for run in runs] + ['all rows']


class Expressions(SqlTest):
    def compare(self, group, has_rules=True):
        table = PushingTable(self.session(), group)
        differences = []
        for case in group:
            table.pushes = False
            theirs = table.outcomes(case)
            table.pushes = True
            for row, pushed, own in zip(inputs(case), table.outcomes(case), theirs):
                ours, expected = recorder.outcome_text(pushed), recorder.outcome_text(own)
                if has_rules:
                    expected = tikv_rules.apply(case, row, expected)
                elif re.search('[!~]', ours + expected):
                    continue
                if not agree(case, ours, expected):
                    differences.append(f'{case.sql} for {row}: want {expected}, got {ours}')
                    break
        self.assertFalse(differences, f'{len(differences)} of {len(group)} differ:\n' + '\n'.join(differences[:60]))

    def test_the_queries_use_the_coprocessor_only_on_request(self):
        group = cases.parse('abs(i1)\nwhere abs(i1)\naggregate sum(abs(i1))')
        table = PushingTable(self.session(), group)
        for case in group:
            for table.pushes in (False, True):
                plan = table.sql(f'explain {table.query(case, table.prepare(case)[:1])}')
                self.assertEqual(any('abs(' in step[4] and step[2] == 'cop[tikv]' for step in plan), table.pushes, plan)

    def test_the_cases_of_the_golden_files(self):
        for name in cases.groups():
            with self.subTest(name):
                self.compare(cases.load(name))

    def test_random_expressions(self):
        group = cases.parse(random_cases.generate(SEED + 1, int(1500 * SCALE)))
        self.compare([case for case in group if not DIFFERS_SILENTLY.search(case.sql)], has_rules=False)
