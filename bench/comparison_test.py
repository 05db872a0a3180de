#!/usr/bin/env python3
"""Tests the logic of bench/compare, without servers."""
import json
import unittest

from comparison import cases, rounds, shares, sysbench, systems


def block(operations, cpu=1.0, **more):
    return rounds.Block(operations, seconds=2, p50_ms=1, p99_ms=4, server_cpu_seconds=cpu, **more)


def names(groups):
    return [[case.name for case in group] for group in groups.values()]


class SelectionTest(unittest.TestCase):
    def test_a_short_run_has_the_main_key_value_cases_grouped_by_data_set(self):
        self.assertEqual(names(cases.select([], short=True)),
                         [['put-one-region'], ['put', 'get', 'scan'], ['txn-1', 'txn-10']])

    def test_a_full_run_has_every_case(self):
        self.assertEqual(sum(names(cases.select([], short=False)), []), [case.name for case in cases.CASES])

    def test_patterns_match_whole_names_and_override_the_short_selection(self):
        self.assertEqual(names(cases.select(['sql-c*', 'put', 'put'], short=True)), [['put'], ['sql-count']])

    def test_a_pattern_without_a_match_is_an_error(self):
        with self.assertRaisesRegex(ValueError, 'gett'):
            cases.select(['put', 'gett'], short=False)


class RoundsTest(unittest.TestCase):
    def test_the_systems_take_turns_at_going_first(self):
        order = []

        def measure(side):
            order.append(side)
            return block(100 + side)

        measured = rounds.alternate(3, measure)
        self.assertEqual(order, [0, 1, 1, 0, 0, 1])
        self.assertEqual([(ours.operations, theirs.operations) for ours, theirs in measured], [(100, 101)] * 3)

    def test_the_ratio_is_the_median_of_the_rounds_and_not_the_quotient_of_the_medians(self):
        measured = [(block(200), block(100)), (block(400), block(800)), (block(1200), block(400))]
        self.assertEqual(rounds.summarize(measured, 'operations_per_second'), rounds.Summary(200, 200, 2, 0.5, 3))

    def test_a_row_shows_cpu_per_operation_and_failures(self):
        self.assertEqual(rounds.table_row('Put', [(block(4000, cpu=0.2), block(2000, cpu=0.4, failures=3))]),
                         '| Put (0 / 3 failed) | 2,000 / 1,000 | **2.00** [2.00, 2.00] | 4 / 4 | **1.00** [1.00, 1.00] '
                         '| 50 / 200 | **0.25** [0.25, 0.25] |')

    def test_unknown_cpu_time_gives_no_ratio(self):
        for cpu in (None, 0):
            measured = [(block(10), block(10)), (block(10), block(10, cpu=cpu))]
            self.assertTrue(rounds.table_row('Get', measured).endswith('| unknown |  |'))
            document = json.loads(json.dumps(rounds.as_json(measured)))
            self.assertIsNone(document['cpu_us'])
            self.assertEqual(document['p99_ms']['ratio'], 1)
            self.assertEqual(document['rounds'][1]['baseline']['server_cpu_seconds'], cpu)


class SharesTest(unittest.TestCase):
    def test_a_thread_of_a_pool_has_twins_and_a_new_thread_counts_from_zero(self):
        before = {('1', 'client'): 100, ('2', 'client-1'): 0, ('3', 'peer'): 500}
        after = {('1', 'client'): 160, ('2', 'client-1'): 20, ('3', 'peer'): 515, ('4', 'log'): 5}
        self.assertEqual(shares.thread_shares(before, after), ((0.6, 'client'), (0.15, 'peer')))


class ParsingTest(unittest.TestCase):
    def test_sysbench_percentiles_come_from_its_histogram(self):
        parsed = sysbench.parse('''
       value  ------------- distribution ------------- count
       1.250 |**************************************** 120
       2.500 |**************************               78
      40.000 |                                         2
    transactions:                        200    (99.90 per sec.)
    ignored errors:                      3      (1.50 per sec.)
    total time:                          2.0020s
''')
        self.assertEqual((parsed.operations, parsed.seconds, parsed.p50_ms, parsed.p99_ms, parsed.failures),
                         (200, 2.002, 1.25, 2.5, 3))

    def test_a_sysbench_report_without_transactions_is_an_error(self):
        with self.assertRaises(systems.Failure):
            sysbench.parse('transactions: 0')

    def test_cpu_time_is_read_from_a_metrics_page(self):
        page = '# HELP process_cpu_seconds_total CPU.\nprocess_cpu_seconds_total 1.5e+02\n'
        self.assertEqual(systems.cpu_seconds_in(page), 150)
        with self.assertRaises(systems.Failure):
            systems.cpu_seconds_in('go_goroutines 7\n')


if __name__ == '__main__':
    unittest.main()
