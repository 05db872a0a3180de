"""Runs the same random plans on the same rows, with TiDB on Rutile and with TiDB on its own test coprocessor."""
import collections
import itertools
import random
import re
import sys

import pymysql

import edge_values as edges
from fixture import SCALE, SEED, SqlTest
from tidb import harness

Failure = collections.namedtuple('Failure', 'code')


def outcome(session, statement):
    try:
        rows = session.raw(statement)
    except pymysql.MySQLError as error:
        if 2000 <= error.args[0] < 3000:
            raise AssertionError(f'TiDB has ended the session at: {statement}') from error
        refusal = 'other error' in str(error.args[1])
        return Failure(error.args[1] if refusal else error.args[0])
    return rows if ' order by ' in statement else sorted(rows, key=repr)


def listed_as(function):
    """In TiDB's list, `div` is the division of integers."""
    return '/' if function == 'div' else function


class Comparison(SqlTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.theirs = cls.start_tidb('embedded', None).session()
        cls.addClassCleanup(cls.theirs.close)
        cls.both("set sql_mode = '', time_zone = 'UTC'")
        for name in ('auto_analyze', 'non_prepared_plan_cache'):
            cls.both(f'set global tidb_enable_{name} = off')

    @classmethod
    def both(cls, statement):
        cls.sql(statement)
        cls.theirs(statement)

    def setUp(self):
        self.differences = []
        self.counts = collections.Counter()

    def without_pushdown(self, statement):
        """The test coprocessor has faults of its own. What TiDB computes itself decides then."""
        self.theirs("insert into mysql.expr_pushdown_blacklist values "
                    + ','.join(f"('{listed_as(name)}', 'tikv', 'test')" for name in self.functions()))
        self.theirs("insert into mysql.opt_rule_blacklist values ('topn_push_down')")
        self.reload()
        try:
            return outcome(self.theirs, statement)
        finally:
            self.theirs("delete from mysql.expr_pushdown_blacklist where reason = 'test'")
            self.theirs('delete from mysql.opt_rule_blacklist')
            self.reload()

    def reload(self):
        self.theirs('admin reload expr_pushdown_blacklist')
        self.theirs('admin reload opt_rule_blacklist')

    @staticmethod
    def served():
        return [line.split() for line in harness.run('tidb-sql', '--served').stdout.splitlines()]

    def functions(self):
        return {function for function, _ in self.served()} | {
            'count', 'sum', 'sum_int', 'avg', 'min', 'max', 'firstrow', 'bit_and', 'bit_or', 'bit_xor'}

    def judge(self, statement, ours, theirs):
        self.counts['statements'] += 1
        self.counts['that fail in both'] += isinstance(ours, Failure) and ours == theirs
        if ours == theirs:
            return
        itself = self.without_pushdown(statement)
        if ours == itself:
            self.counts['where the test coprocessor differs from TiDB itself'] += 1
            return
        if isinstance(ours, list) and isinstance(itself, list):
            ours, itself = [row for row in ours if row not in itself][:3], [row for row in itself if row not in ours][:3]
        self.differences.append(f'{statement}\n   ours {str(ours)[:400]}\n   TiDB {str(itself)[:400]}')

    def tearDown(self):
        super().tearDown()
        print(f'seed {SEED}:', dict(self.counts), file=sys.stderr)
        self.assertFalse(self.differences, f'{len(self.differences)} differ:\n' + '\n'.join(self.differences[:60]))


class Plans(Comparison):
    INDEXES = {'ki': '(i)', 'ku': '(u, d)', 'ks': '(s, g)', 'kb': '(b(2), c)', 'kt': '(ts, t, da)', 'kr': '(r, f, w)',
               'ke': '(e, bi, y)'}
    # Handles of all kinds, and with them all layouts of an index's values.
    TABLES = {
        'by_int': ('primary key (id), unique uk (id, s), unique un (uq)', ''),
        'by_unsigned': ('primary key (big), unique un (uq)', ''),
        'by_nothing': ('unique uk (id, g), unique un (uq)', ''),
        'by_texts': ('primary key (name, code, id) clustered, unique uk (id, s), unique un (uq)', ''),
        'by_prefix': ('primary key (name(1), id) clustered, unique un (uq)', ''),
        'in_parts': ('primary key (id), unique un (uq) global, key kg (g) global', 'partition by hash (id) partitions 3'),
    }
    ROWS = 600

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.random = random.Random(SEED)
        columns = ', '.join(f'{name} {kind}' for name, (kind, _) in edges.COLUMNS.items())
        indexes = ', '.join(f'key {name} {of}' for name, of in cls.INDEXES.items())
        for table, (keys, parts) in cls.TABLES.items():
            cls.both(f'create table {table} (id int, big bigint unsigned, uq int, name varchar(8) collate '
                     f'utf8mb4_general_ci, code varchar(8), long_text text, {columns}, {keys}, {indexes}) {parts}')
            for row_format in (1, 2):
                cls.both(f'set tidb_row_format_version = {row_format}')
                cls.both(f'insert into {table} values ' + ', '.join(map(cls.row, range(row_format, cls.ROWS, 2))))
            cls.both(f'delete from {table} where id % 11 = 0')
            cls.both(f'update {table} set i = i div 2 where id % 7 = 0')
            cls.both(f"alter table {table} add late decimal(5,2) not null default 1.5, add later timestamp default '2026-07-01'")
        cls.both('split table by_int by (-100), (0), (100)')
        cls.both('split table by_texts index ki by (0), (64)')

    @classmethod
    def row(cls, number):
        pick = cls.random.choice
        length = pick([0, 3, 300, 300, 70_000 if number % 50 < 2 else 1])
        own = [number - cls.ROWS // 2, number << 54 | number << 55 & 1 << 63, pick([number, 'NULL']),
               pick(edges.TEXTS[:9]), pick(["'x'", "'x  '", "'y '"]), f"repeat('z', {length})"]
        return '(' + ', '.join([*map(str, own), *(edges.value(name, cls.random.randrange(99)) for name in edges.COLUMNS)]) + ')'

    def condition(self, depth=2):
        pick = self.random.choice
        if depth > 0 and self.random.random() < 0.5:
            return pick(['({} and {})', '({} or {})', '({} and not {})']).format(self.condition(depth - 1), self.condition(depth - 1))
        name = pick(list(edges.COLUMNS))
        a, b = pick(edges.COLUMNS[name][1]), pick(edges.COLUMNS[name][1])
        return pick([f'{name} {pick(["=", "<", ">=", "<>", "<=>"])} {a}', f'{name} in ({a}, {b})', f'{name} is null',
                     f'{name} between {a} and {b}', f'id % {pick([2, 3, 50])} = 1', f'id > {self.random.randrange(-300, 300)}',
                     f"{pick(edges.TEXT_COLUMNS)} like {pick(edges.TEXTS)}", 'd * late > id'])

    def statement(self):
        pick, sample = self.random.choice, self.random.sample
        table, index = pick(list(self.TABLES)), pick([None, 'un', *self.INDEXES])
        source = f'{table} use index ({index or ""})'
        covered = ['uq'] if index == 'un' else re.findall('[a-z]+', self.INDEXES.get(index, ''))
        covered += {'by_texts': ['name', 'code', 'id'], 'by_unsigned': ['big']}.get(table, ['id'])
        is_covering = index is not None and self.random.random() < 0.5
        names = covered if is_covering else [*edges.COLUMNS, 'name', 'code', 'big', 'uq', 'long_text', 'late', 'later']
        where = '' if is_covering or self.random.random() < 0.2 else f' where {self.condition()}'
        chosen = sample(names, min(len(names), self.random.randint(1, 4)))
        kind = pick(['scan', 'sorted', 'groups'])
        if kind == 'scan':
            return f'select {", ".join(chosen)} from {source}{where}'
        if kind == 'sorted':
            direction = pick(['', ' desc'])
            keys = pick([[], covered[:1], sample(names, 2)]) + ['big' if table == 'by_unsigned' else 'id']
            return (f'select {", ".join(chosen)} from {source}{where} order by {", ".join(key + direction for key in keys)} '
                    f'limit {pick([1, 10, 200, 1000])}')
        # Of values that are equal but not the same, any may stand for its group.
        exact = [name for name in names if name not in ('s', 'g', 'c', 'name', 'code', 'j', 'n', 'm', 'long_text')] or ['1']
        summed = [name for name in names if name in ('i', 'u', 'd', 'w', 'id', 'big', 'uq', 'late', 'y')] or ['1']
        results = ['count(*)', f'count({pick(names)})', f'sum({pick(summed)})', f'avg({pick(summed)})', f'min({pick(exact)})',
                   f'max({pick(exact)})', *(f'bit_{how}({pick(summed)})' for how in ('and', 'or', 'xor'))]
        keys = pick([[], covered[:1], sample(names, 2)])
        shown = [key for key in keys if key in exact] + sample(results, 3)
        return (f'select /*+ agg_to_cop() {pick(["hash_agg()", "stream_agg()"])} */ {", ".join(shown)} from {source}{where}'
                + (f' group by {", ".join(keys)}' if keys else ''))

    def test_random_plans(self):
        pick = self.random.choice
        for number in range(int(2000 * SCALE)):
            if number % 20 == 0:
                self.both(f"set time_zone = '{pick(edges.ZONES)}', tidb_enable_chunk_rpc = {pick([0, 1])}, "
                          f'tidb_enable_paging = {pick([0, 1])}, tidb_min_paging_size = {pick([1, 128])}')
            statement = self.statement()
            self.judge(statement, outcome(self.sql, statement), outcome(self.theirs, statement))
        self.assertLess(self.counts['that fail in both'], self.counts['statements'] / 10)

    def test_indexes_agree_with_their_rows(self):
        self.both("set time_zone = 'UTC'")
        for table, is_fast in itertools.product(self.TABLES, (0, 1)):
            self.sql(f'set tidb_enable_fast_table_check = {is_fast}')
            self.sql(f'admin check table {table}')

    def test_statistics(self):
        statement = ('select is_index, distinct_count, null_count from mysql.stats_histograms where table_id = (select '
                     "tidb_table_id from information_schema.tables where table_name = '{}') order by is_index, hist_id")
        for table in ('by_int', 'by_nothing', 'by_texts'):
            self.both(f'create table copy_{table} like {table}')
            self.both("set time_zone = 'UTC', tidb_row_format_version = 2")
            self.both(f'insert into copy_{table} select * from {table}')
            self.both(f'analyze table copy_{table} all columns with 1 samplerate')
            ours = self.sql(statement.format(f'copy_{table}'))
            self.assertGreater(len(ours), 30)
            self.assertEqual(ours, self.theirs(statement.format(f'copy_{table}')), table)
