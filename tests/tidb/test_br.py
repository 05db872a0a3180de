"""BACKUP, RESTORE and `br` move tables between clusters."""
import os
import pathlib

import pymysql

import tidb
from br_fixture import (ROW_KEY_BYTES, VALUE_SIZES, BrAssertions, BrTest, contents, create_shop, fill,
                        needs_br, rows_digest, ssts)
from tidb import harness

import certificates  # These modules are beside the harness.
import features
import s3_server


class TwoClusters(BrTest):
    """The source has one node and the database `shop`. The target has three nodes, and is empty between tests."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.target_nodes = cls.start_nodes('target', 3)
        cls.target_server = cls.start_tidb('target-tidb', harness.endpoints(cls.target_nodes))
        cls.target = cls.target_server.session()
        cls.addClassCleanup(cls.target.close)
        create_shop(cls.sql, 'shop')
        cls.shop = contents(cls.sql, 'shop')

    def tearDown(self):
        super().tearDown()
        for node in self.target_nodes:
            self.assertTrue(node.running(), node.output()[-2000:])
        for database in ('shop', 'changing', 'tpcc'):
            self.target(f'drop database if exists {database}')
        for database in ('changing', 'tpcc'):
            self.sql(f'drop database if exists {database}')

    def test_the_tables_have_values_of_the_critical_sizes(self):
        pairs, total = map(int, self.shop['sizes']['pairs and bytes'])
        self.assertEqual(total, pairs * ROW_KEY_BYTES + pairs // len(VALUE_SIZES) * sum(VALUE_SIZES))

    def test_a_database_is_restored_and_accepts_writes(self):
        self.sql(f"backup database shop to '{self.storage()}' checksum = true")
        self.target(f"restore database shop from '{self.storage()}' checksum = true")
        self.assertEqual(contents(self.target, 'shop'), self.shop)
        self.target("update shop.sizes set v = 'new' where id = 1")
        self.assertEqual(self.target.value('select v from shop.sizes where id = 1'), 'new')
        self.target("insert into shop.names (id, v) values (1000, 'new')")
        with self.assertRaisesRegex(pymysql.IntegrityError, 'by_name'):
            self.target('insert into shop.names (id) values (50)')
        self.target('admin check table shop.names')

    def test_one_table_is_restored_with_each_compression(self):
        for compression in ('lz4', 'snappy', 'zstd'):
            with self.subTest(compression):
                self.sql(f"backup table shop.parts to '{self.storage(compression)}' "
                         f"compression_type = '{compression}' checksum = true")
                self.target(f"restore table shop.parts from '{self.storage(compression)}' checksum = true")
                self.assertEqual(contents(self.target, 'shop'), {'parts': self.shop['parts']})
                self.target('drop table shop.parts')

    @needs_br
    def test_br_moves_a_whole_cluster_as_the_migration_guide_says(self):
        self.sql('create user clerk')
        self.br_ok('backup', 'full', '--checksum', at=self.nodes, storage=self.storage())
        self.br_ok('restore', 'full', '--checksum', at=self.target_nodes, storage=self.storage())
        self.assertEqual(contents(self.target, 'shop'), self.shop)
        self.assertEqual(self.target.value("select count(*) from mysql.user where user = 'clerk'"), '1')

        decoded = self.br_ok('debug', 'decode', '--field', 'end-version', at=self.nodes, storage=self.storage())
        self.sql("update shop.names set v = 'third version' where id = 15")
        type(self).shop = contents(self.sql, 'shop')
        self.br_ok('backup', 'full', '--lastbackupts', decoded.split()[-1], at=self.nodes, storage=self.storage('-2'))
        self.br_ok('restore', 'full', at=self.target_nodes, storage=self.storage('-2'))
        self.assertEqual(contents(self.target, 'shop'), self.shop)

    def start_increments(self, *statements):
        """Copies the new database `changing` to the target, changes it, and returns the timestamp of its backup."""
        create_shop(self.sql, 'changing')
        timestamp = self.sql(f"backup database changing to '{self.storage()}'")[0][2]
        self.target(f"restore database changing from '{self.storage()}'")
        for statement in statements:
            self.sql(statement)
        self.sql('update changing.sizes set v = reverse(v) where id < 50')
        self.sql('delete from changing.sizes where id between 40 and 99')
        self.sql('delete from changing.parts where id % 5 = 0')
        self.sql('alter table changing.names add note int default 7')
        self.sql('create table changing.added (id int primary key, v blob)')
        fill(self.sql, 'changing.added', 20)
        self.sql('rename table changing.vacant to changing.renamed')
        return timestamp

    def test_an_incremental_backup_has_updates_deletions_and_ddl(self):
        timestamp = self.start_increments()
        self.sql(f"backup database changing to '{self.storage('-next')}' last_backup = {timestamp}")
        full, increment = (sum(path.stat().st_size for path in ssts(self.storage(name))) for name in ('', '-next'))
        self.assertLess(increment, full / 5)
        self.target(f"restore database changing from '{self.storage('-next')}'")
        self.assertEqual(contents(self.target, 'changing'), contents(self.sql, 'changing'))

    @needs_br
    def test_br_restores_an_incremental_backup_with_new_timestamps(self):
        # BR builds the index again from the old rows, so the backup's deletions of entries must become newer.
        timestamp = self.start_increments('alter table changing.sizes add index by_v (v(4))')
        self.br_ok('backup', 'db', '--db', 'changing', '--lastbackupts', timestamp,
                   at=self.nodes, storage=self.storage('-next'))
        self.br_ok('restore', 'db', '--db', 'changing', '--allow-pitr-from-incremental=false',
                   at=self.target_nodes, storage=self.storage('-next'))
        self.assertEqual(contents(self.target, 'changing'), contents(self.sql, 'changing'))

    def test_an_encrypted_backup_hides_the_rows_and_needs_its_key(self):
        def encryption(name):
            path = pathlib.Path(self.scratch, name)
            if not path.exists():
                path.write_text(os.urandom(32).hex())
            return f"encryption_method = 'aes256-ctr' encryption_keyfile = '{path}'"

        def has_rows(storage):
            files = b''.join(path.read_bytes() for path in ssts(storage))
            return any(value[:32] in files for value, in self.sql.raw('select v from shop.sizes limit 20'))
        self.sql(f"backup database shop to '{self.storage('-plain')}'")
        self.sql(f"backup database shop to '{self.storage()}' {encryption('right.key')}")
        self.assertEqual((has_rows(self.storage('-plain')), has_rows(self.storage())), (True, False))
        with self.assertRaisesRegex(pymysql.MySQLError, 'backupmeta'):
            self.target(f"restore database shop from '{self.storage()}' {encryption('wrong.key')}")
        self.target(f"restore database shop from '{self.storage()}' {encryption('right.key')} checksum = true")
        self.assertEqual(contents(self.target, 'shop'), self.shop)

    @s3_server.required
    def test_a_backup_in_s3_is_restored_and_its_credentials_are_not_logged(self):
        s3_server.start(self, f'{self.scratch}/s3', self.s3_port)
        url = (f's3://bucket/shop?endpoint=http://127.0.0.1:{self.s3_port}&provider=other&force-path-style=true'
               f'&access-key={s3_server.ACCESS_KEY}&secret-access-key={s3_server.SECRET_KEY}')
        self.sql(f"backup database shop to '{url}' checksum = true")
        self.assertTrue(ssts(f'{self.scratch}/s3/bucket/shop'))
        self.target(f"restore database shop from '{url}' checksum = true")
        self.assertEqual(contents(self.target, 'shop'), self.shop)
        for node in self.nodes + self.target_nodes:
            self.assertNotIn(s3_server.SECRET_KEY, node.output())

    def test_a_directory_that_the_setting_does_not_list_is_refused(self):
        with self.assertRaisesRegex(pymysql.MySQLError, 'external-storage'):
            self.sql(f"backup database shop to 'local://{self.scratch}/unlisted'")
        self.assertEqual(ssts(f'{self.scratch}/unlisted'), [])

    @needs_br
    def test_a_damaged_backup_restores_no_rows_until_it_is_repaired(self):
        self.sql(f"backup table shop.sizes to '{self.storage()}'")
        (values,), (writes,) = ssts(self.storage(), 'default'), ssts(self.storage(), 'write')
        flipped = bytearray(values.read_bytes())
        flipped[len(flipped) * 3 // 4] ^= 1
        restore = ('restore', 'table', '--db', 'shop', '--table', 'sizes', '--checksum')
        for damage, path, replacement in (('truncated', writes, writes.read_bytes()[:-100]),
                                          ('corrupt', values, flipped), ('missing', values, None)):
            with self.subTest(damage), self.damaged(path, replacement):
                self.br_fails(path.name, *restore, at=self.target_nodes, storage=self.storage())
                self.assertEqual(self.target.value('select count(*) from shop.sizes'), '0')
        self.br_ok(*restore, at=self.target_nodes, storage=self.storage())
        self.assertEqual(contents(self.target, 'shop'), {'sizes': self.shop['sizes']})

    def test_tpcc_is_consistent_after_a_restore(self):
        self.tpcc(self.server, 'prepare', '--no-check')
        self.tpcc(self.server, 'run', '--time', '5s')
        self.sql(f"backup database tpcc to '{self.storage()}' checksum = true")
        self.target(f"restore database tpcc from '{self.storage()}' checksum = true")
        self.check_tpcc(self.target_server)
        for table in ('tpcc.district', 'tpcc.orders', 'tpcc.new_order'):
            self.assertEqual(rows_digest(self.target, table), rows_digest(self.sql, table))
        self.assertRegex(self.tpcc(self.target_server, 'run', '--time', '3s'), r'tpmC: [1-9]')


@needs_br
@features.without(*features.NAMES)
class AllFeatures(BrAssertions, certificates.TlsTest):
    """TiDB does not support keyspaces on Rutile, so they are the one feature that is off."""

    def test_a_round_trip_with_tls_access_control_encryption_and_small_regions(self):
        chosen = features.Features(set(features.NAMES) - {'keyspaces', 'tls'}, self.scratch)
        os.environ.update(chosen.environment)
        ca = self.authority('ca')
        _, certificate, _, key = self.certificate('operator', 'ca')
        os.environ.update(RUTILE_TLS_CA=ca, RUTILE_TLS_CERT=certificate, RUTILE_TLS_KEY=key)
        os.mkdir(self.path('backups'))
        nodes = self.serving_cluster(*chosen.node_flags, *self.certificate('node', 'ca'), '--tls-ca', ca,
                                     '--external-storage', self.path('backups'))
        harness.await_ingestion(nodes)
        for words in (('add-user', 'operator'), ('grant', 'sql', 'admin'), ('assign', 'operator', 'sql')):
            self.assert_ok(harness.run('access', *words, at=harness.endpoints(nodes)))
        server = tidb.Server(self.path('tidb'), harness.endpoints(nodes),
                             f'[security]\ncluster-ssl-ca = "{ca}"\ncluster-ssl-cert = "{certificate}"\n'
                             f'cluster-ssl-key = "{key}"\n')
        self.addCleanup(server.kill)
        sql = server.session()
        self.addCleanup(sql.close)
        create_shop(sql, 'shop')
        expected = contents(sql, 'shop')
        harness.wait_until('the table to split', lambda: len(sql('show table shop.sizes regions')) > 5)

        storage = f'local://{self.path("backups")}/shop'
        sql(f"backup database shop to '{storage}' checksum = true")
        sql('drop database shop')
        self.br_ok('restore', 'db', '--db', 'shop', '--checksum', '--ca', ca, '--cert', certificate, '--key', key,
                   at=nodes, storage=storage)
        self.assertEqual(contents(sql, 'shop'), expected)

        value, = sql.raw('select v from shop.sizes where id = 4')[0]
        for node in nodes:
            self.assertEqual(node.stop(), 0)
            for path in pathlib.Path(node.directory).rglob('*'):
                self.assertFalse(path.is_file() and value[:32] in path.read_bytes(), path)
