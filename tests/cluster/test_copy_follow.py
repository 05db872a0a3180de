"""`rutile copy --follow` between two clusters."""
import json
import signal

import harness
import test_copy_command
import wire
from followers import Background, Bank, commit, destroy_range, split_accounts, total
from harness import await_ingestion, run, wait_until
from test_br_routes import DAY, now, post
from test_copy_command import rows


def importable_rows():
    """Returns rows, after enough other pairs for a restore to ingest an SST. That takes 512 KiB in one region."""
    return {**{b'bulk%03d' % i: b'v' * 4000 for i in range(150)}, **rows(300)}


class FollowTest(test_copy_command.CopyTest):
    def start_pair(self, *flags):
        self.nodes = [self.node('source', *flags).start(), self.node('destination').start()]
        self.source, self.destination = (node.await_listening().address for node in self.nodes)
        await_ingestion(self.nodes)

    def follow(self, *flags):
        """Starts a copy, and waits until it follows."""
        copy = Background(self, *self.arguments('--follow', '--json', *flags))
        copy.await_line('following')
        return copy

    def cut_over(self, copy):
        report = json.loads(self.assert_ok(copy.stop()).stdout.splitlines()[-1])
        self.assertEqual((report['phase'], report['caught_up']), ('stopped', True))
        self.assertEqual(self.read(self.destination), self.read(self.source))
        return report

    def status(self):
        return json.loads(self.assert_ok(run('copy', '--status', self.path(self.keys + '.state'), '--json')).stdout)

    def await_equal(self):
        wanted = self.read(self.source)
        wait_until('the destination to catch up', lambda: self.read(self.destination) == wanted)

    def restart(self, node):
        node.kill()
        node.start().await_listening()


class Transactional(FollowTest):
    keys = 'txn'

    def test_the_destination_has_whole_transactions_through_kills_of_everything(self):
        self.start_pair()
        for at in (self.source, self.destination):
            split_accounts(at)
        bank = Bank(self, self.source)

        def check_sums():
            bank.await_transfers()
            wanted = bank.acknowledged[-1][0]

            def has_caught_up():
                accounts = {key: value.decode() for key, value in self.read(self.destination).items()}
                self.assertEqual(total(accounts), Bank.TOTAL)
                return int(self.status()['timestamp']) >= wanted
            wait_until('the checkpoint', has_caught_up)

        copy = self.follow()
        check_sums()
        copy.stop(signal.SIGKILL)
        bank.await_transfers()
        copy = self.follow()
        self.assertIn('resuming the copy', copy.errors())
        for node in self.nodes:
            self.restart(node)
            check_sums()
        bank.stop()
        last = commit(self.source, 'delete account/00')
        report = self.cut_over(copy)
        self.assertTrue(report['consistent'])
        self.assertGreaterEqual(int(report['timestamp']), last)
        self.assert_error(self.copy(), 1, 'belongs to a copy with --follow', 'nothing was written')

    def test_range_deletions_and_imports_reach_the_destination(self):
        self.start_pair()
        pairs = importable_rows()
        self.write(self.source, pairs)
        self.assert_ok(run('backup', 'create', self.path('backups'), at=self.source))
        copy = self.follow()
        destroy_range(self.nodes[0], 'row001', 'row002')
        self.assertEqual(len(self.read(self.source)), len(pairs) - 100)
        self.await_equal()
        copy.stop(signal.SIGHUP)
        self.assert_ok(run('backup', 'restore', self.path('backups'), '--overwrite', at=self.source))
        self.cut_over(self.follow())
        self.assertEqual(self.read(self.destination), pairs)

    def test_the_lag_grows_while_the_destination_is_down_and_a_stop_then_fails(self):
        self.start_pair()
        copy = self.follow('--timeout', '8s')
        self.nodes[1].kill()
        written = commit(self.source, 'put k v')
        wait_until('the lag', lambda: json.loads(copy.lines()[-1])['lag_ms'] > 3000)
        self.assertLess(int(self.status()['timestamp']), written)
        self.assert_error(copy.stop(), 1, 'stopped before catching up')
        self.assertRegex(run('copy', '--status', self.path('txn.state')).stdout, r'^stopped: lag \d+\.\d s')
        self.nodes[1].start().await_listening()
        self.cut_over(self.follow('--overwrite'))

    def test_after_a_cutover_it_does_not_overwrite_the_application(self):
        self.start_pair()
        self.write(self.source, {b'k': b'old'})
        self.cut_over(self.follow())
        self.write(self.destination, {b'k': b'application', b'new': b'application'})
        self.write(self.source, {b'k': b'stale'})
        self.assert_error(self.copy('--follow'), 1, 'the copy was stopped', 'nothing was written')
        self.assertEqual(self.read(self.destination), {b'k': b'application', b'new': b'application'})
        self.cut_over(self.follow('--overwrite'))

    def test_gc_waits_for_it_until_its_safe_point_expires(self):
        def collect():
            return json.loads(self.assert_ok(run('gc', '--life-ms', '1000', '--json', at=self.source)).stdout)

        self.start_pair()
        self.write(self.destination, {b'other': b'v'})
        self.assert_error(self.copy('--follow'), 1, "'other'", 'nothing was written')
        self.follow('--overwrite', '--allow-empty').stop(signal.SIGKILL)
        wait_until('GC to reach the safe point', lambda: 'follow-copy-' in collect()['held_by'])
        self.follow('--safe-point-ttl', '2s').stop(signal.SIGKILL)
        written = commit(self.source, 'put k v')
        wait_until('the safe point to expire', lambda: int(collect()['safe_point']) > written)
        self.assert_error(self.copy('--follow'), 1, 'no longer has the changes', '--overwrite')
        self.cut_over(self.follow('--overwrite'))


class Raw(FollowTest):
    def change_source(self):
        self.write(self.source, {b'row00001': b'new', b'row00002': None, b'empty': b''})
        wire.split_at(self.source, ['row001'])
        self.assert_ok(run('put', 'ttl', 'v', '--ttl', '5000', at=self.source))
        self.assert_ok(run('delete-range', 'row00050', 'row00150', at=self.source))

    def check_ttl(self):
        scanned = self.assert_ok(run('scan', '--ttl', '--json', '--prefix', 'ttl', at=self.destination))
        self.assertIn(json.loads(scanned.stdout)['ttl'], range(4000, 5002))

    def test_with_history_it_resumes_from_its_checkpoint(self):
        self.start_pair('--raw-history', 'true')
        pairs = importable_rows()
        self.write(self.source, pairs)
        self.assert_ok(run('backup', 'create', self.path('backups'), at=self.source))
        self.follow().stop(signal.SIGKILL)
        self.change_source()
        copy = self.follow()
        self.await_equal()
        self.check_ttl()
        self.assertNotIn('copied the range', copy.errors())
        self.assertNotIn('comparing the range', copy.errors())
        self.assert_ok(run('backup', 'restore', self.path('backups'), '--overwrite', at=self.source))
        self.assertTrue(self.cut_over(copy)['consistent'])
        self.assertLessEqual(pairs.items(), self.read(self.destination).items())
        if 'tiny-regions' not in harness.enabled.names:  # Regions that small get ordinary writes instead of SSTs.
            self.assertIn('comparing the range', copy.errors())

    def test_without_history_it_compares_again_after_a_gap(self):
        self.start_pair()
        self.write(self.source, rows(300))
        # TTLs do not follow a TSO that is ahead.
        reset = {'tso': str(now(self.nodes[:1]) + DAY // 2)}
        self.assertEqual(post(self.nodes[0], 'admin/reset-ts', reset)[0], 200)
        copy = self.follow()
        self.assertIn('raw-history', copy.errors())
        self.change_source()
        self.await_equal()
        self.check_ttl()
        copy.process.send_signal(signal.SIGSTOP)
        self.restart(self.nodes[0])
        self.write(self.source, {b'missed': b'v', b'row00003': None})
        copy.process.send_signal(signal.SIGCONT)
        self.await_equal()
        self.write(self.source, {b'last': b'v'})
        self.await_equal()  # Without timestamps, a stop cannot know whether a change is still on its way.
        self.assertIsNone(self.cut_over(copy)['timestamp'])
        self.write(self.destination, {b'after the switch': b'v'})
        self.assert_error(self.copy('--follow'), 1, 'the copy was stopped', 'nothing was written')
        self.assertIn(b'after the switch', self.read(self.destination))
