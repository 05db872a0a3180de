"""Rutile's commands against a cluster that behaves as TiKV does; see tikv_facade.py."""
import pathlib
import subprocess

import features
import test_copy_follow
import wire
from followers import destroy_range
from harness import free_port, run, wait_until


@features.without(*features.NAMES)
class TikvTest(test_copy_follow.FollowTest):
    def setUp(self):
        super().setUp()
        self.start_pair()
        self.behind, self.source = self.source, f'127.0.0.1:{free_port()}'
        self.tikv = self.enterContext(subprocess.Popen(
            [pathlib.Path(__file__).with_name('tikv_facade.py'), self.source, self.behind], stdout=subprocess.PIPE))
        self.addCleanup(self.tikv.kill)
        self.assertEqual(self.tikv.stdout.readline(), b'ready\n')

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
        copy = self.follow()
        self.assertIn('the source is TiKV', copy.errors())
        self.write(self.source, {b'c': b'3'})
        wait_until('the change', lambda: b'c' in self.read(self.destination))
        destroy_range(self.nodes[0], 'b', 'c')
        self.assert_error(copy.stop(), 1, "differs from the source, starting with the key 'b'")
