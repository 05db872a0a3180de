"""What the change feed adds to the log backup: frequent checkpoints, range deletions, gaps and raw keys."""
import datetime
import json
import os
import pathlib
import re
import subprocess
import time

import harness
from change_feed import Client, full_key
from features import without
from harness import NEWEST_VERSION, run, wait_until
from test_backup import BackupTest, rows


class PitrTest(BackupTest):
    def start(self, *flags, version=NEWEST_VERSION):
        node = self.serving('data', *flags)
        wait_until('the cluster version', lambda: (node.status() or {}).get('cluster_version') == version)
        self.at = node.address
        self.client = Client(self.at)

    def ok(self, verb, *flags):
        return self.assert_ok(self.backup(verb, *flags, at=self.at))

    def now(self):
        return str(self.client.timestamp())

    def await_raw_history(self, is_kept=True):
        """Waits until the setting has taken effect, which decides whether a scratch log backup includes raw keys."""
        def is_included():
            self.targets += 1
            scratch = self.path(f'scratch{self.targets}')
            result = self.assert_ok(run('backup', 'archive', scratch, '--once', at=self.at))
            self.assert_ok(run('backup', 'archive', scratch, '--end', at=self.at))
            return 'leaves out raw keys' not in result.stderr
        wait_until('the setting raw-history', lambda: is_included() == is_kept)

    def files(self, directory):
        return list(pathlib.Path(self.folder, directory).iterdir())


class Transactions(PitrTest):
    def test_checkpoints_between_segments_are_encrypted_and_survive_a_kill(self):
        os.environ['RUTILE_BACKUP_KEY_FILE'] = self.file('backup.key', '1' * 64 + '\n')
        self.addCleanup(os.environ.pop, 'RUTILE_BACKUP_KEY_FILE', None)
        self.start()
        self.ok('create')
        archive = subprocess.Popen(
            harness.command('backup', 'archive', self.folder, '--every-seconds', '3600', '--checkpoint-seconds', '1',
                            '--endpoint', self.at), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        self.addCleanup(archive.communicate)
        self.addCleanup(archive.kill)
        self.assertIn('archived up to', archive.stdout.readline())
        self.commit(self.at, 'put k confidential\n')
        committed_ms = self.client.timestamp() >> 18

        def checkpoint_ms():
            text = self.listed()['backups'][0]['archived_until']
            return datetime.datetime.fromisoformat(text.replace('Z', '+00:00')).timestamp() * 1000
        wait_until('a checkpoint after the commit', lambda: checkpoint_ms() > committed_ms + 1)
        archive.kill()
        archive.wait()
        self.assertEqual(len(self.files('archive')), 1)
        self.assertNotIn(b'inline_pairs', pathlib.Path(self.folder, 'checkpoint/manifest').read_bytes())
        self.ok('prune', '--keep', '1')
        self.assertEqual(self.txn_keys(self.restored('--at', 'latest')), 'k\tconfidential\n')

        self.commit(self.at, 'put l later\n')
        self.ok('archive', '--once')
        self.assertIn('3 segments', self.ok('verify').stdout)
        self.assertEqual(self.txn_keys(self.restored('--at', 'latest')), self.txn_keys(self.at))

    def test_a_restore_says_that_it_leaves_out_newer_changes(self):
        def restore(*flags):
            return self.ok('restore', '--to-prefix', 'x', *flags)

        self.start()
        self.commit(self.at, 'put k old\n')
        backup = json.loads(self.ok('create', '--json').stdout)
        self.assertNotIn('leaves out', restore('--dry-run').stderr)
        self.commit(self.at, 'put k new\n')
        end = json.loads(self.ok('archive', '--once', '--json').stdout)['time']
        advice = f"changes after {backup['time']}; to restore up to {end}, pass --at latest"
        self.assertNotIn('leaves out', restore('--dry-run', '--at', 'latest').stderr)
        self.assertIn(advice, restore('--dry-run', '--at', backup['id']).stderr)
        for result in (restore('--dry-run', '--json'), restore('--json')):
            self.assertIn(f"warning: this restore leaves out the log backup's {advice}", result.stderr)
            self.assertEqual(json.loads(result.stdout)['timestamp'], backup['id'])

    def test_a_range_deletion_is_replayed(self):
        self.start()
        self.commit(self.at, 'put a 0\nput m1 0\nput z 0\n')
        self.ok('create')
        self.commit(self.at, 'put m2 1\n')
        before, keys_before = self.now(), self.txn_keys(self.at)
        self.ok('archive', '--once')
        self.client.kv('DeleteRange', b'm', start_key=full_key(b'm'), end_key=full_key(b'n'))
        self.commit(self.at, 'put m3 2\n')
        self.ok('archive', '--once')
        self.ok('verify')
        self.assertEqual(self.txn_keys(self.restored('--at', before)), keys_before)
        self.assertEqual(self.txn_keys(self.restored('--at', 'latest')), 'a\t0\nm3\t2\nz\t0\n')

    @without('tiny-regions')  # Regions that small get ordinary writes instead of SSTs.
    def test_an_import_is_a_gap_until_the_next_backup(self):
        self.start()
        self.commit(self.at, ''.join(f'put t{n:03} {"v" * 4000}\n' for n in range(200)))
        self.ok('create')
        before = self.now()
        self.ok('restore', '--to-prefix', 'x')  # It ingests SSTs, because no log backup runs yet.
        self.assertIn('an import', self.ok('archive', '--once').stderr)
        self.assertIn('an import', self.ok('list').stderr)
        self.assertIn('an import', self.listed()['gaps'][0]['reason'])
        self.assert_error(self.backup('verify'), 70, 'gap', 'an import')
        self.assert_error(self.backup('restore', '--at', 'latest', '--to-prefix', 'y', at=self.at), 1,
                          'an import', 'the closest is --at')
        dry_run = ('restore', '--dry-run', '--to-prefix', 'y')
        warnings = self.ok(*dry_run).stderr
        self.assertIn('has a gap after', warnings)
        self.ok(*dry_run, '--at', re.search(r'pass --at (\d+)', warnings)[1])
        self.assertEqual(len(self.txn_keys(self.restored('--at', before)).splitlines()), 200)

        self.ok('create')
        self.commit(self.at, 'put a 1\n')
        self.ok('archive', '--once')
        self.assertIn('warning', self.ok('verify').stderr)
        self.assertEqual(self.txn_keys(self.restored('--at', 'latest')), self.txn_keys(self.at))

    def test_a_transaction_that_exceeds_the_buffer_is_exported(self):
        self.start()
        self.commit(self.at, 'put gone 0\n')
        self.ok('create')
        self.commit(self.at, 'put t000 small\n')
        self.commit(self.at, ''.join(f'put t{n:03} {"v" * 4000}\n' for n in range(100)))
        self.client.kv('DeleteRange', b'gone', start_key=full_key(b'gone'), end_key=full_key(b'gonf'))
        self.assertIn('larger than --buffer-bytes', self.ok('archive', '--once', '--buffer-bytes', '65536').stderr)
        self.assertEqual(self.txn_keys(self.restored('--at', 'latest')), self.txn_keys(self.at))

    def test_a_cluster_without_feeds_is_exported(self):
        self.start('--cluster-version', '5', version=5)
        self.ok('create')
        self.commit(self.at, 'put k v\n')
        self.assertIn('has no change feeds', self.ok('archive', '--once').stderr)
        self.assertIn('{"format":1,', self.files('archive')[0].read_text())
        self.assertEqual(self.txn_keys(self.restored('--at', 'latest')), 'k\tv\n')


class RawKeys(PitrTest):
    def raw(self, *arguments):
        return self.assert_ok(run(*arguments, at=self.at))

    def test_with_history_they_are_restored_to_any_time_with_their_ttls(self):
        self.start('--raw-history', 'true')
        self.await_raw_history()
        self.put(self.at, rows('row', 20) + 'brief\told\n')
        self.ok('create')
        self.raw('put', 'row00001', 'new')
        self.raw('delete', 'row00002')
        middle, keys_then = self.now(), self.raw_keys(self.at)
        self.raw('put', 'brief', 'new', '--ttl', '1')
        expires_by = time.time() + 4  # The clock of a restore may be a heartbeat behind.
        self.raw('put', 'lasting', 'v', '--ttl', '100000')
        self.raw('delete-range', 'row00005', 'row00010')
        self.ok('archive', '--once')
        self.assertTrue(self.listed()['backups'][0]['has_raw_history'])
        self.ok('verify')
        self.assertEqual(self.raw_keys(self.restored('--at', middle)), keys_then)

        wait_until('the expiry', lambda: time.time() > expires_by)
        target = self.restored('--at', 'latest')
        self.assertEqual(self.raw_keys(target), self.raw_keys(self.at))
        self.assertTrue(99000 < int(self.raw_keys(target, 'l', 'm', '--ttl').split()[-1]) <= 100000)

    def test_without_history_every_command_says_so_and_turning_it_on_needs_a_backup(self):
        self.start()
        self.raw('put', 'k', 'backed-up')
        self.commit(self.at, 'put t 0\n')
        self.ok('create')
        self.raw('put', 'k', 'later')
        self.assertIn('raw-history is off', self.ok('archive', '--once').stderr)
        self.assertIn('without raw keys', self.ok('list').stdout)
        restore = self.ok('restore', '--at', 'latest', '--to-prefix', 'x', '--json')
        self.assertIn('raw-history', restore.stderr)
        self.assertEqual(json.loads(restore.stdout)['raw_timestamp'], json.loads(restore.stdout)['backup'])
        self.assertEqual(self.raw_keys(self.at), 'k\tlater\nxk\tbacked-up\n')

        self.raw('config', 'set', 'raw-history', 'true')
        self.await_raw_history()
        self.ok('create')
        self.raw('put', 'k', 'last')
        self.assertIn('now includes raw keys', self.ok('archive', '--once').stderr)
        self.assertEqual(self.raw_keys(self.restored('--at', 'latest')), 'k\tlast\nxk\tbacked-up\n')

        self.raw('config', 'set', 'raw-history', 'false')
        self.await_raw_history(is_kept=False)
        self.ok('archive', '--once')
        self.assert_error(self.backup('restore', '--at', 'latest', '--to-prefix', 'y', at=self.at), 1,
                          'raw-history was off', '--keys txn')
        self.ok('restore', '--at', 'latest', '--to-prefix', 'y', '--keys', 'txn')
