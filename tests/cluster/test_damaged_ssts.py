"""Nodes with flipped bytes in their engine's files repair themselves from their peers."""
import glob
import os
import random

from features import without
from harness import ClusterTest, endpoints, run, wait_until

_random = random.Random(0)
PAIRS = ''.join(f'{"ax"[i // 200]}{1000 + i}\t{_random.randbytes(500).hex()}\n' for i in range(400))


def flip(path, offset):
    """Flips a bit. A negative offset counts from the end of the file."""
    with open(path, 'r+b') as file:
        at = offset % os.path.getsize(path)
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, at)[0] ^ 1]), at)


def engine_files(node, pattern):
    return glob.glob(os.path.join(node.directory, 'kv', pattern))


class DamagedSsts(ClusterTest):
    def setUp(self):
        """Starts three nodes with two regions of data."""
        super().setUp()
        self.nodes = self.serving_cluster()
        self.at = endpoints(self.nodes)
        self.assert_ok(run('region', 'split', str(self.region_of('m')), '--at', 'm', at=self.at))
        self.assert_ok(run('batch-put', '-', stdin=PAIRS, at=self.at))
        self.await_healthy()
        # A quorum is enough for the write. A node that has not applied it has no data to damage.
        for region in (self.region_of('a1000'), self.region_of('x1200')):
            wait_until(f'all replicas of {region} to apply the write', lambda: self.is_applied_everywhere(region))

    def is_applied_everywhere(self, region):
        replicas = [one for node in self.nodes for one in (node.status() or {}).get('replicas', [])
                    if one['region'] == region]
        return len(replicas) == 3 and all(a['applied'] >= b['committed'] for a in replicas for b in replicas)

    def region_of(self, key):
        def look():
            rows = map(str.split, run('status', '--key', key, at=self.at).stdout.splitlines())
            return next((int(row[0]) for row in rows if row[1:2] == ['keys']), None)
        return wait_until(f'the region of {key}', look)

    def peer_of(self, node, region):
        return wait_until(f'{node.name} to have region {region}', lambda: next(
            (one['peer'] for one in (node.status() or {}).get('replicas', []) if one['region'] == region), None))

    def await_healthy(self):
        def is_healthy():
            for node in self.nodes:
                self.assertTrue(node.running(), node.output())
            return run('status', at=self.at).returncode == 0
        wait_until('a healthy cluster', is_healthy)

    def await_log(self, node, text):
        try:
            wait_until(f'{node.name} to log "{text}"', lambda: text in node.output() or not node.running())
        except AssertionError as error:
            self.fail(f'{error}\n{run("status", at=self.at).stdout}\n{node.output()[-4000:]}')
        self.assertTrue(node.running(), node.output())

    def assert_has_all_data(self, node):
        """A leader answers from its own replica."""
        self.await_healthy()
        for key in ('a1000', 'x1200'):
            region = self.region_of(key)
            run('region', 'transfer-leader', str(region), str(self.peer_of(node, region)), at=self.at)
        self.assert_ok(run('scan', 'a', 'y', '--limit', '1000', at=self.at), PAIRS)

    def test_two_nodes_with_every_sst_damaged_recover_despite_a_restart(self):
        damaged = self.nodes[1:]
        for node in damaged:
            self.assertEqual(node.stop(), 0)
        # One node is hit in the footers, the other in the first data blocks. Meta SSTs are among them.
        for node, offset in zip(damaged, (-1, 5000)):
            for path in engine_files(node, '*.sst'):
                flip(path, offset if os.path.getsize(path) > 10_000 or offset < 0 else -100)
            node.start()
        for node in damaged:
            self.await_log(node, 'restored from a local copy')
        self.await_log(damaged[0], 'rebuilding the replica from a snapshot')
        damaged[0].kill()
        damaged[0].start().await_listening()
        self.await_log(damaged[1], 'has recovered the log entries')
        for node in damaged:
            self.assert_has_all_data(node)

    @without('tiny-regions')  # All three blocks must belong to one region.
    def test_replicas_that_are_all_damaged_combine_their_parts_and_apply_swaps_and_deletions(self):
        for node in self.nodes:
            self.assertEqual(node.stop(), 0)
        for number, node in enumerate(self.nodes, 1):
            path = max(engine_files(node, '*.sst'), key=os.path.getsize)
            flip(path, os.path.getsize(path) * number // 8)
            node.start()
        for node in self.nodes:
            self.await_log(node, 'the disk has damaged data')
        # A swap reads its key on every replica. It leaves the value as it is, so a retry is harmless.
        for key, value in map(str.split, PAIRS.splitlines()[:200:5]):
            run('cas', key, value, '--expect', value, at=self.at)
        self.assert_ok(run('delete-range', 'a1110', 'a1200', at=self.at))
        self.await_log(self.nodes[0], 'dropped a damaged SST')
        self.await_healthy()
        self.assertFalse(any('stopped applying' in node.output() for node in self.nodes))
        lines = PAIRS.splitlines(keepends=True)
        self.assert_ok(run('scan', 'a', 'y', '--limit', '1000', at=self.at), ''.join(lines[:110] + lines[200:]))
        self.assert_ok(run('region', 'check', at=self.at))

    @without('tiny-regions')  # The snapshot must be large enough for SSTs.
    def test_a_large_replica_is_rebuilt_from_the_senders_ssts(self):
        pairs = ''.join(f'y{i}\t{_random.randbytes(4000).hex()}\n' for i in range(500))
        self.assert_ok(run('batch-put', '-', stdin=pairs, at=self.at))
        for node in self.nodes:  # A clean stop flushes, and only then is the region's size exact.
            self.assertEqual(node.stop(), 0)
            node.start().await_listening()
        self.await_healthy()
        node, region = self.nodes[1], self.region_of('y')
        old = self.peer_of(node, region)
        self.assert_ok(run('region', 'rebuild-peer', str(region), str(old), at=self.at))
        wait_until('a new peer', lambda: self.peer_of(node, region) != old)
        self.assert_has_all_data(node)
        self.assert_ok(run('region', 'check', at=self.at))

    def test_a_node_with_unreadable_metadata_is_rebuilt(self):
        node = self.nodes[2]
        self.assertEqual(node.stop(), 0)
        for copy in engine_files(node, '*.copy'):
            flip(copy, -1)
            flip(copy.replace('.copy', '.sst'), -1)
        node.start()
        self.await_log(node, 'its files move to kv/damaged')
        self.await_log(node, 'kv/damaged is emptied')
        self.assertEqual(engine_files(node, 'damaged/*'), [])
        node.kill()
        node.start().await_listening()
        self.assert_has_all_data(node)

    def test_a_replica_of_placement_can_be_rebuilt(self):
        node = self.nodes[1]
        old = self.peer_of(node, 1)
        refused = run('region', 'remove-peer', '1', str(old), at=self.at)
        self.assert_error(refused, 1, 'rebuild-peer')
        self.assertEqual(refused.stdout, '')
        self.assert_ok(run('region', 'rebuild-peer', '1', str(old), at=self.at))
        wait_until('a new peer', lambda: self.peer_of(node, 1) != old)
        self.assert_ok(run('region', 'transfer-leader', '1', str(self.peer_of(node, 1)), at=self.at))
        self.assert_has_all_data(node)
