"""`br` moves raw and transactional keys between clusters that have no TiDB."""
import os
import random
import shutil
import time
import unittest

from br_fixture import VALUE_SIZES, BrAssertions, needs_br, ssts
from tidb import harness

import features  # These modules are beside the harness.
import wire

TIKV_SSTS = os.environ.get('RUTILE_TIKV_SSTS')
EXPIRY_IN_2022 = 1644198955
API_V1TTL = 1
META_API_VERSION = 18  # This is the field number in BackupMeta.


def pairs(count, sizes=VALUE_SIZES):
    chance = random.Random(count)
    return [(f'key{i:05}'.encode().hex(), chance.randbytes(sizes[i % len(sizes)]).hex()) for i in range(count)]


@needs_br
@features.without(*features.NAMES)
class KeysTest(BrAssertions, harness.ClusterTest):
    def setUp(self):
        super().setUp()
        os.mkdir(self.path('backups'))
        self.directory = self.path('backups/first')
        self.storage = f'local://{self.directory}'

    def start(self, prefix, count=1):
        nodes = self.serving_cluster('--external-storage', self.path('backups'),
                                     names=[f'{prefix}{i + 1}' for i in range(count)])
        harness.await_ingestion(nodes)
        return nodes

    def rutile(self, nodes, *arguments, stdin=''):
        return self.assert_ok(harness.run(*arguments, at=harness.endpoints(nodes), stdin=stdin)).stdout

    def put_raw(self, nodes, rows):
        self.rutile(nodes, 'batch-put', '--format', 'hex', stdin=''.join(f'{key}\t{value}\n' for key, value in rows))

    def scan_raw(self, nodes, *flags):
        return [tuple(line.split('\t')) for line in self.rutile(nodes, 'scan', '--format', 'hex', *flags).splitlines()]

    def assert_rows(self, found, expected):
        """Unlike assertEqual(), this does not spend minutes on the difference of long lists."""
        self.assertEqual(len(found), len(expected))
        for row, expected_row in zip(found, expected):
            self.assertEqual(row, expected_row)


class RawKeys(KeysTest):
    def test_all_keys_or_a_range_are_restored_into_a_smaller_cluster(self):
        source, target, rows = self.start('source', 3), self.start('target'), pairs(4000)
        self.put_raw(source, rows)
        wire.split_at(source[0].address, ['key00100', 'key00200'])
        self.br_ok('backup', 'raw', at=source, storage=self.storage)
        self.br_ok('restore', 'raw', '--start', rows[50][0], '--end', rows[150][0], at=target, storage=self.storage)
        self.assert_rows(self.scan_raw(target), rows[50:150])
        self.br_ok('restore', 'raw', at=target, storage=self.storage)
        self.assert_rows(self.scan_raw(target), rows)

    def test_keys_keep_their_ttls(self):
        source, target = self.start('source'), self.start('target', 3)
        self.rutile(source, 'put', 'lasting', 'a')
        self.rutile(source, 'put', 'session', 'b', '--ttl', '10000')
        self.br_ok('backup', 'raw', at=source, storage=self.storage)
        self.br_ok('restore', 'raw', at=target, storage=self.storage)
        lasting, session = (line.split('\t') for line in self.rutile(target, 'scan', '--ttl').splitlines())
        self.assertEqual((lasting, session[:2]), (['lasting', 'a', '0'], ['session', 'b']))
        self.assertIn(int(session[2]), range(9000, 10001))

    def test_rate_limits_slow_down_backup_and_restore(self):
        source, target, rows = self.start('source'), self.start('target'), pairs(800, sizes=(10 << 10,))
        self.put_raw(source, rows)
        wire.split_at(source[0].address, [f'key{i:05}' for i in range(50, 800, 50)])
        for command, nodes in (('backup', source), ('restore', target)):
            with self.subTest(command):
                began = time.monotonic()
                self.br_ok(command, 'raw', '--ratelimit', '1', at=nodes, storage=self.storage)
                # A slow machine cannot break this bound: 7.8 MiB at 1 MiB/s, less an initial burst.
                self.assertGreater(time.monotonic() - began, 6)
        self.assert_rows(self.scan_raw(target), rows)


@unittest.skipUnless(TIKV_SSTS, 'no backups that TiKV wrote in RUTILE_TIKV_SSTS')
class WrittenByTikv(KeysTest):
    """TiKV 5.3 wrote these two backups. Each has 1,000 keys of 21 bytes with values of 64 bytes."""

    def restore(self, target):
        self.br_ok('restore', 'raw', '--format', 'raw', '--start', 'test', '--end', 'u', at=target,
                   storage=self.storage)
        return [(bytes.fromhex(key), bytes.fromhex(value)) for key, value in self.scan_raw(target)]

    def assert_pairs(self, rows, suffix):
        self.assertEqual(len(rows), 1000)
        self.assertEqual({(key[:5], len(key), value[64:], len(value)) for key, value in rows},
                         {(b'test_', 21, suffix, 64 + len(suffix))})

    def test_a_backup_without_ttls(self):
        shutil.copytree(f'{TIKV_SSTS}/sst', self.directory)
        self.assert_pairs(self.restore(self.start('target', 3)), suffix=b'')

    def test_a_backup_whose_keys_have_expired(self):
        shutil.copytree(f'{TIKV_SSTS}/sst_ttl', self.directory)
        # BR 5.2 did not record the API version, so the backup counts as V1, and the expiry as a part of the value.
        self.assert_pairs(self.restore(self.start('plain')), suffix=EXPIRY_IN_2022.to_bytes(8, 'big'))
        with open(f'{self.directory}/backupmeta', 'ab') as meta:
            meta.write(wire.message((META_API_VERSION, API_V1TTL)))
        self.assertEqual(self.restore(self.start('target')), [])


class TransactionalKeys(KeysTest):
    def commit(self, nodes, commands):
        self.rutile(nodes, 'txn', '--format', 'hex', stdin='\n'.join(['begin', *commands, 'commit\n']))

    def test_the_newest_versions_are_restored_into_a_larger_cluster(self):
        source, target, rows = self.start('source'), self.start('target', 3), pairs(4000)
        self.commit(source, [f'put {key} 00' for key, _ in rows[:20]])
        self.commit(source, [f'put {key} {value}' for key, value in rows])
        self.commit(source, [f'delete {key}' for key, _ in rows[:10]])
        self.rutile(source, 'region', 'split', '2', '--txn', '--at', 'key00100')
        self.br_ok('backup', 'txn', at=source, storage=self.storage)
        self.br_ok('restore', 'txn', at=target, storage=self.storage)
        self.rutile(target, 'gc')
        scanned = self.rutile(target, 'txn', '--format', 'hex', stdin='scan\n')
        self.assert_rows([tuple(line.split('\t')) for line in scanned.splitlines()], rows[10:])


class Refusals(KeysTest):
    def test_without_the_setting_backup_and_restore_fail_and_name_it(self):
        allowed, default = self.start('allowed'), [self.serving('default')]
        harness.await_ingestion(default)
        self.put_raw(allowed, pairs(5))
        self.put_raw(default, pairs(1))
        self.br_fails('external-storage', 'backup', 'raw', at=default, storage=f'{self.storage}-refused')
        self.assertEqual(ssts(f'{self.storage}-refused'), [])
        self.br_ok('backup', 'raw', at=allowed, storage=self.storage)
        self.br_fails('external-storage', 'restore', 'raw', at=default, storage=self.storage)
        self.assert_rows(self.scan_raw(default), pairs(1))
