"""Writes, a change feed, a backup, a restore and a copy at once, on nodes with several apply threads.

It is also meant for binaries that were built with a sanitizer. A report from any process fails it.
"""
import json
import pathlib

import test_copy_follow
from features import without
from followers import Background, Bank, commit, commit_enough_for_an_sst, split_accounts
from harness import await_ingestion, endpoints, run
from sanitizers import fail_on_reports

# Sanitizers slow a node down several times, which must not cause elections.
FLAGS = ('--processors', '16', '--election-timeout-ms', '3000')
REPORT = r'Sanitizer|runtime error:'


@without('tiny-regions')  # It sizes the thread pools and splits the regions itself.
class Combined(test_copy_follow.FollowTest):
    keys = 'txn'
    needs_disk = True

    def setUp(self):
        super().setUp()
        fail_on_reports(self)

    def assert_ok(self, result, output=None):
        self.assertNotRegex(result.stderr, REPORT)
        return super().assert_ok(result, output)

    def scan(self, at):
        return dict(line.split('\t') for line in self.assert_ok(run('txn', at=at, stdin='scan\n')).stdout.splitlines())

    def test_the_feed_the_backup_and_the_copy_agree_with_the_source(self):
        nodes = self.serving_cluster(*FLAGS)
        copied, restored = (self.serving(name, *FLAGS) for name in ('copied', 'restored'))
        self.source, self.destination = endpoints(nodes), copied.address
        await_ingestion([*nodes, copied, restored])
        threads = pathlib.Path(f'/proc/{nodes[0].process.pid}/task').glob('*/comm')
        self.assertGreater(sum('apply' in name.read_text() for name in threads), 1)

        start = commit_enough_for_an_sst(self.source, 'bulk')
        initial = self.scan(self.source)
        feed = Background(self, 'watch', '--endpoint', self.source, '--txn', 'account/', '--json', f'--since={start}')
        copy = self.follow()
        bank = Bank(self, self.source)
        split_accounts(self.source)
        bank.await_transfers(50)
        self.assert_ok(run('backup', 'create', self.path('backups'), at=self.source))
        self.assert_ok(run('backup', 'restore', self.path('backups'), at=restored.address))
        bank.await_transfers(50)
        bank.stop()
        feed.await_line(str(commit(self.source, 'put account/end 0:end')))
        self.assert_ok(feed.stop())
        self.cut_over(copy)

        changes = [(int(batch['timestamp']), change['key'], change['value'])
                   for batch in map(json.loads, feed.lines()) for change in batch['changes']]
        acknowledged = {(timestamp, *pair) for timestamp, writes in bank.acknowledged for pair in writes.items()}
        self.assertEqual(acknowledged - set(changes), set())
        self.assertEqual(self.scan(self.source), initial | {key: value for _, key, value in changes})
        backup, = json.loads(self.assert_ok(run('backup', 'list', self.path('backups'), '--json')).stdout)['backups']
        self.assertEqual(self.scan(restored.address),
                         initial | {key: value for at, key, value in changes if at <= int(backup['id'])})
        self.assertEqual(bank.crashes, [])
        for node in (*nodes, copied, restored):
            self.assertEqual(node.stop(), 0, node.output()[-2000:])
            self.assertNotRegex(node.output(), REPORT)
