"""Rutile's commands against a cluster that behaves as TiKV does; see tikv_facade.py."""
import json
import os
import pathlib
import signal
import subprocess

import features
import protos
import test_copy_follow
import wire
from followers import Background, commit, destroy_range
from harness import PATIENCE_SECONDS, free_port, run, wait_until
from test_br_routes import DAY, now, post

# With these flags, the feed of a TiKV with API V1 is safe.
WITH_FEED = ('--assume-no-raw-writes', '--end', 'r')


@features.without(*features.NAMES)
class TikvTest(test_copy_follow.FollowTest):
    storage = 'V1'

    def setUp(self):
        super().setUp()
        self.start_pair(*(('--api-version', 'v2', '--raw-history', 'true') if self.storage == 'V2' else ()))
        self.behind, self.source = self.source, f'127.0.0.1:{free_port()}'
        self.tikv = self.enterContext(subprocess.Popen(
            [pathlib.Path(__file__).with_name('tikv_facade.py'), self.source, self.behind, self.storage],
            stdout=subprocess.PIPE))
        self.addCleanup(self.tikv.kill)
        self.assertEqual(self.tikv.stdout.readline(), b'ready\n')
        os.set_blocking(self.tikv.stdout.fileno(), False)

    def has_opened_feed(self):
        """Returns whether a feed has been registered since the last call."""
        return b'feed' in (self.tikv.stdout.read() or b'')

    def tearDown(self):
        self.assertIsNone(self.tikv.poll(), 'a command has crashed TiKV')

    def arguments(self, *flags, **named):
        return super().arguments('--jobs', '1', *flags, **named)  # The facade is slow.


class Commands(TikvTest):
    def test_no_ttl_is_asked_of_a_store_without_ttls(self):
        self.write(self.source, {b'a': b'1', b'b': b'2'})
        self.assert_ok(run('scan', '--ttl', at=self.source), run('scan', '--ttl', at=self.behind).stdout)
        self.assertEqual(self.copied()['pairs'], 2)

    def test_a_command_that_needs_rutile_says_so(self):
        backups = self.path('backups')
        for command in ('status', 'node list', 'node drain n1', 'doctor', 'config show', 'config set log-level warn',
                        'region list', 'region show 2', 'region split 2 --at a', 'rule list', 'limit list',
                        'access show', 'events', 'gc', f'backup create {backups}', f'backup archive {backups} --once'):
            with self.subTest(command):
                result = run(*command.split(), at=self.source)
                self.assert_error(result, 3 if command in ('status', 'node list') else 1, "is TiKV's PD")
                self.assertNotRegex(result.stderr, 'upgrade|cannot connect')
        result = run('watch', 'a', at=self.source)
        self.assert_error(result, 1, 'storage.api-version = 2')
        self.assertNotIn('raw-history', result.stderr)

    def test_short_raw_keys_may_follow_transactional_values_and_their_likes(self):
        self.write(self.source, {b'a': b'v' * 300}, keys='txn')
        raw = {b'b': b'1', wire.memcomparable('user') + bytes(7) + b'\1': b'2', b'z': b'3'}
        self.write(self.source, raw)
        self.copied()
        self.assertEqual(self.read(self.destination), raw)


class Transactions(TikvTest):
    keys = 'txn'

    def test_a_raw_key_may_be_a_boundary_among_transactional_keys(self):
        wire.split_and_await_routes(self.behind, ['k1'])
        pairs = {b'k0': b'0', b'k1': b'1', b'k2': b'2'}
        self.write(self.behind, pairs)
        self.assertEqual(self.read(self.source), pairs)
        self.copied()
        self.assertEqual(self.read(self.destination), pairs)
        self.assert_ok(run('txn', at=self.behind, stdin='rscan a z\n'), 'k2\t2\nk1\t1\nk0\t0\n')

    def test_following_does_not_call_the_sides_equal_after_an_omitted_deletion(self):
        self.write(self.source, {b'a': b'1', b'b': b'2'})
        copy = self.follow(*WITH_FEED)
        self.assertIn('the source is TiKV', copy.errors())
        self.write(self.source, {b'c': b'3'})
        wait_until('the change', lambda: b'c' in self.read(self.destination))
        destroy_range(self.nodes[0], 'b', 'c')
        self.assert_error(copy.stop(), 1, "differs from the source, starting with the key 'b'")

    def test_a_watch_opens_no_feed_that_is_unsafe(self):
        self.assert_error(run('watch', '--txn', 'shop:', '--until', 'now', at=self.source), 1,
                          'under 8 bytes', '--assume-no-raw-writes')
        for keys in ('room', '--all'):
            self.assert_error(run('watch', '--txn', keys, '--until', 'now', '--assume-no-raw-writes', at=self.source),
                              1, "begin with 'r'")
        self.assertFalse(self.has_opened_feed())
        watch = Background(self, 'watch', '--txn', 'shop:', '--assume-no-raw-writes', '--endpoints', self.source)
        watch.await_line('resolved')
        commit(self.source, 'put room 1')  # It ends the region's feeds.
        commit(self.source, 'put shop:1 x')
        watch.await_line('shop:1')

    def test_following_keeps_keys_that_begin_with_r(self):
        self.write(self.source, {b'a': b'1', b'room:1': b'x'})
        copy = self.follow()
        self.write(self.source, {b'room:2': b'\1\0\0\0'})
        self.write(self.source, {b'z': b'1'})
        wait_until('the later commit', lambda: b'z' in self.read(self.destination))
        self.assertEqual(self.read(self.destination), self.read(self.behind))
        self.assertIn('following in passes', copy.errors())
        self.write(self.source, {b'config': b'1'}, keys='raw')
        destroy_range(self.nodes[0], 'a', 'b')
        self.assertTrue(self.cut_over(copy)['consistent'])
        self.assertFalse(self.has_opened_feed())


class Passes(TikvTest):
    keys = 'txn'

    def test_they_resume_what_a_feed_has_begun_and_the_reverse(self):
        self.write(self.source, {b'a': b'1'})
        for number, (flags, has_feed) in enumerate(((WITH_FEED, True), (WITH_FEED[1:], False), (WITH_FEED, True))):
            self.write(self.source, {b'b': b'%d' % number})
            copy = self.follow(*flags)
            self.await_equal()
            self.assertEqual(('resuming' in copy.errors(), self.has_opened_feed()), (number > 0, has_feed))
            copy.stop(signal.SIGHUP)

    def test_changes_beyond_the_buffer_are_not_called_consistent_until_they_are_complete(self):
        self.write(self.source, {b'a': b'1'})
        copy = self.follow('--buffer-bytes', str(1 << 20), '--rate-mib', '0.5')
        written = commit(self.behind, *(f'put k{i:03} {"v" * 10000}' for i in range(200)))
        copy.await_line('following', '"consistent":false')
        wait_until('the pass', lambda: int(self.status()['timestamp']) >= written)
        self.assertTrue(self.status()['consistent'])
        self.assertEqual(self.read(self.destination), self.read(self.behind))

    def test_they_keep_what_others_have_written(self):
        self.write(self.source, {b'a': b'1'})
        copy = self.follow()
        written = commit(self.source, 'put b 1')
        wait_until('a pass', lambda: int(self.status()['timestamp']) >= written)
        self.write(self.destination, {b'a': b'application'})
        for result in (copy.finish(), self.copy('--follow')):
            self.assert_error(result, 1, 'something else has written', '--overwrite')
        self.assertEqual(self.read(self.destination)[b'a'], b'application')
        self.cut_over(self.follow('--overwrite'))


class Keyspaces(TikvTest):
    storage = 'V2'

    def ttl_of_copy(self, key):
        self.assert_ok(run('put', key, 'v', '--ttl', '3600', '--keyspace', 'DEFAULT', at=self.source))
        scanned = wait_until('the key', lambda: run('scan', '--ttl', '--json', '--prefix', key,
                                                    at=self.destination).stdout)
        return json.loads(scanned)['ttl']

    def test_ttls_are_kept_through_a_restart_of_pd_and_a_tso_that_is_ahead(self):
        self.follow('--from-keyspace', 'DEFAULT')
        self.tikv.send_signal(signal.SIGUSR1)
        self.assertIn(self.ttl_of_copy('restart'), range(3500, 3606))
        reset = {'tso': str(now(self.nodes[:1]) + DAY // 2)}
        self.assertEqual(post(self.nodes[0], 'admin/reset-ts', reset)[0], 200)
        self.assertIn(self.ttl_of_copy('ahead'), range(3500, 3606))

    def test_transactional_keys_have_a_safe_feed(self):
        watch = Background(self, 'watch', '--txn', '--all', '--keyspace', 'DEFAULT', '--endpoints', self.source)
        watch.await_line('resolved')
        self.write(self.source, {b'k': b'1'}, '--keyspace', 'DEFAULT')
        self.write(self.source, {b'room': b'\1'}, '--keyspace', 'DEFAULT', keys='txn')
        watch.await_line('room')


class BrokenPromise(TikvTest):
    def tearDown(self):
        self.assertEqual(self.tikv.wait(timeout=PATIENCE_SECONDS), 1)

    def test_a_short_raw_key_crashes_the_stand_in_only_during_a_feed(self):
        self.write(self.source, {b'config': b'1'})
        watch = Background(self, 'watch', '--txn', 'shop:', '--assume-no-raw-writes', '--endpoints', self.source)
        watch.await_line('resolved')
        self.write(self.source, {b'long enough': b'1'})
        run('put', 'config', '2', '--timeout', '2s', at=self.source)


class WithTtls(TikvTest):
    storage = 'V1ttl'

    def test_ttls_are_copied_although_br_is_refused(self):
        self.assert_ok(run('put', 'k', 'v', '--ttl', '3600', at=self.source))
        request = protos.encode('backup.BackupRequest', {'is_raw_kv': 1})
        self.assertIn(b'invalid backup version', wire.call(self.source, '/backup.Backup/backup', request))
        self.copied()
        self.assertIn(json.loads(run('scan', '--ttl', '--json', at=self.destination).stdout)['ttl'], range(3400, 3606))
