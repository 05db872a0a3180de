"""Tests of the executors and options that TiDB sends only on request, and of execution details."""
import pathlib
import re

import pymysql

from fixture import SqlTest

ROWS = 2048


class ExecutorTest(SqlTest):
    def fill(self, table, columns):
        self.sql(f'create table {table} ({columns})')
        self.sql(f'insert into {table} (id, a, b) values '
                 + ','.join(f"({i}, {i // 100}, '{'abAB'[i % 4]}{i * 7919 % 1009:04}')" for i in range(ROWS)))

    def configured(self, settings):
        session = self.session()
        session(f'set {settings}')
        return session

    def pushed(self, session, statement, operator):
        """Runs EXPLAIN ANALYZE, and returns the rows that the coprocessor's `operator` has produced."""
        plan = session(f'explain analyze {statement}')
        steps = [step for step in plan if operator in step[0] and step[3] == 'cop[tikv]']
        self.assertTrue(steps, plan)
        return int(steps[0][2])


class Executors(ExecutorTest):
    def test_row_number_filters_run_in_each_partition(self):
        self.fill('ranked', 'id int, a int, b varchar(9), primary key (a, id) clustered')
        self.sql('split table ranked by (7, 750)')
        derived = self.configured('tidb_opt_derive_topn = on')
        for order, operator in (('order by b desc, id', 'TopN'), ('order by id', 'TopN'), ('', 'Limit')):
            with self.subTest(order):
                statement = (f'select a, id from (select a, id, row_number() over (partition by a {order}) n '
                             'from ranked) r where n <= 3')
                self.assertLess(self.pushed(derived, statement, operator), 100)
                self.assertEqual(sorted(derived(statement)), sorted(self.sql(statement)))

    def test_a_prefix_index_orders_a_limit(self):
        self.fill('prefixed', 'id int primary key, a int, b varchar(9) collate utf8mb4_general_ci, key p (b(3))')
        partial = self.configured("tidb_opt_partial_ordered_index_for_topn = 'COST'")
        for tail in ('b limit 5', 'b desc limit 30, 200'):
            with self.subTest(tail):
                statement = f'select /*+ order_index(prefixed, p) */ lower(b) from prefixed order by {tail}'
                self.assertLess(self.pushed(partial, statement, 'Limit'), 500)
                self.assertEqual(partial(statement), self.sql(f'select lower(b) from prefixed order by {tail}'))

    def test_max_keys_read_fails_exactly_the_statements_that_exceed_it(self):
        self.fill('limited', 'id int primary key, a int, b varchar(9)')
        for paging in ('on', 'off'):
            limited = self.configured(f'tidb_max_keys_read = 100, tidb_enable_paging = {paging}')
            self.assertEqual(limited.value('select count(*) from limited where id < 100'), '100')
            self.assertEqual(len(limited('select * from limited where a = 0 limit 90')), 90)
            for statement in ('select count(*) from limited where id < 101', "select * from limited where b = ''"):
                with self.assertRaisesRegex(pymysql.MySQLError, 'tidb_max_keys_read'):
                    limited(statement)

    def test_explain_analyze_shows_keys_bytes_and_times(self):
        self.fill('detailed', 'id int primary key, a int, b varchar(9)')
        self.sql('update detailed set a = -1 where id < 10')
        for statement, keys, versions in (('select sum(a) from detailed', ROWS, ROWS + 10),
                                          ('select * from detailed where id = 50', 1, 1),
                                          ('select * from detailed where id in (50, 60, -1)', 2, 2)):
            with self.subTest(statement):
                details = ' '.join(step[5] for step in self.sql(f'explain analyze {statement}'))
                self.assertIn(f'total_process_keys: {keys},', details)
                self.assertIn(f'total_keys: {versions},', details)
                self.assertGreater(int(re.search(r'total_process_keys_size: (\d+)', details)[1]), 30 * keys)
                self.assertIn('total_process_time', details)

    def test_the_slow_log_has_the_keys_of_a_read_and_the_stages_of_a_write(self):
        self.fill('logged', 'id int primary key, a int, b varchar(9)')
        self.sql('set global tidb_slow_log_threshold = 0')
        self.sql('update logged set a = -1 where a = 3')
        self.sql('set global tidb_slow_log_threshold = default')
        entries = pathlib.Path(self.server.log).with_name('slow.log').read_text().split('# Time: ')
        entry = next(entry for entry in entries if 'update logged' in entry)
        self.assertIn(f'Process_keys: {ROWS} ', entry)
        self.assertRegex(entry, 'commit_log: [1-9]')

    def test_request_units_and_statement_summaries_count_what_was_read(self):
        self.fill('charged', 'id int primary key, a int, b varchar(2000)')
        self.sql("update charged set b = repeat('x', 1024)")
        self.sql('select max(length(b)) from charged')
        units = float(self.sql.value("select json_extract(@@tidb_last_query_info, '$.ru_consumption')"))
        self.assertGreater(units, ROWS // 64, 'each 64 KiB cost one unit')
        self.assertEqual(self.sql.value("select max_processed_keys from information_schema.statements_summary "
                                        "where query_sample_text = 'select max(length(b)) from charged'"), str(ROWS))


class IndexLookUps(ExecutorTest):
    """Rows are looked up next to the index if its node leads their region, and by TiDB otherwise."""
    TABLES = {
        'by_int': 'id int primary key, a int, b varchar(9), key k (b)',
        'by_row_id': 'id int, a int, b varchar(9), unique key k (b, id)',
        'by_clustered': 'id int, a int, b varchar(9) collate utf8mb4_general_ci, primary key (id, b) clustered, '
                        'key k (b)',
    }
    STATEMENTS = ("select {hint} * from {table} where b > 'a05'",
                  "select {hint} * from {table} where b > 'a05' and b like '%1' and a % 2 = 0",
                  "select {hint} count(*), sum(a) from {table} where b < 'b'",
                  "select {hint} a, id from {table} where b > 'a' order by a desc, id limit 7")

    def compare(self, session, table):
        for statement in self.STATEMENTS:
            with self.subTest(statement, table=table):
                pushed = statement.format(hint=f'/*+ index_lookup_pushdown({table}, k) */', table=table)
                rows = self.pushed(session, pushed, 'LocalIndexLookUp')
                if self.NODES == 1:
                    self.assertGreater(rows, 0)
                self.assertEqual(sorted(session(pushed)), sorted(session(statement.format(hint='', table=table))))

    def test_each_kind_of_handle_gives_the_rows_of_a_plain_look_up(self):
        for table, columns in self.TABLES.items():
            self.fill(table, columns)
            self.sql(f'split table {table} by (500), (1000), (1500)' if table != 'by_clustered' else
                     f"split table {table} by (500, ''), (1000, '')")
            self.compare(self.sql, table)

    def test_partitions_and_a_transactions_own_changes_are_seen(self):
        self.fill('parted', self.TABLES['by_int'])
        self.sql('alter table parted partition by hash (id) partitions 3')
        self.sql('analyze table parted')
        self.compare(self.sql, 'parted')
        session = self.session()
        session('begin')
        session('update parted set a = a + 1 where id % 50 = 0')
        self.compare(session, 'parted')


class IndexLookUpsOnThreeNodes(IndexLookUps):
    NODES = 3
