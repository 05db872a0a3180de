"""Every collation of TiDB, on Rutile and on TiDB's embedded store."""
import random

import collation_digests
from fixture import SEED, SqlTest

# Cases, accents, expansions, ignorable characters, spaces, pinyin order and characters of four bytes.
PIECES = ['a', 'A', 'á', 'b', 's', 'ss', 'ß', 'æ', 'ae', ' ', '\t', '\x01', '\u0301', '\\', '[', '~', '啊', '中', '文',
          '㎯', '가', '\ufdfa', '\ue78d', '\ufe10', '😀', '😁', '𠀀']
QUERIES = (
    'select id, v, c from {t} use index (kv) order by id',
    'select id, p, c from {t} use index (kc) order by id',
    'select id from {t} ignore index (kv, kc) where v = c order by id',
    "select id from {t} ignore index (kv, kc) where v > 'b' or c in ('a', 'SS', 'ae ') order by id",
    "select id from {t} use index (kv) where v like '%a_' order by id",
    'select /*+ limit_to_cop() */ id from {t} ignore index (kv, kc) order by v, id limit 150',
    'select /*+ limit_to_cop() */ id from {t} ignore index (kv, kc) order by c desc, id limit 150',
    'select /*+ agg_to_cop(), hash_agg() */ min(id) m, count(*) from {t} ignore index (kv) group by v order by m',
    'select /*+ agg_to_cop(), stream_agg() */ min(id) m, count(*) from {t} use index (kv) group by v order by m',
    'select /*+ agg_to_cop() */ id % 9 g, weight_string(min(v)), weight_string(max(v)) from {t} group by g order by g',
    "select id from {t} where hex(v) > '7' and length(v) % 2 order by id",
)


class Collations(SqlTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.theirs = cls.start_tidb('embedded', None).session()
        cls.addClassCleanup(cls.theirs.close)

    def test_the_recorded_digests_of_all_code_points_are_those_of_tidb(self):
        """The unit tests compare Rutile's weights and case mappings with these digests."""
        self.assertEqual(collation_digests.PATH.read_text().splitlines(),
                         collation_digests.record(self.theirs).splitlines())

    def test_filters_indexes_groups_orders_and_statistics_match(self):
        for name, charset, *_ in self.theirs('show collation'):
            with self.subTest(name):
                table = f't_{name}'
                self.create(table, charset, name)
                for query in QUERIES:
                    self.assertEqual(self.sql.raw(query.format(t=table)), self.theirs.raw(query.format(t=table)), query)
                self.sql(f'admin check table {table}')
                self.assertEqual(self.statistics(self.sql, table), self.statistics(self.theirs, table))

    def create(self, table, charset, collation):
        chance = random.Random(SEED)
        pieces = [piece for piece in PIECES if charset != 'utf8' or max(piece) <= '\uffff']

        def text():
            value = ''.join(chance.choices(pieces, k=chance.randrange(4)))
            return f"convert(_utf8mb4 x'{value.encode().hex()}' using {charset})"
        rows = ', '.join(f"({row}, concat({row}, '-', {text()}), {text()}, {text()})" for row in range(300))
        for session in (self.sql, self.theirs):
            session(f'create table {table} (id int, p varchar(30), v varchar(20), c char(20), '
                    'primary key (p) clustered, key kv (v, c, id), key kc (c, id)) '
                    f'charset {charset} collate `{collation}`')
            session(f'insert into {table} values {rows}')

    @staticmethod
    def statistics(session, table):
        session(f'analyze table {table} all columns with 1 samplerate')
        number = session.value(f"select tidb_table_id from information_schema.tables where table_name = '{table}'")
        return session('select is_index, hist_id, distinct_count, null_count from mysql.stats_histograms '
                       f'where table_id = {number} order by 1, 2')
