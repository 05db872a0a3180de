"""Stages a slow disk, a hot key and a flapping node, and checks that the console names each cause.

Each incident has a cluster of its own, so a cause must not be named where it was not staged. They run at the same time,
because the console needs half a minute of history for each.
"""
import concurrent.futures
import pathlib
import subprocess
import sys
import threading

import harness
from console import Console
from features import NAMES, without
from harness import ClusterTest, endpoints, run, wait_until

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'chaos'))
import log_writer  # noqa: E402

KEYS = 1000
# `rutile bench` pads the numbers of its keys with zeros.
HOT_KEY = '0' * 12
SYNC_DELAY_SECONDS = 0.15


@without(*NAMES)
class Incidents(ClusterTest):
    def setUp(self):
        super().setUp()
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.has_ended = threading.Event()

    def load(self, nodes, *flags):
        bench = self.enterContext(subprocess.Popen(
            harness.command('bench', '--endpoint', endpoints(nodes), '--duration', '3600', '--key-bytes', '12', *flags),
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(bench.kill)

    def busy_cluster(self, prefix):
        nodes = self.serving_cluster('--slow-request-ms', '100', names=[f'{prefix}{i}' for i in (1, 2, 3)])
        self.assert_ok(run('put', 'k', 'v', '--timeout-ms', '60000', at=endpoints(nodes)))
        for key in range(KEYS // 4, KEYS, KEYS // 4):
            self.assert_ok(run('region', 'split', '2', '--at', f'{key:012}', at=endpoints(nodes)))
        self.load(nodes, '--workload', 'mixed', '--keys', str(KEYS), '--rate', '60')
        return nodes

    def slow_disk(self, node):
        return self.threads.submit(log_writer.delay_syncs, node.process.pid, SYNC_DELAY_SECONDS)

    def flap(self, node):
        def restart_repeatedly():
            while not self.has_ended.wait(4):
                node.kill()
                self.has_ended.wait(3)
                node.start().await_listening()
        flapping = self.threads.submit(restart_repeatedly)
        self.addCleanup(flapping.result)
        self.addCleanup(self.has_ended.set)

    def check(self, window, nodes, cause, culprit):
        window.connect(nodes[0].address)
        window.show('overview?range=5m')
        window.await_text('.health .notice', f'{cause}:', culprit)
        # A busy test machine can cause slow syncs and missed heartbeats by itself, but neither of these.
        for other, sign in (('Hot key', 'Hot key'), ('Flapping node', 'restarted')):
            if other != cause:
                self.assertNotIn(sign, ' '.join(window.texts('.health b')))
        for view in ('overview', 'charts', 'heatmap', 'events'):
            window.show(f'{view}?range=5m')
            self.assertEqual(window.overflowing(), [])
            window.save_picture(f'{cause.lower().replace(" ", "-")}-{view}')
        self.assertEqual(window.errors(), [])

    def test_the_console_names_each_cause(self):
        window = self.enterContext(Console())
        slow, hot, flapping = (self.busy_cluster(prefix) for prefix in 'abc')
        slowing = self.slow_disk(slow[1])
        self.load(hot, '--workload', 'put', '--keys', '1', '--rate', '100')
        self.flap(flapping[2])

        self.check(window, hot, 'Hot key', HOT_KEY)
        window.show('heatmap')
        wait_until('the hot key to be listed first', lambda: window.texts('tbody .key')[:1] == [HOT_KEY])

        self.check(window, flapping, 'Flapping node', flapping[2].name)
        window.show(f'events?kind=node&node={flapping[2].name}')
        wait_until('the restarts to be listed', lambda: len(window.texts('tbody tr')) >= 3)

        if slowing.done() and isinstance(slowing.exception(), log_writer.Skip):
            self.skipTest(str(slowing.exception()))
        self.check(window, slow, 'Slow disk', slow[1].name)
        window.await_text('tbody tr', slow[1].name, 'Log syncs are persistently slow')
        window.show('nodes')
        window.await_text('tbody tr', slow[1].name, 'slow disk')
