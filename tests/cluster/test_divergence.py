"""`rutile region check` finds replicas with different data, and rebuilds them from the one that the operator keeps."""
import concurrent.futures
import json
import os
import shutil
import subprocess

import features
import harness
import protos
from features import without
from harness import NEWEST_VERSION, ClusterTest, endpoints, run, wait_until
from streams import Connection, framed


def engine_key(key):
    """Returns the engine's key of a raw key."""
    if 'keyspaces' not in harness.enabled.names:
        return b'z' + key
    key = b'r\0\0\0' + key
    groups = [key[at:at + 8] for at in range(0, len(key) + 1, 8)]
    return b'z' + b''.join(group.ljust(8, b'\0') + bytes([0xF7 + len(group)]) for group in groups)


def falsify(node, key, value):
    """Changes a raw value in a stopped node's engine with valid checksums, as faulty memory would."""
    subprocess.run(['ldb', f'--db={node.directory}/kv', '--try_load_options=false', '--hex', 'put',
                    f'0x{engine_key(key).hex()}', f'0x{value.hex()}00'], check=True, capture_output=True)


class Divergence(ClusterTest):
    def start(self):
        os.mkdir(self.path('br'))
        self.nodes = self.serving_cluster('--external-storage', self.path('br'))
        self.at = endpoints(self.nodes)
        for node in self.nodes:
            wait_until('the cluster version', lambda: (node.status() or {}).get('cluster_version') == NEWEST_VERSION)

    def cli(self, *arguments, stdin=''):
        return run(*arguments, at=self.at, stdin=stdin)

    def region_of(self, key):
        return json.loads(self.assert_ok(self.cli('region', 'show', '--key', key, '--json')).stdout)['region']

    def ask_like_br(self, node):
        """Returns the node's responses to a backup of the raw keys."""
        prefix, version = (b'r\0\0\0', 2) if 'keyspaces' in harness.enabled.names else (b'', 0)
        request = {'storage_backend': {'local': {'path': self.path('br').encode()}}, 'is_raw_kv': 1, 'cf': b'default',
                   'start_key': prefix + b'a', 'end_key': prefix + b'z', 'dst_api_version': version}
        with Connection(node.address) as connection:
            stream = connection.accept_responses().begin(
                '/backup.Backup/backup', framed(protos.encode('backup.BackupRequest', request)))
            connection.reply(stream)
        return b''.join(connection.messages(stream))

    @without('encryption')  # ldb cannot open an encrypted engine.
    def test_the_operator_sees_the_keys_that_differ_and_keeps_the_right_replica(self):
        if not shutil.which('ldb'):
            self.skipTest('no ldb')
        self.start()
        self.assert_ok(self.cli('region', 'split', '2', '--at', 'm'))
        self.assert_ok(self.cli('batch-put', '-', stdin='balance\t100\nzone\teast\n'))
        self.assert_ok(self.cli('region', 'check'))  # All replicas have now applied the writes.
        region = str(self.region_of('balance'))
        self.assert_ok(self.cli('backup', 'create', self.path('backups')))
        for node in self.nodes:
            node.stop()
        falsify(self.nodes[0], b'balance', b'900')
        falsify(self.nodes[1], b'balance', b'\x1b' + b'5' * 99)
        falsify(self.nodes[1], b'extra\n', b'1')
        for node in [node.start() for node in self.nodes]:
            node.await_serving()

        keyspace = features.keyspace_flags(harness.enabled.names)
        self.assert_ok(self.cli('region', 'check', '--prefix', 'zone', *keyspace))
        found = self.cli('region', 'check')
        self.assert_error(found, 1)
        self.assertRegex(found.stdout, r'raw "balance".*\n +n1 +\w{16}  "900"\n'
                                       r' +n2 +\w{16}  "\\x1b5{63}"\.\.\. \(100 bytes\)\n +n3 +\w{16}  "100"\n'
                                       r'  raw "extra\\x0a".*\n +n1 +missing\n')
        self.assertIn(f'`rutile region check {region} --keep NODE`', found.stdout)
        report, = json.loads(self.cli('region', 'check', region, '--limit', '1', '--json').stdout)['differences']
        record, = report['records']
        self.assertEqual((record['key'], record.get('keyspace'), record['replicas']['n3']['value']),
                         ('balance', 'DEFAULT' if keyspace else None, '100'))
        self.assertTrue(report['has_more_records'])
        wait_until('status to name the command', lambda: 'rutile region check' in self.cli('status').stdout)
        backup = self.cli('backup', 'create', self.path('backups'), '--json')
        self.assert_error(backup, 1, 'is complete', f'region {region} differ')
        self.assertEqual(json.loads(backup.stdout)['diverged_regions'], [int(region)])
        self.assert_error(self.cli('backup', 'prune', self.path('backups'), '--keep', '1'), 1, 'replicas differed')
        self.assertEqual(self.cli('backup', 'list', self.path('backups')).stdout.count('wrong data'), 1)
        self.assertIn('may hold wrong data', self.assert_ok(self.cli('backup', 'verify', self.path('backups'))).stderr)
        shown = json.loads(self.cli('status', '--region', region, '--json').stdout)
        peer = str(shown['nodes'][0]['status']['replicas'][0]['peer'])
        for command in (['remove-peer', region, peer], ['rebuild-peer', region, peer],
                        ['move-peer', region, peer, '2']):
            self.assert_error(self.cli('region', *command), 1, 'last right one')
        segment = self.assert_ok(self.cli('backup', 'archive', self.path('backups'), '--once', '--json'))
        self.assertEqual(json.loads(segment.stdout)['diverged_regions'], [int(region)])
        self.assertIn(f'region {region} differ', segment.stderr)
        wait_until("BR's error", lambda: any(b'`rutile region check`' in self.ask_like_br(n) for n in self.nodes))
        if keyspace:
            self.assert_ok(self.cli('backup', 'create', self.path('others'), '--keys', 'txn', '--allow-empty'))

        self.assert_error(self.cli('region', 'check', '--keep', 'n3'), 2, 'REGION')
        self.assert_error(self.cli('region', 'check', region, '--keep', 'n9'), 2, 'no replica')
        planned = self.assert_ok(self.cli('region', 'check', region, '--keep', 'n1', '--dry-run'))
        self.assertIn('would discard', planned.stdout)
        self.assertIn(' 0 with differences', self.assert_ok(self.cli('region', 'check', region, '--keep', 'n3')).stdout)
        self.assert_ok(self.cli('scan'), 'balance\t100\nzone\teast\n')
        self.assert_ok(self.cli('backup', 'create', self.path('backups')))
        wait_until('a healthy cluster', lambda: self.cli('status').returncode == 0)

    def test_writes_and_splits_cause_no_difference_and_a_stopped_node_is_named(self):
        self.start()

        def disturb():
            for i in range(20):
                self.assert_ok(self.cli('batch-put', '-', stdin=''.join(f'{k:04}\t{i:0500}\n' for k in range(2000))))
                key = f'{i * 100 + 50:04}'
                self.cli('region', 'split', str(self.region_of(key)), '--at', key)  # It may have split by itself.
        with concurrent.futures.ThreadPoolExecutor() as pool:
            load = pool.submit(disturb)
            while not load.done():
                self.assert_ok(self.cli('region', 'check'))
            load.result()
        report = json.loads(self.assert_ok(self.cli('region', 'check', '--json')).stdout)
        self.assertTrue(report['equal'] and report['regions'] > 10 and report['bytes'] > 2000 * 500, report)
        self.nodes[2].stop()
        partial = self.cli('region', 'check')
        self.assert_error(partial, 3)
        self.assertIn('not fully checked: no answer from n3', partial.stdout)

    def test_it_is_refused_while_an_earlier_release_may_be_a_peer(self):
        self.at = self.serving('data', '--cluster-version', '7').address
        self.assert_error(self.cli('region', 'check'), 1, 'finish the upgrade')
