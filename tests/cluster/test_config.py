"""`rutile config`, and nodes that size themselves."""
import json
import os
import pathlib
import re

from features import without
from harness import ClusterTest, endpoints, free_port, page, run, wait_until

MANUAL = pathlib.Path(__file__).resolve().parents[2] / 'docs/reference/settings.md'


class Config(ClusterTest):
    def shown(self, at, name):
        nodes = json.loads(self.assert_ok(run('config', 'show', name, '--json', at=at)).stdout)
        return {node: settings[name] for node, settings in nodes.items()}

    def test_there_are_at_most_forty_six_settings_and_the_manual_has_each(self):
        settings = dict(re.findall(r'^(\S+) +(live|next start|per node)', run('config', 'explain').stdout, re.M))
        self.assertTrue(20 < len(settings) <= 46, settings)
        described = dict(re.findall(r'^\| `(.*?)`.* \| (live|next start|per node) \|', MANUAL.read_text(), re.M))
        self.assertEqual(described, settings)
        self.assertIn('at once', self.assert_ok(run('config', 'explain', 'gc_life_ms')).stdout)
        self.assertRegex(self.assert_ok(run('config', 'explain', 'slow-log-write-ms')).stdout, '^late-log-ms: ')
        self.assert_error(run('config', 'explain', 'gc'), 2, 'gc-life-ms')

    def test_a_file_is_checked_without_a_node(self):
        self.assert_ok(run('config', 'check', '--config', self.file('good.toml', 'log-level = "warn"\n')))
        self.assert_error(run('config', 'check', '--config', self.file('bad.toml', 'log-levle = "warn"\n')), 2,
                          'log-levle')

    def test_a_change_holds_at_once_on_all_nodes_and_after_restarts(self):
        nodes = self.serving_cluster()
        at = endpoints(nodes)
        self.assert_ok(run('put', 'k', 'x' * 100, at=at))
        nodes[2].stop()
        self.assert_ok(run('config', 'set', 'max-value-bytes', '10', at=at))
        self.assert_error(run('put', 'k', 'x' * 100, at=at), 2, '10')
        self.assert_ok(run('config', 'set', 'late-log-ms', '700', at=at))
        self.assertEqual(self.shown(at, 'late-log-ms')['n1'], {'value': '500', 'origin': 'default', 'next_value': '700'})

        nodes[0].kill()
        nodes[0].flags += ('--max-value-bytes', '20')
        for node in (nodes[0], nodes[2]):
            node.start().await_listening()
        wanted = {'value': '10', 'origin': 'cluster'}
        wait_until('all to know', lambda: self.shown(at, 'max-value-bytes')
                   == {'n1': {'value': '20', 'origin': 'flag'}, 'n2': wanted, 'n3': wanted})
        self.assertEqual(self.shown(at, 'late-log-ms')['n1'], {'value': '700', 'origin': 'cluster'})
        self.assertEqual(self.assert_ok(run('config', 'set', 'max-value-bytes', '15', at=at)).stderr,
                         'warning: node n1 keeps the value of its own flag; remove max-value-bytes there\n')
        self.assert_ok(run('config', 'unset', 'max-value-bytes', at=at))
        self.assertEqual(self.shown(at, 'max-value-bytes')['n2']['origin'], 'default')

    @without('tiny-regions')
    def test_regions_follow_a_new_size_without_a_restart(self):
        node = self.serving()
        # RocksDB's estimate of a range in a memtable is random and can be off severalfold, so the data is 60 regions.
        self.assert_ok(run('config', 'set', 'region-bytes', '100000', at=node.address))
        self.assert_ok(run('batch-put', '-', at=node.address,
                           stdin=''.join(f'row{i:05}\t{i:0500}\n' for i in range(12000))))
        wait_until('the region to be cut', lambda: len(node.status()['replicas']) > 3)

    def test_garbage_is_collected_at_a_new_interval_without_a_restart(self):
        port = free_port()
        at = self.serving('data', '--status-listen', f'127.0.0.1:{port}').address

        def rounds():
            return sum(map(int, re.findall(rb'^rutile_gc_rounds_total\S* (\d+)$', page(port, '/metrics'), re.M)))
        for interval in ('100', '101', '102'):
            before = rounds()
            self.assert_ok(run('config', 'set', 'gc-interval-ms', interval, at=at))
            wait_until('more rounds', lambda: rounds() > before + 1)

    def test_what_a_node_could_not_run_with_is_refused(self):
        at = self.serving().address
        for name, value, word in (('gc-life-ms', '5', '1000'), ('log-level', 'loud', 'debug'),
                                  ('max-key-bytes', 'many', 'many'), ('data', '/tmp', 'for each node'),
                                  ('log-memory-bytes', '1', 'four times'), ('colour', 'red', 'no setting')):
            with self.subTest(name=name):
                self.assert_error(run('config', 'set', name, value, at=at), 2, word)
        self.assertNotIn('(cluster', self.assert_ok(run('config', 'show', at=at)).stdout)
        self.assertIn(' 10  (cluster)', self.assert_ok(run('config', 'set', 'max-value-bytes', '010', at=at)).stdout)

    @without('tiny-regions')  # That feature sets --processors.
    def test_a_larger_machine_gets_more_threads(self):
        threads = []
        for processors in ('1', '32'):
            node = self.serving(processors, '--processors', processors)
            self.assert_ok(run('region', 'split', '2', '--at', 'm', at=node.address))
            self.assert_ok(run('batch-put', '-', at=node.address, stdin='a\t1\nz\t2\n'))
            self.assert_ok(run('scan', at=node.address), 'a\t1\nz\t2\n')
            threads.append(len(os.listdir(f'/proc/{node.process.pid}/task')))
            self.assertEqual(node.stop(), 0)
        self.assertGreater(threads[1], threads[0] + 8)
