"""Transfers that take longer than their timeouts, on a loopback interface whose bandwidth all connections share."""
import base64
import os
import pathlib
import random
import subprocess
import time

import harness
from features import without
from harness import endpoints, run, wait_until
from namespaces import in_namespace
from s3_mock import SECRET, MockAws
from test_backup import BackupTest, Repeating

SHAPE = ('PATH=$PATH:/usr/sbin; ip link set lo up mtu 1500; '
         'tc qdisc replace dev lo root tbf rate {}mbit burst 16k latency 100ms')
FAST = 10_000
# The default of the jobs is a minute, which only much more data would exceed.
BRIEF = ('--timeout', '5s')

isolated = in_namespace(SHAPE.format(FAST))


def limit_link(mbit):
    subprocess.run(['sh', '-ec', SHAPE.format(mbit)], check=True)


def pairs(count, size, line='k{:05}\t{}\n'):
    chance = random.Random(count)
    return ''.join(line.format(i, base64.b64encode(chance.randbytes(size * 3 // 4)).decode()) for i in range(count))


def puts(count, size):
    return pairs(count, size, 'put t{:05} {}\n')


def user_replica(node):
    return next((one for one in (node.status() or {}).get('replicas', ()) if one['region'] == 2), {})


class Replication(BackupTest):
    @isolated
    def test_a_large_value_is_written_and_read(self):
        at = endpoints(self.serving_cluster())
        self.put(at, pairs(1, 4), '--timeout', '60s')
        limit_link(4)
        self.put(at, pairs(1, 1_500_000))
        self.assertTrue(self.raw_keys(at) == pairs(1, 1_500_000))


class Nodes(BackupTest):
    @without('tiny-regions')
    @isolated
    def test_small_writes_wait_behind_a_large_one(self):
        at = endpoints(self.serving_cluster())
        self.put(at, pairs(1, 4), '--timeout', '60s')
        limit_link(2)
        writer = Repeating(lambda i: time.sleep(0.5) or run('put', 'other', str(i), *BRIEF, at=at))
        self.addCleanup(writer.end)
        self.put(at, pairs(1, 3_000_000))
        self.assertIsNone(writer.failed)

    @isolated
    def test_many_small_pairs_with_a_ttl_are_written(self):
        at = endpoints(self.serving_cluster())
        self.put(at, pairs(1, 4), '--timeout', '60s')
        limit_link(1)
        self.put(at, pairs(200, 3000, 'k{:05}\t{}\t9000\n'), '--ttl', '--format', 'escaped')
        self.assertTrue(self.raw_keys(at) == pairs(200, 3000))

    @without('tiny-regions', 'keyspaces')
    @isolated
    def test_a_bulk_load_causes_no_election(self):
        nodes = self.serving_cluster()
        harness.await_ingestion(nodes)
        self.put(endpoints(nodes), pairs(1, 4), '--timeout', '60s')
        term = user_replica(nodes[0])['term']
        limit_link(4)
        self.put(endpoints(nodes), pairs(3000, 1000))
        self.commit(endpoints(nodes), puts(40, 100_000))
        self.assertEqual(user_replica(nodes[0])['term'], term)

    @without('tiny-regions', 'keyspaces')
    @isolated
    def test_a_follower_catches_up_from_the_log(self):
        nodes = self.serving_cluster()
        harness.await_ingestion(nodes)
        nodes[2].kill()
        self.put(endpoints(nodes), pairs(2500, 1000), '--timeout', '60s')
        applied = user_replica(harness.await_leader(nodes[:2]))['applied']
        limit_link(1)
        writer = Repeating(lambda i: time.sleep(0.5) or run('put', 'other', str(i), at=endpoints(nodes[:2])))
        self.addCleanup(writer.end)
        nodes[2].start()
        wait_until('the follower to catch up', lambda: user_replica(nodes[2]).get('applied', 0) >= applied)
        self.assertNotIn('stale copy', nodes[2].output())
        self.assertIsNone(writer.failed)

    @without('tiny-regions', 'keyspaces')
    @isolated
    def test_new_nodes_get_a_snapshot_with_a_large_value(self):
        first = self.serving()
        self.put(first.address, pairs(1000, 1000) + pairs(1, 3_000_000))
        applied = user_replica(first)['applied']
        limit_link(2)
        others = [self.serving(name, '--join', first.address, name=name) for name in ('n2', 'n3')]
        for node in others:
            wait_until('the snapshot', lambda: user_replica(node).get('applied', 0) >= applied)


class Clients(BackupTest):
    @isolated
    def test_raw_pairs_are_written_and_scanned(self):
        at = self.serving().address
        limit_link(1)
        self.put(at, pairs(2000, 1000))
        self.assertTrue(self.raw_keys(at) == pairs(2000, 1000))

    @isolated
    def test_a_large_transaction_is_committed_read_and_watched(self):
        at = self.serving().address
        limit_link(1)
        self.commit(at, puts(2000, 1000))
        self.assertEqual(self.txn_keys(at).count('\nt0'), 1999)
        watched = self.assert_ok(run('watch', '--txn', 't', '--initial', '--until', 'now', at=at))
        self.assertGreater(len(watched.stdout), 2_000_000)

    @isolated
    def test_a_backup_goes_to_s3_and_is_restored(self):
        MockAws(self).tokens = {'key': None}
        os.environ.update(AWS_ACCESS_KEY_ID='key', AWS_SECRET_ACCESS_KEY=SECRET)
        self.folder = 's3://bucket/cluster'
        at = self.serving().address
        self.put(at, pairs(3000, 1000))
        limit_link(2)
        self.assert_ok(self.backup('create', *BRIEF, at=at))
        restored = self.restored(*BRIEF)
        limit_link(FAST)
        self.assertTrue(self.raw_keys(restored) == self.raw_keys(at))

    @isolated
    def test_a_log_backup_follows_a_large_transaction(self):
        at = self.serving().address
        self.assert_ok(self.backup('create', at=at))
        log = pathlib.Path(self.path('archive.log'))
        with log.open('w') as output:
            archive = subprocess.Popen(
                harness.command('backup', 'archive', self.folder, '--every', '1s', '--endpoint', at, *BRIEF),
                stdout=output, stderr=output)
        self.addCleanup(archive.wait)
        self.addCleanup(archive.kill)
        wait_until('the first segment', lambda: 'archived up to' in log.read_text())
        limit_link(2)
        self.commit(at, puts(1, 3_000_000))
        segments = log.read_text().count('archived up to')
        wait_until('two more segments', lambda: log.read_text().count('archived up to') >= segments + 2)
        self.assertNotIn('warning', log.read_text())
        limit_link(FAST)
        self.assertTrue(self.txn_keys(self.restored('--at', 'latest')) == self.txn_keys(at))

    @without('tls', 'access', 'keyspaces')  # A copy has separate flags for each side.
    @isolated
    def test_both_kinds_of_keys_are_copied(self):
        for kind, write, data, read in (('raw', self.put, pairs, self.raw_keys),
                                        ('txn', self.commit, puts, self.txn_keys)):
            source, target = (self.serving(kind + side).address for side in 'ab')
            write(source, data(3000, 1000))
            limit_link(2)
            self.assert_ok(run('copy', '--from', source, '--to', target, '--keys', kind,
                               '--state', self.path(kind), *BRIEF))
            limit_link(FAST)
            self.assertTrue(read(target) == read(source))
