"""`rutile watch`, for transactional keys and for raw keys with and without history."""
import json
import os
import signal
import subprocess
import time
from unittest import mock

import harness
import wire
from change_feed import Client
from features import keyspace_flags, without
from followers import (ACCOUNTS, Background, Bank, commit, commit_enough_for_an_sst, destroy_range, region_of,
                       split_accounts, total)
from harness import ClusterTest, await_ingestion, endpoints, run, wait_until


def changes_of(lines):
    """Returns the text lines that are not timestamps."""
    return [line for line in lines if line.split('\t')[0] not in ('commit', 'resolved', 'live')]


def last_timestamp(result):
    return result.stdout.split()[-1]


class WatchTest(ClusterTest):
    def start(self, *flags):
        self.server = self.serving('data', *flags)
        self.at = self.server.address
        await_ingestion([self.server])

    def watch(self, *flags):
        """Starts a watch, and waits until it has printed something."""
        watch = Background(self, 'watch', '--endpoint', self.at, *flags)
        watch.await_line()
        return watch

    def watched(self, *flags):
        return self.assert_ok(run('watch', *flags, at=self.at)).stdout.splitlines()

    def do(self, *arguments):
        return self.assert_ok(run(*arguments, at=self.at))


class Transactions(WatchTest):
    @without('tiny-regions')  # The transfers would make such regions too large to merge.
    def test_sums_hold_through_splits_merges_leader_transfers_and_kills(self):
        nodes = self.serving_cluster()
        self.at = endpoints(nodes)
        await_ingestion(nodes)
        bank = Bank(self, self.at)
        flags = ('--txn', 'account/', '--old', '--json')
        first = self.watch(*flags, '--since', str(bank.opened_at))
        split_accounts(self.at)
        bank.await_transfers()
        for key in (ACCOUNTS[0], ACCOUNTS[-1]):
            def has_transferred():
                region = region_of(self.at, key)
                peer = next(one['peer'] for one in region['members'] if one['node'] != region['leader'])
                return run('region', 'transfer-leader', str(region['region']), str(peer), at=self.at).returncode == 0
            wait_until('a leader transfer', has_transferred)
            bank.await_transfers()
        first.stop(signal.SIGKILL)
        second = self.watch(*flags, '--since', json.loads(first.lines()[-1])['timestamp'])
        Client(*(node.address for node in nodes)).merge(ACCOUNTS[0].encode(), ACCOUNTS[-1].encode())
        bank.await_transfers()
        split_accounts(self.at)
        bank.await_transfers()
        leader = wait_until('a leader', lambda: region_of(self.at, ACCOUNTS[0])['leader'])
        next(node for node in nodes if node.name == leader).kill()
        bank.await_transfers()
        bank.stop()
        second.await_line(str(commit(self.at, 'put account/end 0:end')))
        self.assert_ok(second.stop())

        accounts, seen, previous = dict(bank.opening), {}, 0
        for batch in map(json.loads, first.lines() + second.lines()):
            timestamp = int(batch['timestamp'])
            self.assertGreaterEqual(timestamp, previous + bool(batch['changes']))
            previous = timestamp
            for change in batch['changes']:
                self.assertEqual(change.get('old_value'), accounts.get(change['key']))
                self.assertNotIn((change['key'], change['value']), seen)
                accounts[change['key']] = change['value']
                seen[change['key'], change['value']] = timestamp
            self.assertEqual(total(accounts), Bank.TOTAL)
        for timestamp, writes in bank.acknowledged:
            self.assertEqual({seen.get(pair) for pair in writes.items()}, {timestamp})
        stored = self.assert_ok(run('txn', at=self.at, stdin='scan\n')).stdout
        self.assertEqual(accounts, dict(line.split('\t') for line in stored.splitlines()))

    def test_it_resumes_from_every_printed_timestamp(self):
        self.start()
        watch = self.watch('--txn', 'k')
        first = commit(self.at, 'put k2 b', 'put k1 a', 'put other x')
        second = commit(self.at, 'delete k1', 'put k2 c')
        watch.await_line(str(second))
        stopped = self.assert_ok(watch.stop())
        self.assertEqual([line for line in watch.lines() if not line.startswith('resolved')],
                         ['put\tk1\ta', 'put\tk2\tb', f'commit\t{first}',
                          'delete\tk1', 'put\tk2\tc', f'commit\t{second}'])
        third = commit(self.at, 'put k3 d')
        lines = [*watch.lines(), 'put\tk3\td']
        for i, line in enumerate(lines):
            if not changes_of([line]):
                resumed = self.watched('--txn', 'k', '--since', line.split()[1], '--until', 'now')
                self.assertEqual(changes_of(resumed), changes_of(lines[i:]))
        self.assertEqual(self.watched('--txn', 'k', '--since', last_timestamp(stopped), '--limit', '1')[-1],
                         f'commit\t{third}')
        self.assertEqual(self.watched('--txn', 'k', '--since', str(first), '--until', str(third - 1))[-1],
                         f'resolved\t{third - 1}')

    def test_the_initial_state_and_old_values(self):
        self.start()
        first = commit(self.at, 'put k1 a', 'put k2 ' + 'b' * 300, 'put other x')
        second = commit(self.at, 'put k1 c', 'delete k2', 'put k3 d')
        lines = self.watched('--txn', 'k', '--initial', '--old', '--since', str(first), '--until', str(second))
        self.assertEqual(lines,
                         ['initial\tk1\ta', 'initial\tk2\t' + 'b' * 300, f'resolved\t{first}', 'put\tk1\tc\told=a',
                          'delete\tk2\told=' + 'b' * 300, 'put\tk3\td', f'commit\t{second}'])
        *state, end = map(json.loads, self.watched('--txn', '--all', '--initial', '--until', 'now', '--json'))
        self.assertEqual({(batch['initial'], batch['timestamp']) for batch in state}, {(True, None)})
        self.assertEqual({change['key']: change['value'] for batch in state for change in batch['changes']},
                         {'k1': 'c', 'k3': 'd', 'other': 'x'})
        self.assertGreaterEqual(int(end['timestamp']), second)

    def test_an_idle_watch_prints_progress_and_ends_with_its_reader(self):
        self.start()
        watch = self.watch('--txn', 'k', '--resolved', '100ms', '--until', '2999-01-01T00:00:00Z')
        wait_until('progress', lambda: len(set(watch.lines())) >= 3)
        self.assert_error(watch.stop(signal.SIGTERM), 1, 'interrupted before --until')
        self.assertEqual(changes_of(watch.lines()), [])
        with subprocess.Popen(harness.command('watch', '--endpoint', self.at, '--txn', 'k', '--resolved', '1h'),
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as piped:
            self.addCleanup(piped.kill)
            self.assertRegex(piped.stdout.readline(), r'^resolved\t\d+\n')
            piped.stdout.close()
            self.assertEqual((piped.wait(timeout=harness.PATIENCE_SECONDS), piped.stderr.read()), (0, ''))

    @without('tiny-regions')  # Regions that small get ordinary writes instead of SSTs.
    def test_range_deletions_and_imports_are_shown(self):
        self.start()
        commit(self.at, 'put k1 a', 'put k2 b')
        commit_enough_for_an_sst(self.at, 'm')
        self.do('backup', 'create', self.path('backups'))
        watch = self.watch('--txn', 'k')
        destroy_range(self.server, 'a', 'k2')
        self.assertRegex(watch.await_line('delete-range'), r'^delete-range\tk\tk2\tlast=\d+$')
        self.do('backup', 'restore', self.path('backups'), '--overwrite')
        _, start, end, _ = watch.await_line('gap').split('\t')
        self.assertTrue('k' <= start <= 'k1' < end <= 'l', (start, end))

    def test_a_gap_precedes_the_transactions_that_a_range_deletion_has_partly_destroyed(self):
        self.start()
        since = commit(self.at, 'put k0 a')
        partial = commit(self.at, 'put k1 b', 'put k2 b')
        self.watched('--txn', 'k', '--since', str(since), '--until', 'now')  # No lock is left after this.
        destroy_range(self.server, 'k1', 'k2')
        gap, put, deletion = changes_of(self.watched('--txn', 'k', '--since', str(since), '--until', 'now'))
        self.assertRegex(gap, r'^gap\tk1\tk2\tlast=\d+$')
        self.assertEqual((put, deletion), ('put\tk2\tb', gap.replace('gap', 'delete-range')))
        before = self.watched('--txn', 'k', '--since', str(since), '--until', str(partial))
        self.assertEqual(changes_of(before), [gap, put])
        state = self.watched('--txn', 'k', '--initial', '--since', str(partial), '--until', str(partial))
        self.assertEqual(changes_of(state), [gap, 'initial\tk0\ta', 'initial\tk2\tb'])

    def test_it_warns_during_an_outage(self):
        self.start()
        watch = self.watch('--txn', 'k')
        self.server.kill()
        wait_until('a warning', lambda: 'warning: the watch has not advanced' in watch.errors())
        self.server.start().await_listening()
        watch.await_line(str(commit(self.at, 'put k v')))
        self.assertIn('the watch has resumed', self.assert_ok(watch.stop()).stderr)

    @without('tiny-regions')  # Splits would cause more scans.
    def test_a_backlog_larger_than_the_buffer_is_scanned_once(self):
        self.start()
        client = Client(self.at)
        keys = [f'k{i * 7 % 30}' for i in range(30)]
        for key in keys:
            client.write({key.encode(): b'v' * 100_000})

        def catch_up():
            lines = self.watched('--txn', 'k', '--since', '1', '--until', 'now', '--buffer-bytes', '1MiB')
            self.assertEqual([line.split()[1] for line in changes_of(lines)], keys)

        def rows_sent():
            feeds = self.server.status()['feeds']
            return not feeds['consumers'] and feeds['rows']
        catch_up()
        self.assertEqual(wait_until('the statistics', rows_sent), len(keys))
        with mock.patch.dict(os.environ, TMPDIR='/nonexistent'):
            catch_up()

    def test_a_timestamp_of_an_earlier_cluster_is_refused(self):
        foreign = str(int(time.time() * 1000) << 18 | 1)
        self.start()
        commit(self.at, 'put k a')
        flags, long_ago = ('--txn', 'k', '--until', 'now', '--since'), '2020-01-01T00:00:00Z'
        self.assert_error(run('watch', *flags, foreign, at=self.at), 1, 'another cluster', '--initial')
        lines = self.watched(*flags, long_ago)
        self.assertEqual(changes_of(lines), ['put\tk\ta'])
        self.assertEqual(changes_of(self.watched(*flags, lines[0].split()[1])), ['put\tk\ta'])
        Client(self.at).call(self.at, '/meta_storagepb.MetaStorage/Put', 'meta_storagepb.PutResponse',
                             key=b'/rutile/history/foreign_data', value=b'1')
        self.assert_error(run('watch', *flags, long_ago, at=self.at), 1, 'another cluster')

    def test_errors_say_what_to_do(self):
        self.start()
        old = commit(self.at, 'put k a')
        for flags, words in {(): 'prefix, or --all,', ('',): 'is empty', ('k', '--all'): 'excludes',
                             ('k', '--since', '0'): '--initial', ('k', '--until', 'soon'): 'or `now`',
                             ('k', '--until', str(old)): 'earlier --since', ('zz', '--format', 'hex'): 'hexadecimal',
                             ('k', '--since', str(old), '--until', str(old - 1)): 'before --since',
                             ('k', '--since', '1798454000'): 'expected a timestamp',
                             ('k', '--since', '2999-01-01T00:00:00Z'): 'future'}.items():
            self.assert_error(run('watch', '--txn', *flags, at=self.at), 2, words)
        for flags in (('--since', str(old)), ('--until', 'now')):
            self.assert_error(run('watch', 'k', *flags, at=self.at), 1, 'config set raw-history true')
        gc = ('gc', '--life-ms', '1000', '--json')
        wait_until('GC', lambda: int(json.loads(self.do(*gc).stdout)['safe_point']) > old)
        self.assert_error(run('watch', '--txn', 'k', '--since', str(old), at=self.at), 1,
                          'GC has advanced', '--initial')

    @without('keyspaces')  # It chooses the API version itself.
    def test_it_sees_only_its_keyspace_and_kind_of_keys(self):
        self.start('--api-version', 'v2')
        self.do('keyspace', 'create', 'shop')
        self.assertIn('ApiVersionNotMatched', run('watch', '--txn', 'k', '--until', 'now', at=self.at).stderr)
        watch = self.watch('--txn', '--all', '--keyspace', 'shop', '--limit', '1')
        self.do('put', 'k', 'raw', '--keyspace', 'shop')
        with mock.patch.dict(os.environ, RUTILE_API_VERSION='v2'):  # This abandons a lock in the keyspace DEFAULT.
            client = Client(self.at)
            client.prewrite({b'locked': b'1'}, client.timestamp(), lock_ttl=1)
        for keyspace in ('DEFAULT', 'shop'):
            self.assert_ok(run('txn', '--keyspace', keyspace, at=self.at, stdin=f'put k {keyspace}\n'))
        self.assert_ok(watch.finish())
        self.assertEqual(changes_of(watch.lines()), ['put\tk\tshop'])

    @without('access')  # It turns access control on itself.
    def test_it_needs_only_the_right_to_read_its_prefix(self):
        secret = self.file('secret', os.urandom(32).hex())
        os.chmod(secret, 0o600)
        self.enterContext(mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=secret))
        self.start('--access-control', 'on', '--secret-file', secret)
        token = self.file('token', self.do('access', 'add-user', 'alice', '--token').stdout)
        os.chmod(token, 0o600)
        self.do('access', 'grant', 'readers', 'read', '--prefix', 'k', *keyspace_flags(harness.enabled.names))
        self.do('access', 'assign', 'alice', 'readers')
        commit(self.at, 'put k1 a')
        flags = ('--txn', '--initial', '--until', 'now', '--token-file', token)
        wait_until('the role', lambda: run('txn', '--token-file', token, at=self.at, stdin='get k1\n').returncode == 0)
        self.assertEqual(changes_of(self.watched('k', *flags)), ['initial\tk1\ta'])
        self.assert_error(run('watch', '--all', *flags, at=self.at), 1, 'access denied')

        # The user can resolve none of these locks, because their primary keys are outside the prefix.
        client = Client(self.at)
        client.prewrite({b'other': b'1', b'k2': b'1'}, client.timestamp(), lock_ttl=1)
        client.prewrite({b'z%04d' % i: b'1' for i in range(1100)}, client.timestamp(), lock_ttl=1)
        last = commit(self.at, 'put k3 b')
        lines = self.watched('--txn', 'k', '--since', str(last - 1), '--until', 'now', '--token-file', token)
        self.assertEqual(changes_of(lines), ['put\tk3\tb'])


class Raw(WatchTest):
    def test_without_history_it_is_live(self):
        self.start()
        self.do('put', 'k0', 'before')
        watch = self.watch('k', '--initial')
        watch.await_line('live')
        self.do('put', 'k1', r'Z\xc3\xbcrich\x0acommit\x091\x1b\xff', '--format', 'escaped')
        wire.split_at(self.at, ['k1'])
        self.do('put', 'other', 'x')
        self.do('cas', 'k0', 'swapped', '--expect', 'before')
        watch.await_line('swapped')
        self.do('delete', 'k1')
        self.do('delete-range', 'k2', 'z')
        watch.await_line('delete-range')
        self.assertEqual(self.assert_ok(watch.stop()).stdout.splitlines(),
                         ['initial\tk0\tbefore', 'live', 'put\tk1\tZürich\\x0acommit\\x091\\x1b\\xff',
                          'put\tk0\tswapped', 'delete\tk1', 'delete-range\tk2\tl'])

    def test_a_live_watch_reports_a_gap_after_a_restart(self):
        self.start()
        watch = self.watch('6b', '--format', 'hex', '--json')
        self.server.kill()
        self.server.start().await_listening()
        self.assertEqual(json.loads(watch.await_line('gap')),
                         {'timestamp': None, 'changes': [{'op': 'gap', 'start': '6b', 'end': '6c'}]})
        self.do('put', 'k', 'v', '--ttl', '5000')
        change, = json.loads(watch.await_line('put'))['changes']
        self.assertAlmostEqual(change.pop('expires_at'), time.time() + 5000, delta=harness.PATIENCE_SECONDS)
        self.assertEqual(change, {'op': 'put', 'key': '6b', 'value': '76'})

    def test_with_history_it_resumes(self):
        self.start('--raw-history', 'true')
        self.do('put', 'k1', 'a')
        watch = self.watch('k', '--initial', '--limit', '1')
        watch.await_line('resolved')
        self.do('put', 'k2', 'b')
        stopped = self.assert_ok(watch.finish())
        self.assertEqual(changes_of(watch.lines()), ['initial\tk1\ta', 'put\tk2\tb'])
        self.do('put', 'k1', 'c')
        wire.split_at(self.at, ['k2'])
        self.do('delete-range', 'k2', 'k3')
        self.server.kill()
        self.server.start().await_listening()
        self.do('put', 'k1', 'd')
        resumed = self.watched('k', '--old', '--since', last_timestamp(stopped), '--until', 'now')
        self.assertEqual(changes_of(resumed), ['put\tk1\tc\told=a', 'delete\tk2\told=b', 'put\tk1\td\told=c'])
