"""Where regions split, and what status says if one cannot. tests/clients/go/txn has the view of a real client."""
import os
import re
import subprocess

import releases
import wire
from change_feed import RAW_KV, Client, Feed
from features import without
from harness import PATIENCE_SECONDS, ClusterTest, run, wait_until

ALIAS_BIT = 1 << 52
RAW_KEYS = [f'sessions/{i}' for i in range(4)]


def keyspace_bounds(count):
    return [b''] + [wire.memcomparable(mode + number.to_bytes(3, 'big'))
                    for mode in (b'r', b'x') for number in range(count + 1)]


def region_of(at, key):
    """Returns the id and the boundaries that a new connection gets for a key."""
    answer = wire.fields(wire.call(at, '/pdpb.PD/GetRegion', wire.message((2, key))))
    region = wire.fields(answer.get(2, [b''])[0])
    return region.get(1, [0])[0], region.get(2, [b''])[0], region.get(3, [b''])[0]


@without('keyspaces', 'tiny-regions')
class Splits(ClusterTest):
    def test_raw_keys_split_after_a_transaction_and_each_kind_keeps_its_boundaries(self):
        at = self.serving().address
        self.assert_ok(run('txn', stdin='put meta/a 1\nput zone/a 2\n', at=at))
        rows = ''.join(f'sessions/{i}\t{i}\n' for i in range(4))
        self.assert_ok(run('batch-put', '-', at=at, stdin=rows))
        for key in 'sessions/1', 'sessions/2':
            self.assert_ok(run('region', 'split', '2', '--at', key, at=at))
        wait_until('the routes', lambda: wire.boundaries(at) == [b'', b'sessions/1', b'sessions/2'])

        first, _, end = region_of(at, b'sessions/0')
        self.assertEqual(end, b'sessions/1')
        rounded = wire.memcomparable('sessions')
        wait_until('the rounding',
                   lambda: region_of(at, wire.memcomparable('meta/a')) == (first | ALIAS_BIT, b'', rounded))
        self.assertEqual(region_of(at, rounded), (2 | ALIAS_BIT, rounded, b''))
        self.assert_ok(run('scan', at=at), rows)
        self.assert_ok(run('txn', stdin='scan\n', at=at), 'meta/a\t1\nzone/a\t2\n')

    def serving_both_kinds(self):
        """Returns the address of a node with a transactional key, and with regions that start at raw keys."""
        at = self.serving('data', '--raw-history', 'true').address
        self.assert_ok(run('txn', stdin='put meta/a 1\n', at=at))
        for key in 'sessions/1', 'sessions/2':
            self.assert_ok(run('region', 'split', '2', '--at', key, at=at))
        wait_until('the routes', lambda: wire.boundaries(at) == [b'', b'sessions/1', b'sessions/2'])
        # The raw history of a region begins with its first write at the latest.
        self.assert_ok(run('batch-put', '-', at=at, stdin=''.join(f'{key}\t0\n' for key in RAW_KEYS)))
        return at

    def test_a_raw_feed_of_an_alias_is_refused_with_the_exact_region(self):
        at = self.serving_both_kinds()
        client = Client(at)
        checkpoint = client.timestamp()
        rounded = client.region_of(b'meta/a')
        self.assertTrue(rounded.id & ALIAS_BIT)
        with Feed(client, at) as feed:
            raw = feed.register(rounded, checkpoint, kv_api=RAW_KV)
            transactional = feed.register(rounded, checkpoint, request_id=2)
            feed.until('both responses', lambda: all(one.is_initialized or one.error for one in (raw, transactional)))
        self.assertIsNone(transactional.error)
        self.assertFalse(raw.is_initialized)
        exact, = raw.error.epoch_not_match.current_regions
        self.assertEqual((exact.id, exact.end_key), (rounded.id ^ ALIAS_BIT, b'sessions/1'))

    def test_the_last_release_watches_raw_keys_beside_transactional_ones(self):
        old = releases.binary(releases.LAST)
        at = self.serving_both_kinds()
        since = Client(at).timestamp()
        self.assert_ok(run('batch-put', '-', at=at, stdin=''.join(f'{key}\t1\n' for key in RAW_KEYS)))
        watched = self.assert_ok(subprocess.run(
            [old, 'watch', '--all', '--since', str(since), '--until', 'now', '--endpoint', at],
            capture_output=True, text=True, timeout=PATIENCE_SECONDS))
        self.assertEqual(sorted(re.findall(r'(?m)^put\t(\S+)', watched.stdout)), RAW_KEYS)

    def test_a_raw_key_that_is_a_valid_encoding_gets_exact_boundaries_without_transactions(self):
        at = self.serving().address
        self.assert_ok(run('region', 'split', '2', '--at', 'sessions/1', at=at))
        wait_until('the routes', lambda: wire.boundaries(at) == [b'', b'sessions/1'])
        self.assertEqual(region_of(at, wire.memcomparable('zone')), (2, b'sessions/1', b''))

    def test_a_cluster_that_may_be_rolled_back_gets_no_raw_boundary_beside_transactions(self):
        at = self.serving('data', '--cluster-version', '7').address
        self.assert_ok(run('txn', stdin='put meta/a 1\n', at=at))
        self.assertIn('needs version 8', run('region', 'split', '2', '--at', 'sessions/1', at=at).stderr)
        self.assert_ok(run('region', 'split', '2', '--txn', '--at', 'sessions/1', at=at))
        wait_until('the routes', lambda: wire.boundaries(at) == [b'', wire.memcomparable('sessions/1')])

    def test_regions_split_at_the_bounds_of_old_and_new_keyspaces(self):
        node = self.serving('data', '--api-version', 'v2')
        wait_until('the bounds of DEFAULT', lambda: wire.boundaries(node.address) == keyspace_bounds(1))
        self.assert_ok(run('keyspace', 'create', 'shop', at=node.address))
        wait_until('the new bounds', lambda: wire.boundaries(node.address) == keyspace_bounds(2))


@without('keyspaces', 'tiny-regions')
class Slow(ClusterTest):
    """These cases wait for size checks and merges."""

    def test_merges_keep_the_bounds_of_keyspaces(self):
        at = self.serving('data', '--api-version', 'v2').address
        for number in range(3):
            self.assert_ok(run('keyspace', 'create', f'shop{number}', at=at))
        wait_until('the bounds', lambda: wire.boundaries(at) == keyspace_bounds(4))
        wire.split_at(at, ['r\0\0\1m', 'x\0\0\3m'], encode=wire.memcomparable)
        wait_until('the splits', lambda: len(wire.boundaries(at)) == len(keyspace_bounds(4)) + 2)
        self.assert_ok(run('config', 'set', 'merge-after', '1s', at=at))
        wait_until('the merges', lambda: wire.boundaries(at) == keyspace_bounds(4))
        self.assert_ok(run('config', 'set', 'split-keyspaces', 'off', at=at))
        wait_until('one region', lambda: wire.boundaries(at) == [b''])

    def test_raw_keys_split_by_size_after_a_transaction(self):
        at = self.serving('data', '--region-bytes', '100000').address
        self.assert_ok(run('txn', stdin='put meta/a 1\n', at=at))
        rows = ''.join(f'sessions/{i:05}\t{i:0500}\n' for i in range(3000))
        self.assert_ok(run('batch-put', '-', at=at, stdin=rows))
        wait_until('the splits', lambda: len(wire.boundaries(at)) > 4)
        self.assert_ok(run('scan', '--limit', '5000', at=at), rows)

    def test_a_region_with_one_large_key_is_reported_with_the_remedy(self):
        node = self.serving()
        self.assert_ok(run('config', 'set', 'region-bytes', '100000', at=node.address))
        for _ in range(8):
            self.assert_ok(run('txn', stdin=f'put row {os.urandom(50000).hex()}\n', at=node.address))

        def warnings():
            return [one for one in node.status()['health']['warnings'] if one['kind'] == 'region_cannot_split']
        self.assertIn('region-bytes', wait_until('the warning', warnings)[0]['do'])
        for command in ['status'], ['status', '--json'], ['doctor']:
            wait_until(command, lambda: 'should split' in run(*command, at=node.address).stdout)
        self.assert_ok(run('config', 'set', 'region-bytes', '100MiB', at=node.address))
        wait_until('the warning to end', lambda: not warnings())
