"""A backup that reports success can be restored, and a restore never silently returns less."""
import datetime
import os
import pathlib
import re
import shutil
import signal
import subprocess

from harness import free_port, page, run, wait_until
from s3_mock import SECRET, MockAws
from test_backup import SMALL_FILES, BackupTest, rows

TIME = r'\d{4}-\d\d-\d\dT[\d:.]+Z'


class SafetyTest(BackupTest):
    def files(self, directory=''):
        return sorted(path for path in pathlib.Path(self.folder, directory).rglob('*') if path.is_file())

    def largest_file(self):
        return max(self.files('data'), key=lambda path: (path.stat().st_size, path.name))


class Damage(SafetyTest):
    def test_create_copies_the_keys_of_a_missing_or_damaged_file_again(self):
        at = self.serving().address
        pairs = rows('row', 300)
        self.put(at, pairs)
        damages = {'is missing': (os.remove, ['--quick-check']),
                   'does not match': (lambda path: os.truncate(path, 100), []),
                   'checksum': (lambda path: path.write_bytes(path.read_bytes()[::-1]), [])}
        self.assert_ok(self.backup('create', at=at))
        for words, (damage, flags) in damages.items():
            damage(self.largest_file())
            self.assertIn(words, self.assert_ok(self.backup('create', *flags, at=at)).stderr)
            self.assert_ok(self.backup('prune', '--keep', '1'))
            self.assert_ok(self.backup('verify'))
        self.assertEqual(self.raw_keys(self.restored()), pairs)

    def test_a_resumed_backup_checks_what_it_had_copied(self):
        at = self.serving().address
        self.put(at, rows('row', 10000))
        process = self.slow_backup(at)
        process.kill()
        process.wait()
        for path in self.files('data'):
            path.unlink()
        self.assertIn('is missing', self.assert_ok(self.backup('create', at=at)).stderr)
        self.assert_ok(self.backup('verify'))

    def test_a_backup_drops_the_raw_snapshot_of_an_abandoned_one(self):
        def has_no_snapshot():
            return b'rutile_engine{name="open_snapshots"} 0\n' in page(port, '/metrics')
        port = free_port()
        at = self.serving('data', '--status-listen', f'127.0.0.1:{port}').address
        self.put(at, rows('first', 10))
        self.assert_ok(self.backup('create', at=at))
        self.put(at, rows('row', 10000))
        process = self.slow_backup(at)
        process.kill()
        process.wait()
        self.assertFalse(has_no_snapshot())
        self.assert_ok(self.backup('prune', '--keep', '1'))
        self.assertNotIn('resuming', self.assert_ok(self.backup('create', at=at)).stderr)
        wait_until('the release of all snapshots', has_no_snapshot)

    def test_restore_writes_nothing_if_a_file_is_missing(self):
        at = self.serving().address
        self.put(at, rows('row', 500))
        self.assert_ok(self.backup('create', *SMALL_FILES, at=at))
        self.largest_file().unlink()
        self.assert_error(self.backup('restore', '--to-prefix', 'x', at=at), 70, 'no key was restored', 'is missing')
        self.assertEqual(self.raw_keys(at, 'x', 'y'), '')

    def test_a_lost_segment_is_reported_wherever_it_was(self):
        at = self.serving().address
        self.assertIn('empty', self.assert_ok(self.backup('create', at=at)).stderr)
        for n in range(3):
            self.commit(at, f'put key{n} v\n')
            self.assert_ok(self.backup('archive', '--once', at=at))
        segments = self.files('archive')
        for lost in (*([one] for one in segments), segments):
            for path in lost:
                path.rename(self.path(path.name))
            self.assert_error(self.backup('verify'), 70, 'gap', 'missing')
            self.assertIn('gap', self.assert_ok(self.backup('list')).stderr)
            self.assert_error(self.backup('restore', '--at', 'latest', '--to-prefix', 'x', at=at), 1, 'gap', '--at')
            self.assert_error(self.backup('restore', '--before', '2200-01-01T00:00:00Z', at=at), 1, 'gap')
            for path in lost:
                os.rename(self.path(path.name), path)
        self.assert_ok(self.backup('verify'))
        self.assertEqual(self.txn_keys(at), 'key0\tv\nkey1\tv\nkey2\tv\n')


class Matching(SafetyTest):
    def test_a_command_that_matches_nothing_fails(self):
        at = self.serving().address
        self.put(at, 'orders/1\tv\n')
        self.assert_error(self.backup('prune', '--keep', '3'), 1, 'has no backups')
        self.assertFalse(os.path.exists(self.folder))
        self.assert_error(self.backup('create', '--keys', 'txn', at=at), 1, 'no key matches', '--allow-empty')
        self.assertEqual(self.files(), [])
        self.assert_ok(run('backup', 'create', self.path('empty'), '--keys', 'txn', '--allow-empty', at=at))
        self.assert_ok(self.backup('create', at=at))
        for flags in (('--prefix', 'Orders/'), ('--start', 'p'), ('--keys', 'txn')):
            self.assert_error(self.backup('restore', *flags, '--to-prefix', 'x', at=at), 1, 'nothing was restored')

        self.assert_ok(self.backup('archive', '--once', at=at))
        os.symlink(self.folder, self.path('link'))
        self.assert_error(run('backup', 'archive', self.path('link'), '--end', at=at), 1, 'another location')
        self.assert_ok(self.backup('archive', '--end', at=at))
        self.assert_error(self.backup('archive', '--end', at=at), 1, 'already ended')

    def test_before_restores_the_newest_state_up_to_a_time(self):
        at = self.serving().address
        self.commit(at, 'put k backed-up\n')
        self.assert_ok(self.backup('create', at=at))
        self.commit(at, 'put k archived\n')
        self.assert_ok(self.backup('archive', '--once', at=at))
        now = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec='milliseconds')
        self.assert_ok(self.backup('restore', '--before', now, '--to-prefix', 'x', at=at))
        self.commit(at, 'put k later\n')
        self.assert_ok(self.backup('archive', '--once', at=at))
        self.assert_ok(self.backup('create', at=at))
        self.assert_ok(self.backup('restore', '--before', now, '--prefix', 'k', '--to-prefix', 'y', at=at))
        self.assertEqual(self.txn_keys(at), 'k\tlater\nxk\tarchived\ny\tarchived\n')
        self.assert_error(self.backup('restore', '--before', '2000-01-01T00:00:00Z', at=at), 1, 'oldest backup')

    def test_every_time_that_list_prints_can_be_restored(self):
        at = self.serving().address
        for n, step in enumerate((['create'], ['create'], ['archive', '--once'], ['create'])):
            self.commit(at, f'put a {n}\n')
            self.assert_ok(self.backup(*step, at=at))
        times = sorted(set(re.findall(TIME, self.assert_ok(self.backup('list')).stdout)))
        for time in times:
            self.assert_ok(self.backup('restore', '--at', time, '--to-prefix', f'{time}/', at=at))
        # Timestamps can share a millisecond, which then stands for the last of them.
        values = [line.split()[1] for line in self.txn_keys(at).splitlines()[:-1]]
        self.assertEqual((values, values[-1], len(values)), (sorted(set(values)), '3', len(times)))


class Location(SafetyTest):
    def test_a_rebuilt_cluster_cannot_write_to_the_location_of_the_old_one(self):
        node, = self.cluster(names=('n1',))
        at = node.start().await_listening().address
        self.put(at, 'precious\tv\n')
        self.assert_ok(self.backup('create', at=at))
        self.assert_ok(run('backup', 'archive', self.path('log'), '--once', at=at))
        node.kill()
        shutil.rmtree(node.directory)
        node.start().await_listening()
        before = self.files()
        for command in (['create'], ['create', '--full'], ['archive', '--once']):
            self.assert_error(self.backup(*command, at=at), 1, 'has backups of cluster', 'back up to a new one')
        self.assert_error(run('backup', 'create', self.path('log'), at=at), 1, 'has a log backup of cluster')
        self.assertEqual(self.files(), before)
        self.assert_ok(self.backup('restore', at=at))
        self.assertEqual(self.raw_keys(at), 'precious\tv\n')

    def test_a_running_create_locks_the_location_and_a_killed_one_leaves_nothing(self):
        at = self.serving().address
        self.assert_ok(self.backup('create', at=at))
        self.put(at, rows('row', 10000))
        process = self.slow_backup(at)
        process.send_signal(signal.SIGSTOP)
        self.assert_error(self.backup('create', at=at), 1, 'is locked', f'process {process.pid}')
        self.assert_error(self.backup('prune', '--keep', '1'), 1, 'is locked')
        self.assert_ok(self.backup('archive', '--once', at=at))
        process.kill()
        process.wait()
        self.assertIn('unfinished', self.assert_ok(self.backup('prune', '--keep', '1')).stderr)
        # The log backup also saves the cluster's state if the new node has recorded its flags since the backup.
        left = [path.parent.name for path in self.files() if path.parent.name != 'state']
        self.assertEqual(left, ['archive', 'backups', 'checkpoint'])
        self.assert_ok(self.backup('verify'))

    def test_a_bucket_is_locked_too_and_can_be_pruned_when_it_is_full(self):
        aws = MockAws(self)
        os.environ.update(AWS_ACCESS_KEY_ID='static', AWS_SECRET_ACCESS_KEY=SECRET)
        self.folder = 's3://bucket/cluster'
        at = self.serving().address
        self.put(at, rows('row', 10000))
        process = self.slow_backup(at)
        process.send_signal(signal.SIGSTOP)
        self.assert_error(self.backup('prune', '--keep', '1'), 1, 'is locked', f'process {process.pid}')
        process.kill()
        process.wait()
        aws.fault = lambda request: request.command == 'PUT' and request.refuse(403, 'QuotaExceeded')
        self.assert_ok(self.backup('prune', '--keep', '1'))
        self.assertEqual(list(aws.objects), [])

    def test_prune_makes_room_after_a_backup_has_filled_its_disk(self):
        os.mkdir(self.folder)
        if subprocess.run(['mount', '-t', 'tmpfs', '-o', 'size=500k', 'tmpfs', self.folder],
                          capture_output=True).returncode:
            self.skipTest('this user may not mount a file system')
        self.addCleanup(subprocess.run, ['umount', self.folder])
        at = self.serving().address
        self.put(at, rows('row', 2000))
        self.assert_ok(self.backup('create', at=at))
        before = self.files()
        self.put(at, rows('row', 5000, seed=1))
        self.assert_error(self.backup('create', *SMALL_FILES, at=at), 1, 'No space left', 'prune')
        self.assert_ok(self.backup('prune', '--keep', '1'))
        self.assertEqual(self.files(), before)
        self.assert_ok(run('delete-range', 'row00100', 'rox', at=at))
        self.assert_ok(self.backup('create', at=at))
        self.assert_ok(self.backup('verify'))


class Privacy(SafetyTest):
    def test_encrypted_backups_need_their_key_which_can_be_rotated(self):
        def keys(*digits):
            return '--encryption-key-file', self.file('keys' + ''.join(digits), ''.join(d * 64 + '\n' for d in digits))

        at = self.serving().address
        self.put(at, 'r\tconfidential\n')
        self.assert_ok(self.backup('create', *keys('1'), at=at))
        self.commit(at, 'put t confidential\n')
        self.assert_ok(self.backup('archive', '--once', *keys('1'), at=at))
        for path in self.files():
            self.assertNotRegex(path.read_bytes(), b'confidential|spans')
        for command in (['list'], ['verify'], ['prune', '--keep', '1'], ['restore'], ['create', '--full'],
                        ['archive', '--once']):
            self.assert_error(self.backup(*command, at=at), 1, 'is encrypted; give its key')
            self.assert_error(self.backup(*command, *keys('2'), at=at), 1, 'does not contain')
        target = self.restored('--at', 'latest', *keys('1'))
        self.assertEqual(self.raw_keys(target) + self.txn_keys(target), 'r\tconfidential\nt\tconfidential\n')

        self.assertIn('full backup', self.assert_ok(self.backup('create', *keys('2', '1'), at=at)).stderr)
        self.assert_ok(self.backup('verify', *keys('2', '1')))
        self.assert_ok(self.backup('prune', '--keep', '1', *keys('2')))
        self.assert_ok(self.backup('create', *keys('2'), at=at))
        self.assertRegex(self.assert_ok(self.backup('list', *keys('2'))).stdout, r'incremental .*; key [0-9a-f]{16}')
        self.assert_ok(self.backup('verify', *keys('2')))

        self.assert_ok(run('backup', 'create', self.path('plain'), at=at))
        self.assert_error(run('backup', 'create', self.path('plain'), *keys('1'), at=at), 1, 'is not encrypted')

    def test_files_with_data_are_private_whatever_the_umask(self):
        self.addCleanup(os.umask, os.umask(0))
        node = self.serving('data', '--audit-log', self.path('audit'))
        self.put(node.address, 'k\tv\n')
        self.assert_ok(self.backup('create', at=node.address))
        self.assert_ok(run('debug-bundle', '--out', self.path('bundle'), '--profile-seconds', '0', at=node.address))
        node.kill()
        for name in ('data', 'audit', 'backups', 'bundle'):
            top = pathlib.Path(self.path(name))
            for path in (top, *top.rglob('*')):
                self.assertEqual(path.stat().st_mode & 0o077, 0, path)
