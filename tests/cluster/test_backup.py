"""Backups and restores of clusters that serve."""
import json
import os
import pathlib
import random
import subprocess
import threading

import harness
import s3_server
import wire
from features import without
from harness import ClusterTest, endpoints, free_port, run, wait_until

SMALL_FILES = ('--file-bytes', '20000')


def rows(prefix, count, seed=0):
    """Pairs that do not shrink much."""
    chance = random.Random(seed)
    return ''.join(f'{prefix}{i:05}\t{chance.randbytes(100).hex()}\n' for i in range(count))


class Repeating(threading.Thread):
    """Makes step(0), step(1) and so on, each a command, until it is ended."""

    def __init__(self, step):
        super().__init__()
        self.step, self.count, self.failed, self.ended = step, 0, None, threading.Event()
        self.start()

    def run(self):
        while not self.ended.is_set() and self.failed is None:
            result = self.step(self.count)
            self.failed = result.stderr if result.returncode else None
            self.count += 1

    def end(self):
        self.ended.set()
        self.join()


class BackupTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.folder = self.path('backups')
        self.targets = 0

    def backup(self, verb, *flags, at=None):
        return run('backup', verb, self.folder, *flags, at=at)

    def listed(self):
        return json.loads(self.assert_ok(self.backup('list', '--json')).stdout)

    def put(self, at, pairs, *flags):
        self.assert_ok(run('batch-put', '-', *flags, at=at, stdin=pairs))

    def commit(self, at, commands, *flags):
        self.assert_ok(run('txn', *flags, at=at, stdin=f'begin\n{commands}commit\n'))

    def raw_keys(self, at, *flags):
        return self.assert_ok(run('scan', *flags, at=at)).stdout

    def txn_keys(self, at, *flags):
        return self.assert_ok(run('txn', *flags, at=at, stdin='scan\n')).stdout

    def restored(self, *flags, serve=()):
        """The address of a new node that has got the backup."""
        self.targets += 1
        at = self.serving(f'target{self.targets}', *serve).address
        self.assert_ok(self.backup('restore', *flags, at=at))
        return at

    def start_backup(self, at, rate_mib):
        process = subprocess.Popen([harness.binary, 'backup', 'create', self.folder, '--endpoint', at, *SMALL_FILES,
                                    '--rate-mib', rate_mib], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def slow_backup(self, at):
        """Returns a process that has saved some progress, and needs 10 seconds for each thousand rows."""
        process = self.start_backup(at, '0.02')

        def has_copied():
            shown = self.backup('list', '--json').stdout
            return shown and json.loads(shown).get('unfinished', {}).get('bytes')
        wait_until('a part to be copied', has_copied)
        return process


class Backups(BackupTest):
    @without('tiny-regions')
    def test_all_keys_come_back_in_a_cluster_of_another_shape(self):
        at = endpoints(self.serving_cluster())
        self.commit(at, f'put t1 one\nput t2 {"long" * 500}\nput gone soon\n')
        self.commit(at, 'delete gone\n')
        self.put(at, rows('row', 2000))
        self.assert_ok(run('put', '--format', 'hex', '00ff', '000a', at=at))
        self.assert_ok(run('put', 'brief', 'v', '--ttl', '100000', at=at))
        wire.split_at(at.split(',')[0], ['row00500', 'row01500'])
        self.assertIn('2004 pairs', self.assert_ok(self.backup('create', *SMALL_FILES, at=at)).stdout)
        self.assertIn('whole: 1 backups', self.assert_ok(self.backup('verify')).stdout)

        target = self.restored('--region-bytes', '100000')
        self.assertEqual(*(self.raw_keys(one, '\\x00', 's', '--format', 'escaped') for one in (target, at)))
        self.assertEqual(self.txn_keys(target), f't1\tone\nt2\t{"long" * 500}\n')
        self.assertTrue(0 < int(self.raw_keys(target, 'brief', 'c', '--ttl').split()[-1]) <= 100000)
        self.assertGreater(self.assert_ok(run('status', '--all', at=target)).stdout.count(' keys '), 2)
        self.assert_error(self.backup('restore', at=target), 1, 'nothing was written', '--overwrite')
        self.assert_ok(self.backup('restore', '--overwrite', at=target))
        self.assert_error(self.backup('create', at=target), 1, 'has backups of cluster')

    def test_a_later_backup_writes_what_has_changed(self):
        at = self.serving().address
        self.put(at, rows('row', 3000))
        self.commit(at, 'put t1 one\nput t2 two\n')
        self.assert_ok(self.backup('create', *SMALL_FILES, at=at))
        earlier = self.raw_keys(at)
        self.put(at, 'row00007\tchanged\nzebra\tnew\n')
        self.assert_ok(run('delete-range', 'row01000', 'row01010', at=at))
        self.commit(at, 'delete t1\nput t3 three\n')
        self.assert_ok(self.backup('create', *SMALL_FILES, at=at))

        first, second = self.listed()['backups']
        self.assertLess(second['written_bytes'] * 50, first['written_bytes'])
        self.assertEqual(self.raw_keys(self.restored('--at', first['id'])), earlier)
        self.assertIn('removed 1 backups', self.assert_ok(self.backup('prune', '--keep', '1')).stdout)
        target = self.restored()
        self.assertEqual(self.raw_keys(target), self.raw_keys(at))
        self.assertEqual(self.txn_keys(target), 't2\ttwo\nt3\tthree\n')

        self.assert_ok(self.backup('create', '--full', at=at))
        self.assert_ok(self.backup('prune', '--keep', '1'))
        self.assertEqual({name.split('-')[0].lstrip('0') for name in os.listdir(f'{self.folder}/data')},
                         {self.listed()['backups'][0]['id']})
        self.assert_ok(self.backup('verify'))

    def test_a_backup_is_of_one_moment_while_clients_write(self):
        nodes = self.serving_cluster()
        at = endpoints(nodes)
        self.commit(at, 'put ta 0\nput tz 0\n')
        self.put(at, 'a\t0\n' + rows('m', 1000) + 'z\t0\n')
        self.assert_ok(run('region', 'split', '2', '--txn', '--at', 'tm', at=at))
        wire.split_at(nodes[0].address, ['c', 'm00500', 'y'])
        # One after the other, in regions far apart: at no moment is z ahead of a, or two behind.
        writers = [Repeating(lambda i: run('put', 'az'[i % 2], str(i // 2 + 1), at=at)),
                   Repeating(lambda i: run('txn', at=at, stdin=f'begin\nput ta {i}\nput tz {i}\ncommit\n'))]
        for writer in writers:
            self.addCleanup(writer.end)
        for round_ in range(1, 4):
            wait_until('writes', lambda: all(writer.count > 4 * round_ for writer in writers))
            self.assert_ok(self.backup('create', '--full', '--jobs', '1', '--rate-mib', '0.3', *SMALL_FILES, at=at))
        for writer in writers:
            writer.end()
            self.assertIsNone(writer.failed)

        for made in self.listed()['backups']:
            target = self.restored('--at', made['id'])
            first, last = (int(self.assert_ok(run('get', key, at=target)).stdout) for key in 'az')
            self.assertIn(first - last, (0, 1))
            self.assertGreater(last, 0)
            self.assertEqual(len({line.split()[1] for line in self.txn_keys(target).splitlines()}), 1)

    def test_a_backup_that_was_killed_goes_on_with_its_moment(self):
        at = self.serving().address
        pairs = rows('row', 10000)
        self.put(at, pairs)
        self.commit(at, 'put t before\n')
        process = self.slow_backup(at)
        self.assertRegex(process.stderr.readline(), r'\d+ %, [\d.]+ MiB, [\d.]+ MiB/s, \d:\d\d:\d\d to go')
        process.kill()
        process.wait()
        self.assert_error(self.backup('restore', at=at), 1, 'no finished backup')
        copied = set(os.listdir(f'{self.folder}/data'))
        self.put(at, 'row09999\tafter\n')
        self.commit(at, 'put t after\n')

        self.assertIn('resuming the backup', self.assert_ok(self.backup('create', *SMALL_FILES, at=at)).stderr)
        manifest = next(pathlib.Path(self.folder, 'backups').iterdir()).read_text()
        self.assertTrue(any(name in manifest for name in copied))
        target = self.restored()
        self.assertEqual(self.raw_keys(target), pairs)
        self.assertEqual(self.txn_keys(target), 't\tbefore\n')

    def test_a_backup_outlives_the_node_that_it_reads_from(self):
        nodes = self.serving_cluster()
        pairs = rows('row', 5000)
        self.put(endpoints(nodes), pairs)
        process = self.start_backup(endpoints(nodes), '0.1')
        # The backup must still run at the kill, so this waits neither for a command nor for saved progress.
        manifest = pathlib.Path(self.folder, 'unfinished/manifest')
        wait_until('a first file', lambda: manifest.exists() and any(pathlib.Path(self.folder).glob('data/*')))
        source = json.loads(manifest.read_text().partition('\n')[2])['parts'][-1]['address']
        next(node for node in nodes if node.address == source).kill()
        said = process.communicate(timeout=harness.PATIENCE_SECONDS)[1]
        self.assertEqual(process.returncode, 0, said)
        self.assertIn('from a new snapshot', said)
        self.assertEqual(self.raw_keys(self.restored()), pairs)

    def test_a_range_comes_back_under_another_prefix(self):
        at = self.serving().address
        self.put(at, 'shop/a\t1\nshop/b\t2\nshoq\t3\n')
        self.commit(at, 'put shop/t 4\nput till 5\n')
        self.assert_ok(self.backup('create', at=at))
        self.assert_ok(self.backup('restore', '--prefix', 'shop/', '--to-prefix', 'old/', at=at))
        self.assertEqual(self.raw_keys(at), 'old/a\t1\nold/b\t2\nshop/a\t1\nshop/b\t2\nshoq\t3\n')
        self.assertEqual(self.txn_keys(at), 'old/t\t4\nshop/t\t4\ntill\t5\n')
        self.assertEqual(self.raw_keys(self.restored('--start', 'shop/b', '--end', 'shoq')), 'shop/b\t2\n')

    @without('keyspaces')
    def test_keyspaces_come_back_by_their_names(self):
        v2 = ('--api-version', 'v2')
        at = self.serving('data', *v2).address
        for name in ('shop', 'bank'):
            self.assert_ok(run('keyspace', 'create', name, at=at))
            self.put(at, f'r\t{name}\n', '--keyspace', name)
            self.commit(at, f'put t {name}\n', '--keyspace', name)
        self.assert_ok(self.backup('create', at=at))

        target = self.serving('target', *v2).address
        self.assert_ok(run('keyspace', 'create', 'bank', at=target))  # With the id of the other.
        self.assert_ok(self.backup('restore', at=target))
        self.assert_ok(self.backup('restore', '--keyspace', 'shop', '--into-keyspace', 'copy', at=target))
        into = ('restore', '--keyspace', 'shop', '--into-keyspace')
        self.assert_error(self.backup(*into, 'a b', '--dry-run', at=target), 2, 'invalid keyspace name')
        self.assert_error(self.backup(*into, 'unused', '--prefix', 'absent', at=target), 1, 'no matching key')
        self.assertNotIn('unused', self.assert_ok(run('keyspace', 'list', at=target)).stdout)
        for name, value in (('shop', 'shop'), ('bank', 'bank'), ('copy', 'shop')):
            self.assertEqual(self.raw_keys(target, '--keyspace', name), f'r\t{value}\n')
            self.assertEqual(self.txn_keys(target, '--keyspace', name), f't\t{value}\n')

    def test_an_archive_restores_any_moment(self):
        at = self.serving().address

        def now():
            return str(int(wire.fields(wire.fields(wire.call(at, '/pdpb.PD/Tso', wire.message((2, 1))))[3][0])[1][0]
                           + 1 << 18) - 1)

        self.commit(at, 'put a 0\nput b 0\n')
        self.assert_ok(self.backup('create', at=at))
        moments = {}
        for commands in ('put a 1\nput c 1\n', 'delete b\n', f'put a {"long" * 200}\n', 'put b back\n'):
            self.commit(at, commands)
            moment = now()
            moments[moment] = self.txn_keys(at)
            wait_until('the next millisecond', lambda: now() != moment)
            if len(moments) % 2 == 0:
                self.assert_ok(self.backup('archive', '--once', at=at))
        self.assertIn('2 segments', self.assert_ok(self.backup('verify')).stdout)

        for moment, keys in moments.items():
            self.assertEqual(self.txn_keys(self.restored('--at', moment)), keys)
        self.assertEqual(self.txn_keys(self.restored('--at', 'latest')), self.txn_keys(at))
        self.assert_error(self.backup('restore', '--at', '2999-01-01T00:00:00Z', at=at), 1, 'the closest is --at')
        self.assert_error(self.backup('restore', '--at', 'yesterday', at=at), 2, 'a time with its zone')
        self.assert_ok(self.backup('archive', '--end', at=at))

    def test_damage_of_any_file_is_found_and_named(self):
        at = self.serving().address
        self.put(at, rows('row', 100))
        self.assert_ok(self.backup('create', at=at))
        files = [path for path in pathlib.Path(self.folder).rglob('*') if path.is_file()]
        self.assertGreaterEqual(len(files), 3)
        for path in files:
            whole = path.read_bytes()
            middle = len(whole) // 2
            for broken in (whole[:middle], whole[:middle] + bytes([whole[middle] ^ 1]) + whole[middle + 1:]):
                path.write_bytes(broken)
                verdict = self.backup('verify')
                self.assert_error(verdict, 70, 'damage')
                self.assertIn(path.name, verdict.stdout)
                self.assert_error(self.backup('restore', '--to-prefix', 'x', at=at), 70, path.name)
            path.write_bytes(whole)
        self.assert_ok(self.backup('verify'))

    def test_places_of_no_use(self):
        at = self.serving().address
        self.assert_error(self.backup('list'), 1, 'has no backups')
        self.assert_error(run('backup', 'create', 'ftp://127.0.0.1/x', at=at), 2, 's3://BUCKET')
        self.assertIn('file', run('backup', 'create', self.file('file', ''), at=at).stderr)


@s3_server.required
class Bucket(BackupTest):
    def setUp(self):
        super().setUp()
        s3_server.start(self, self.path('s3'), free_port())
        self.folder = 's3://bucket/our-cluster/2026'

    @without('tiny-regions')  # It counts the backup's files.
    def test_there_and_back(self):
        at = self.serving().address
        self.put(at, rows('row', 3200))
        self.commit(at, 'put t 1\n')
        self.assert_ok(self.backup('create', '--file-bytes', '1024', at=at))  # More files than one listing has.
        self.put(at, rows('row', 10, seed=1))
        self.assert_ok(self.backup('create', '--full', at=at))
        self.commit(at, 'put t 2\n')
        self.assert_ok(self.backup('archive', '--once', at=at))
        self.assertGreater(len(os.listdir(self.path('s3/bucket/our-cluster/2026/data'))), 1000)
        self.assert_ok(self.backup('prune', '--keep', '1'))
        self.assertLess(len(os.listdir(self.path('s3/bucket/our-cluster/2026/data'))), 10)
        self.assert_ok(self.backup('verify'))
        target = self.restored('--at', 'latest')
        self.assertEqual(self.raw_keys(target), self.raw_keys(at))
        self.assertEqual(self.txn_keys(target), 't\t2\n')

    def test_what_the_server_refuses_is_said(self):
        self.assertIn('NoSuchBucket', run('backup', 'list', 's3://absent/x').stderr)
        os.environ['AWS_SECRET_ACCESS_KEY'] = 'another'
        self.assertIn('SignatureDoesNotMatch', self.backup('list').stderr)
