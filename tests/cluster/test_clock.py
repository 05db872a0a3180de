"""A real node whose wall clock is wrong. sim/system_tests/wrong_clock_test.cc has the cases with several nodes."""
import datetime
import glob
import re
import time

from harness import NEWEST_VERSION, run, wait_until
from test_backup import BackupTest


class WrongClock(BackupTest):
    def test_a_jump_waits_to_be_accepted_and_a_restore_names_it(self):
        name = 'faketime/libfaketimeMT.so.1'
        libraries = glob.glob(f'/usr/lib*/{name}') + glob.glob(f'/usr/lib/*/{name}')
        if not libraries:
            self.skipTest('no libfaketime')
        node = self.serving()
        at = node.address
        wait_until('the cluster version', lambda: (node.status() or {}).get('cluster_version') == NEWEST_VERSION)
        self.assert_ok(run('put', 'lease', 'v', '--ttl', '3600', at=at))
        self.commit(at, 'put k v\n')
        self.assert_ok(self.backup('create', at=at))

        def restart(environment):
            node.stop()
            node.environment = environment
            node.start().await_serving()
            wait_until('the advice', lambda: 'rutile node accept-clock' in run('status', at=at).stdout)

        # libfaketime hangs with jemalloc, so the system's allocator comes first.
        restart({'LD_PRELOAD': f'{libraries[0]} libstdc++.so.6 libc.so.6', 'FAKETIME': '+36h',
                 'DONT_FAKE_MONOTONIC': '1', 'FAKETIME_FORCE_MONOTONIC_FIX': '0'})
        self.assertIn('behind the wall clock', self.assert_ok(run('node', 'accept-clock', '--dry-run', at=at)).stdout)
        self.assert_ok(run('get', 'lease', at=at), 'v\n')
        # Timestamps follow the clock, and a restore still counts the TTL from the held time.
        begun = re.search(r'begun at (\d+)', run('txn', stdin='begin\nrollback\n', at=at).stdout)
        self.assertAlmostEqual((int(begun[1]) >> 18) / 1000, time.time() + 36 * 3600, delta=600)
        self.assert_ok(self.backup('restore', '--to-prefix', 'held/', at=at))
        self.assert_ok(run('get', 'held/lease', at=at), 'v\n')
        self.assert_ok(run('node', 'accept-clock', at=at))
        self.assertEqual(run('get', 'lease', at=at).returncode, 1)

        restart({})
        self.assert_ok(run('node', 'accept-clock', at=at))
        self.assert_ok(run('get', 'lease', at=at), 'v\n')
        self.assert_ok(self.backup('create', at=at))
        now = datetime.datetime.now(datetime.timezone.utc).isoformat()
        self.assertIn('are unreliable', run('watch', '--txn', 'k', '--since', now, '--until', 'now', at=at).stderr)
        node.stop()

        target = self.restored('--at', 'latest')
        self.assert_ok(run('get', 'lease', at=target), 'v\n')
        refused = self.backup('restore', '--before', now, '--to-prefix', 'again/', at=target)
        self.assertNotEqual(refused.returncode, 0)
        self.assertRegex(refused.stderr, r'times from \S+ .*are unreliable.* the wall clock')
