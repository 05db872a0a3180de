"""What TiDB asks of a cluster beside queries, and what a person reads when it is not served."""
import os
import signal
import subprocess
import threading

import pymysql

import tidb
from fixture import SqlTest
from tidb import harness

import certificates  # Beside the harness.


class Statements(SqlTest):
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

    def test_a_function_that_is_not_served_runs_in_tidb_or_is_named(self):
        self.fill('functions', 3)
        statement = "select count(*) from functions where upper(b) = 'X'"
        self.assertEqual(self.sql.value(statement), '1')
        self.sql('delete from mysql.expr_pushdown_blacklist')
        self.sql('admin reload expr_pushdown_blacklist')
        self.assert_refused(statement, 'UpperUTF8', 'rutile tidb-sql')
        self.run_tidb_sql()
        self.assertEqual(self.sql.value(statement), '1')

    def run_tidb_sql(self, *flags):
        subprocess.run(['mysql', '-h', '127.0.0.1', '-P', str(self.server.port), '-u', 'root'], check=True, text=True,
                       input=harness.run('tidb-sql', *flags).stdout)

    def test_another_collation_is_stored_and_sorted_and_compared_by_tidb(self):
        self.sql('create table other (id int primary key, t varchar(9) collate utf8mb4_0900_ai_ci, key (t))')
        self.sql("insert into other values (1, 'b'), (2, 'Á'), (3, 'a'), (4, 'C')")
        self.assertEqual(self.sql('select t from other use index () order by t desc limit 2'), [('C',), ('b',)])
        self.assertEqual(self.sql('select /*+ agg_to_cop() */ count(*) from other use index () group by t order by 1'),
                         [('1',), ('1',), ('2',)])
        statement = "select id from other use index () where t = 'A' order by id"
        self.assert_refused(statement, 'collation 255', '--any-collation')
        self.addCleanup(self.run_tidb_sql)
        self.run_tidb_sql('--any-collation')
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

    def test_what_would_have_no_effect_is_refused(self):
        self.assert_refused('create resource group few ru_per_sec = 10', 'Resource control feature is disabled')
        self.sql('set global tidb_enable_resource_control = on')
        self.addCleanup(self.sql, 'set global tidb_enable_resource_control = off')
        # TiDB tries again so many times, once a second.
        self.sql('set global tidb_ddl_error_count_limit = 2')
        self.addCleanup(self.sql, 'set global tidb_ddl_error_count_limit = default')
        self.assert_refused('create resource group few ru_per_sec = 10', "only the resource group 'default'")
        self.sql('create table placed (id int)')
        self.assert_refused("alter table placed attributes 'merge_option=deny'", 'no placement policies or attributes')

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
        for statement in ('create table t (a int)', 'insert into t values (1), (2)', 'alter table t add index (a)'):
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
