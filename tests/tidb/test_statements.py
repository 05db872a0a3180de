"""What TiDB asks of a cluster beside queries, and what a person reads when it is not served."""
import concurrent.futures
import os
import signal
import subprocess
import threading

import pymysql

import tidb
from fixture import SqlTest
from tidb import harness

import certificates  # Beside the harness.


class StatementTest(SqlTest):
    NODES = 3

    def fill(self, table, doublings, columns='id int primary key, a int, b varchar(400)'):
        self.sql(f'create table {table} ({columns})')
        self.sql(f"insert into {table} (id, a, b) values (0, 0, 'x')")
        for power in range(doublings):
            self.sql(f'insert into {table} (id, a, b) select id + {1 << power}, (id + {1 << power}) % 100, '
                     f"repeat(md5(id + {1 << power}), 1 + id % 10) from {table}")

    def assert_refused(self, statement, *words):
        with self.assertRaises(pymysql.MySQLError) as caught:
            self.sql(statement)
        for word in words:
            self.assertIn(word, str(caught.exception))


class UniqueIndexes(StatementTest):
    """TiDB builds them by ingest, and then asks every region of the index for duplicates."""
    FLAGS = ('--region-bytes', '1000000')

    def assert_index_is_complete(self, table, index, rows):
        self.sql(f'admin check table {table}')
        self.assertEqual(self.sql.value(f'select count(*) from {table} use index (`{index}`)'), str(rows))

    def indexes(self, table):
        return {row[2] for row in self.sql(f'show index from {table}')}

    def test_each_statement_fails_on_a_duplicate_and_succeeds_without(self):
        for table, statement, index in (('added', 'alter table added add unique index once (a)', 'once'),
                                        ('created', 'create unique index once on created (a)', 'once'),
                                        ('keyed', 'alter table keyed add primary key (a)', 'PRIMARY')):
            with self.subTest(statement):
                self.sql(f'create table {table} (id int, a int not null)')
                self.sql(f'insert into {table} values (1, 10), (2, 20), (3, 10)')
                self.assert_refused(statement, "Duplicate entry '10'")
                self.assertEqual(self.indexes(table), set())
                self.sql(f'delete from {table} where id = 3')
                self.sql(statement)
                self.assert_index_is_complete(table, index, 2)
                self.assert_refused(f'insert into {table} values (4, 20)', "Duplicate entry '20'")

    def test_a_column_with_a_unique_index_is_converted(self):
        self.sql('create table converted (id int primary key, a varchar(9), unique index once (a))')
        self.sql("insert into converted values (1, '1'), (2, '2'), (3, '01'), (4, null), (5, null)")
        self.assert_refused('alter table converted modify column a int', "Duplicate entry '1'")
        self.sql('delete from converted where id = 3')
        self.sql('alter table converted modify column a int')
        self.assert_index_is_complete('converted', 'once', 4)
        self.assertEqual(self.sql('select id from converted where a = 2'), [('2',)])

    def assert_only_the_store_finds_the_duplicate(self, table, statement):
        """The first and the last row have a = 7. TiDB imports them separately, so it never sees both."""
        self.assert_refused(statement, "Duplicate entry '7'")
        self.assertNotIn('once', self.indexes(table))
        harness.wait_until('the task to be archived', lambda: not self.sql('select 1 from mysql.tidb_global_task'))
        imports = self.sql.value('select count(*) from mysql.tidb_background_subtask_history '
                                 'where task_key = (select max(id) from mysql.tidb_global_task_history)')
        self.assertGreater(int(imports), 1)
        self.sql(f'update {table} set a = 8 where id = 0')
        self.sql(statement)
        self.assert_index_is_complete(table, 'once', 3)

    def test_a_duplicate_in_another_batch_of_regions_is_found(self):
        self.sql('create table batches (id int primary key, a int)')
        self.sql('insert into batches values (0, 7), (500000, 1), (1099999, 7)')
        # With two servers, TiDB imports the rows of 100 regions at a time.
        self.start_tidb('second-tidb', self.endpoints).session().close()
        harness.wait_until('both servers to register', lambda: self.sql('select 1 from mysql.dist_framework_meta')[1:])
        self.sql('split table batches between (0) and (1100000) regions 110')
        self.assert_only_the_store_finds_the_duplicate('batches', 'alter table batches add unique index once (a)')

    def test_a_duplicate_in_another_partition_is_found(self):
        self.sql('create table parts (id int, a int) partition by hash (id) partitions 3')
        self.sql('insert into parts values (0, 7), (1, 1), (2, 7)')
        self.assert_only_the_store_finds_the_duplicate('parts', 'alter table parts add unique index once (a) global')

    def test_an_index_of_several_regions_is_added_while_rows_are_inserted(self):
        self.fill('busy', 12)
        self.sql("update busy set b = concat(md5(id), repeat('.', 300))")
        inserted, done = [], threading.Event()

        def insert(session):
            while not done.wait(0.02) and len(inserted) < 10_000:
                row = 10_000 + len(inserted)
                session(f'insert into busy values ({row}, 0, md5({row}))')
                inserted.append(row)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(insert, self.session())
            try:
                self.sql('alter table busy add unique index once (b) pre_split_regions = '
                         "(by ('4'), ('8'), ('c'))")
            finally:
                done.set()
            writer.result()
        self.assertGreater(len(self.sql('show table busy index once regions')), 1)
        self.assert_index_is_complete('busy', 'once', 4096 + len(inserted))

    def test_of_an_index_and_a_concurrent_duplicate_exactly_one_fails(self):
        self.sql('create table raced (id int primary key, a int)')
        self.sql('insert into raced values (1, 10), (2, 20)')
        with concurrent.futures.ThreadPoolExecutor() as pool:
            index = pool.submit(self.session(), 'alter table raced add unique index once (a)')
            building = ("select 1 from information_schema.ddl_jobs where table_name = 'raced' "
                        "and schema_state = 'write reorganization'")
            harness.wait_until('the index build to start', lambda: index.done() or self.sql(building))
            row = pool.submit(self.sql, 'insert into raced values (3, 10)')
            errors = [str(each.exception()) for each in (index, row) if each.exception()]
        self.assertEqual(len(errors), 1, errors)
        self.assertIn("Duplicate entry '10'", errors[0])
        self.sql('admin check table raced')


class Statements(StatementTest):
    def add_index_while_rows_change(self, table):
        self.fill(table, 15)
        self.sql(f'split table {table} between (0) and (32768) regions 4')
        done = threading.Event()

        def change(session):
            for i in range(1_000_000):
                if done.is_set():
                    return
                session(f"update {table} set a = a + 1, b = 'changed {i}' where id = {i * 37 % 32768}")
        writer = threading.Thread(target=change, args=(self.session(),))
        writer.start()
        try:
            self.sql(f'alter table {table} add index by_a (a, b)')
        finally:
            done.set()
            writer.join()
        self.sql(f'admin check table {table}')
        self.assertEqual(self.sql.value(f'select count(*) from {table} use index (by_a)'), '32768')
        self.assert_refused(f'alter table {table} add unique index once (a)', 'Duplicate entry')
        return str(self.sql(f"admin show ddl jobs where table_name = '{table}' and state = 'synced' and job_type = 'add index'"))

    def test_an_index_is_added_by_ingest(self):
        self.assertIn('ingest', self.add_index_while_rows_change('ingested'))

    def test_an_index_is_added_by_transactions(self):
        for name in ('tidb_ddl_enable_fast_reorg', 'tidb_enable_dist_task'):
            self.sql(f'set global {name} = off')
            self.addCleanup(self.sql, f'set global {name} = on')
        self.assertIn('txn', self.add_index_while_rows_change('backfilled'))

    def test_a_file_is_imported_and_its_checksum_is_the_one_that_tidb_has_computed(self):
        path = f'{self.scratch}/rows.csv'
        with open(path, 'w', encoding='ascii') as file:
            file.writelines(f'{i},{i % 7},{"v" * (i % 400)}\n' for i in range(20_000))
        self.sql('create table imported (id int primary key, a int, b varchar(400), key (a))')
        # It fails unless ADMIN CHECKSUM TABLE gives what the import has summed up.
        self.sql(f"import into imported from '{path}' with checksum_table = 'required'")
        self.assertEqual(self.sql('select count(*), sum(a) from imported'), [('20000', '59997')])
        self.sql('admin check table imported')
        before = self.sql('admin checksum table imported')[0][2:]
        self.assertEqual(before[1], '40000')
        self.sql("update imported set b = 'w' where id = 1")
        after = self.sql('admin checksum table imported')[0][2:]
        self.assertEqual(after[1:], before[1:])
        self.assertNotEqual(after[0], before[0])

    def test_uncorrelated_exists_subqueries(self):
        self.sql('create table people (id int primary key, name varchar(20), age int, key (age))')
        self.sql("insert into people values (1, 'a', 30)")
        for condition, exists in (("name = 'a'", '1'), ("name = 'b'", '0'), ('age > 20', '1'), ('id > 1', '0')):
            self.assertEqual(self.sql.value(f'select exists (select * from people where {condition})'), exists)
        for row in (2, 3):
            self.sql(f"insert into people select {row}, 'b', 40 from dual "
                     "where not exists (select 1 from people where name = 'b')")
        self.assertEqual(self.sql('select id from people order by id'), [('1',), ('2',)])

    def test_a_quotient_that_prints_as_zero_is_true(self):
        self.sql('create table jobs (id int primary key, done int, total int)')
        self.sql('insert into jobs values (1, 1, 30000), (2, 0, 5), (3, 1, 2)')
        self.assertEqual(self.sql('select id from jobs where done / total order by id'), [('1',), ('3',)])

    def test_region_tables_list_every_region(self):
        self.sql('create table wide (id int primary key)')
        self.sql('split table wide between (0) and (40000) regions 40')
        regions = {row[0] for row in self.sql('show table wide regions')}
        self.assertGreaterEqual(len(regions), 40)
        for view in ('tikv_region_status', 'tikv_region_peers'):
            listed = {row[0] for row in self.sql(f'select region_id from information_schema.{view}')}
            self.assertLessEqual(regions, listed, view)

    def test_the_backup_statement_fails_by_default_and_names_the_setting(self):
        self.fill('saved', 1)
        self.assert_refused(f"backup table saved to 'local://{self.scratch}/br'", 'external-storage')

    def test_statistics_lead_to_estimates(self):
        self.fill('analyzed', 13, 'id int primary key, a int, b varchar(400), v int as (a % 10), key (a), key kv (v)')
        self.sql('split table analyzed between (0) and (8192) regions 3')
        for how in ('', 'with 2000 samples'):
            self.sql(f'analyze table analyzed all columns {how}')
            estimate = float(self.sql('explain select * from analyzed where a < 25')[0][1])
            self.assertAlmostEqual(estimate, 2050, delta=400)
        self.assertEqual([row[6] for row in self.sql("show stats_histograms where table_name = 'analyzed'")
                          if row[3] == 'kv'], ['10'])

    def test_explain_analyze_has_the_rows_of_each_step(self):
        self.fill('explained', 10)
        steps = self.sql('explain analyze select /*+ agg_to_cop() */ a, count(*) from explained where a < 10 group by a')
        self.assertEqual([step[2] for step in steps if step[3] == 'cop[tikv]'], ['10', '110', '1024'])

    def is_filtered_in_the_store(self, statement):
        return any('Selection' in step[0] and step[2] == 'cop[tikv]' for step in self.sql(f'explain {statement}'))

    def test_tidb_sql_removes_the_blacklist_of_earlier_versions(self):
        self.fill('functions', 3)
        statement = "select count(*) from functions where upper(b) = 'X'"
        self.sql("insert into mysql.expr_pushdown_blacklist values ('upper', 'tikv', 'Rutile'), ('sha1', 'tikv', 'own')")
        self.sql('admin reload expr_pushdown_blacklist')
        self.assertFalse(self.is_filtered_in_the_store(statement))
        subprocess.run(['mysql', '-h', '127.0.0.1', '-P', str(self.server.port), '-u', 'root'], check=True, text=True,
                       input=harness.run('tidb-sql').stdout)
        self.assertTrue(self.is_filtered_in_the_store(statement))
        self.assertEqual(self.sql.value(statement), '1')
        self.assertEqual(self.sql('select name from mysql.expr_pushdown_blacklist'), [('sha1',)])

    def test_the_default_collation_of_mysql_8_is_compared_sorted_and_grouped(self):
        self.sql('create table other (id int primary key, t varchar(9) collate utf8mb4_0900_ai_ci, key (t))')
        self.sql("insert into other values (1, 'b'), (2, 'Á'), (3, 'a'), (4, 'C')")
        self.assertEqual(self.sql('select t from other use index () order by t desc limit 2'), [('C',), ('b',)])
        self.assertEqual(self.sql('select /*+ agg_to_cop() */ count(*) from other use index () group by t order by 1'),
                         [('1',), ('1',), ('2',)])
        statement = "select id from other use index () where t = 'A' order by id"
        self.assertTrue(self.is_filtered_in_the_store(statement))
        self.assertEqual(self.sql(statement), [('2',), ('3',)])

    def test_tables_come_and_go(self):
        self.sql('create table parts (id int primary key) partition by range (id) '
                 '(partition p0 values less than (10), partition p1 values less than (20))')
        self.sql('insert into parts values (1), (11)')
        for change in ('alter table parts truncate partition p0', 'rename table parts to renamed', 'drop table renamed',
                       'flashback table renamed to parts'):
            self.sql(change)
        self.assertEqual(self.sql('select * from parts'), [('11',)])
        self.assertEqual(len(self.sql('show table parts regions')), 2)
        self.sql('truncate table parts')
        self.sql('create database gone')
        self.sql('drop database gone')
        self.assertEqual(self.sql.value('select count(*) from information_schema.tikv_store_status'), '3')
        self.assertEqual(self.sql.value("select count(*) from information_schema.cluster_info where type = 'pd'"), '3')
        self.assertEqual(self.sql('select name from information_schema.resource_groups'), [('default',)])

    def test_resource_groups_are_created_altered_and_dropped(self):
        def rates():
            return self.sql("select ru_per_sec from information_schema.resource_groups where name = 'few'")
        self.sql('create resource group few ru_per_sec = 10')
        self.assertEqual(rates(), [('10',)])
        self.sql('alter resource group few ru_per_sec = 20 priority = low')
        self.assertEqual(rates(), [('20',)])
        self.sql('drop resource group few')
        self.assertEqual(rates(), [])

    def test_the_regions_of_a_table_with_affinity_get_one_leader(self):
        self.sql('create table near (id int primary key)')
        self.sql('split table near between (0) and (120000) regions 12')

        def leaders():
            return {row[4] for row in self.sql('show table near regions')}
        harness.wait_until('the balancer', lambda: len(leaders()) > 1)
        self.sql("alter table near affinity = 'table'")
        self.sql("create table near_parts (id int) affinity = 'partition' partition by hash (id) partitions 2")

        def stable():
            rows = self.sql('show affinity')
            return all(row[5] == 'Stable' for row in rows) and len(leaders()) == 1 and rows
        groups = {row[2] or row[1]: row[4:] for row in harness.wait_until('affinity', stable)}
        self.assertEqual(groups, {'near': ('1,2,3', 'Stable', '12', '12'), 'p0': ('1,2,3', 'Stable', '1', '1'),
                                  'p1': ('1,2,3', 'Stable', '1', '1')})
        self.sql("alter table near affinity = ''")
        self.sql('drop table near_parts')
        self.assertEqual(harness.page(self.nodes[0].port, '/pd/api/v2/affinity-groups'),
                         b'{\n    "affinity_groups": {}\n}')

    def test_the_cluster_is_flashed_back_and_merges_again(self):
        self.fill('undone', 3)
        # A flashback needs the safe point that TiDB's GC worker writes in its first round.
        self.sql("insert ignore into mysql.tidb values ('tikv_gc_safe_point', '20200101-00:00:00.000 +0000', '')")
        self.sql('begin')
        then = self.sql.value('select @@tidb_current_ts')
        self.sql('commit')
        self.sql('delete from undone')
        # TiDB closes all other connections, so this must use the one that the tests share.
        self.sql(f'flashback cluster to tso {then}')
        self.assertEqual(self.sql.value('select count(*) from undone'), '8')
        self.assertIn(b'"merge-schedule-limit": 256,', harness.page(self.nodes[0].port, '/pd/api/v1/config/schedule'))

    def test_followers_and_the_past_are_read(self):
        self.fill('past', 5)
        session = self.session()
        session('begin')
        then = session.value('select @@tidb_current_ts')
        session('commit')
        session('delete from past where id < 10')
        session("set tidb_replica_read = 'follower'")
        self.assertEqual(session.value('select count(*) from past'), '22')
        self.assertEqual(session.value(f'select count(*) from past as of timestamp {then}'), '32')
        session(f"set tidb_replica_read = 'leader', tidb_snapshot = {then}")
        self.assertEqual(session.value('select count(*) from past'), '32')


class Restored(SqlTest):
    def test_a_backup_of_the_cluster_has_tables_and_indexes(self):
        self.sql('create table t (id int primary key, a int, b text)')
        self.sql("insert into t values (1, 10, repeat('x', 1000)), (2, 20, 'y')")
        self.sql('alter table t add index (a)')
        made = harness.run('backup', 'create', f'{self.scratch}/backups', at=self.endpoints)
        self.assertEqual(made.returncode, 0, made.stderr)
        node = harness.Node(f'{self.scratch}/new').start().await_listening()
        self.addCleanup(node.kill)
        restored = harness.run('backup', 'restore', f'{self.scratch}/backups', at=node.address)
        self.assertEqual(restored.returncode, 0, restored.stderr)
        sql = self.session(self.start_tidb('new-tidb', node.address))
        sql('admin check table t')
        sql('alter table t add c int')
        self.assertEqual(sql('select a, length(b) from t use index (a) order by a'), [('10', '1000'), ('20', '1')])


class Secured(certificates.TlsTest):
    def test_tidb_is_a_user_with_a_certificate(self):
        ca = ('--tls-ca', self.authority('ours'))
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        nodes = self.serving_cluster(*self.certificate('node', 'ours'), *ca, '--access-control', 'on', '--secret-file', secret)
        own = self.certificate('tidb', 'ours')
        for words in (('add-user', 'tidb'), ('grant', 'sql', 'admin'), ('assign', 'tidb', 'sql')):
            self.assert_ok(harness.run('access', *words, '--token-file', secret, *own, *ca, at=harness.endpoints(nodes)))
        server = tidb.Server(self.path('tidb'), harness.endpoints(nodes),
                             f'[security]\ncluster-ssl-ca = "{ca[1]}"\ncluster-ssl-cert = "{own[1]}"\ncluster-ssl-key = "{own[3]}"\n')
        self.addCleanup(server.kill)
        sql = server.session()
        self.addCleanup(sql.close)
        for statement in ('create table t (a int)', 'insert into t values (1), (2)', 'alter table t add unique (a)'):
            sql(statement)
        self.assertEqual(sql.value('select sum(a) from t use index (a)'), '3')
        self.assertEqual(sql.value('select count(*) from information_schema.tikv_store_status'), '3')
        sql('drop table t')


class Playground(harness.ClusterTest):
    def start(self):
        process = subprocess.Popen([harness.binary, 'playground', '--dir', self.scratch, '--tidb', tidb.program()],
                                   stdout=subprocess.PIPE, text=True)
        self.addCleanup(process.stdout.close)
        self.addCleanup(lambda: process.poll() is None and os.kill(process.pid, signal.SIGKILL))
        return process, next(line.split() for line in process.stdout if line.startswith('  mysql '))

    def test_the_line_that_it_prints_runs_sql_also_after_a_restart(self):
        for statements, answer in (('create table t (a int); insert into t values (1), (2); select sum(a) from t', '3\n'),
                                   ("select count(*) from t where concat(a, '') = '2'", '1\n')):
            process, mysql = self.start()
            self.assertEqual(subprocess.check_output([*mysql, '-N', '-e', statements], text=True), answer)
            process.send_signal(signal.SIGINT)
            self.assertEqual(process.wait(timeout=harness.PATIENCE_SECONDS), 0)
