"""Regions as people see them who have many."""
import json
import subprocess

import harness
import wire
from features import without
from harness import ClusterTest, endpoints, run, wait_until

MANY = 25


class Regions(ClusterTest):
    def setUp(self):
        super().setUp()
        self.at = self.serving().address

    def split(self, region, key):
        return run('region', 'split', str(region), '--at', key, at=self.at)

    @without('keyspaces')  # It compares region boundaries with plain keys.
    def test_the_status_of_many_is_short(self):
        self.assertIn('keys ', run('status', at=self.at).stdout)
        for i in range(MANY):
            self.assert_ok(self.split(2, f'k{i:02}'))

        status = wait_until('health', lambda: (shown := run('status', at=self.at)).returncode == 0 and shown.stdout)
        self.assertLess(len(status.splitlines()), MANY)
        self.assertIn(f'{MANY + 2} regions', status)
        self.assertGreater(len(run('status', '--all', at=self.at).stdout.splitlines()), MANY)

        replicas = json.loads(run('status', '--json', at=self.at).stdout)['nodes'][0]['status']['replicas']
        wanted = next(replica['region'] for replica in replicas if replica['start_key'] == 'k07')
        for choice in (['--key', 'k07x'], ['--region', str(wanted)]):
            shown = self.assert_ok(run('status', *choice, at=self.at)).stdout
            self.assertEqual([line.split()[0] for line in shown.splitlines() if ' keys ' in line], [str(wanted)])
        self.assert_error(run('status', '--region', '4711', at=self.at), 1, 'region 4711 does not exist')

    def test_where_a_region_cannot_be_cut_is_said(self):
        self.assert_ok(self.split(2, 'm'))
        self.assert_error(self.split(2, 'm'), 1, 'already starts at the split key')
        self.assert_error(self.split(2, 'c'), 1, 'not in the region')
        self.assert_error(self.split(2, ''), 2, 'is empty')
        self.assert_error(self.split(1, 'm'), 1, 'is a system region')

    @without('tiny-regions')
    def test_a_region_that_grows_is_cut_by_itself(self):
        # RocksDB's estimate of a range in a memtable is random and can be off severalfold, so the data is 15 regions.
        small = self.serving('small', '--region-bytes', '100000')
        rows = ''.join(f'row{i:05}\t{i:0500}\n' for i in range(3000))
        self.assert_ok(run('batch-put', '-', at=small.address, stdin=rows))
        wait_until('the region to be cut', lambda: len(small.status()['replicas']) > 4)
        self.assert_ok(run('scan', '--limit', '5000', at=small.address), rows)

    def test_a_node_with_thousands_lists_only_what_is_asked_for(self):
        wire.split_at(self.at, [f'k{i:04}' for i in range(1200)])
        wait_until('all to be led', lambda: run('status', at=self.at).returncode == 0)
        self.assertIn('1202 regions', run('status', at=self.at).stdout)
        self.assertEqual(run('status', '--key', 'k1100', at=self.at).stdout.count(' keys '), 1)
        self.assertEqual(run('status', '--all', at=self.at).stdout.count(' keys '), 1201)

    def test_small_regions_merge_and_keep_their_keys(self):
        nodes = [node.start() for node in self.cluster('--merge-after-seconds', '1')]
        for node in nodes:
            node.await_listening()
        at = endpoints(nodes)
        rows = ''.join(f'row{i:02}\t{i}\n' for i in range(40))
        self.assert_ok(run('batch-put', '-', at=at, stdin=rows))
        wire.split_at(nodes[0].address, [f'row{i:02}' for i in range(5, 40, 5)])

        def is_one():
            self.assert_ok(run('scan', at=at), rows)
            return all(len(node.status()['replicas']) == 2 for node in nodes)
        wait_until('one region', is_one)
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start().await_listening()
        wait_until('one region after a crash', is_one)

    @without('keyspaces')  # `rutile bench` writes keys of API V1.
    def test_a_hot_key_is_named(self):
        self.assertIn('no range was busy', self.assert_ok(run('status', '--hot', at=self.at)).stdout)
        load = subprocess.Popen([harness.binary, 'bench', '--endpoint', self.at, '--workload', 'mixed', '--keys', '1',
                                 '--rate', '500', '--duration', '600'], stdout=subprocess.DEVNULL)
        self.addCleanup(load.wait)
        self.addCleanup(load.kill)
        wait_until('a hot key', lambda: 'hot key' in run('status', '--hot', at=self.at).stdout)
        key = '0' * 16
        self.assertIn(f'hot key "{key}"', run('status', '--hot', at=self.at).stdout)
