"""Copies, restores and prunes destroy nothing by accident, and verify their success."""
import json
import os
import pathlib
import signal

import wire
from followers import Background, commit
from harness import run, wait_until
from test_backup import BackupTest
from test_copy_command import rows
from test_copy_follow import FollowTest


class Copies(FollowTest):
    keys = 'txn'

    def between(self, source, destination, *flags):
        self.source, self.destination = source, destination
        return self.arguments('--json', *flags, state=self.path(f'{source}-{destination}'))

    def following(self, *arguments):
        copy = Background(self, *self.between(*arguments, '--follow'))
        copy.await_line('following')
        return copy

    def test_a_source_that_has_lost_its_keys_does_not_erase_the_destination(self):
        self.start_pair()
        self.write(self.source, {b'a': b'1', b'b': b'2'})
        self.copied()
        os.remove(self.path('txn.state'))
        self.nodes[0].kill()
        self.serving('rebuilt', port=self.nodes[0].port)
        self.assert_error(self.copy('--overwrite'), 1, "'a'", 'nothing was written', '--allow-empty')
        self.assertIn('would delete 2 keys', self.copy('--overwrite', '--allow-empty', '--dry-run').stdout)
        self.write(self.source, {b'new': b'3'})
        self.source = self.source.replace('127.0.0.1', 'localhost')
        self.assert_error(self.copy('--overwrite'), 1, 'may have lost those keys', '--take-over')
        self.assertEqual(self.read(self.destination), {b'a': b'1', b'b': b'2'})
        self.assertFalse(os.path.exists(self.path('txn.state')))
        self.copied('--overwrite', '--take-over')
        self.write(self.source, {b'new': None})
        self.assert_error(self.copy('--follow'), 1, '--allow-empty')
        self.assertEqual(self.copied('--allow-empty')['deleted_keys'], 1)

    def test_a_range_has_one_owner_and_writes_do_not_circle(self):
        c = self.serving('third').address
        self.start_pair()
        a, b = self.source, self.destination
        self.write(a, {b'k': b'a'})
        self.write(c, {b'k': b'c'})
        self.assert_ok(run('backup', 'create', self.path('backups'), at=c))
        first = self.following(a, b)
        self.assert_error(run(*self.between(c, b, '--overwrite')), 1, f'belongs to the copy from {a}', '--take-over')
        self.assert_error(run('backup', 'restore', self.path('backups'), '--overwrite', at=b), 1, '--take-over')
        self.following(b, c, '--overwrite')
        for origin in (b, c):
            self.assert_error(run(*self.between(origin, a, '--overwrite', '--follow')), 1, 'would circle')
        forced = ('--overwrite', '--take-over')  # A job that fails its checks ends no other.
        self.assert_error(run(*self.between(b, a, '--take-over')), 1, '--overwrite')
        self.assert_error(run('backup', 'restore', self.path('backups'), '--prefix', 'x', *forced, at=b), 1, 'no match')
        self.write(a, {b'k': b'chained'})
        wait_until('the end of the chain', lambda: self.read(c) == {b'k': b'chained'})
        reversal = Background(self, *self.between(b, a, *forced))
        wait_until('the takeover', lambda: 'taking the range over' in reversal.errors())
        reversal.process.send_signal(signal.SIGSTOP)
        self.write(b, {b'k': b'late'})  # The first copy may still write, too.
        self.assert_ok(reversal.stop(signal.SIGCONT))
        self.assertEqual(self.read(a), {b'k': b'late'})
        self.assert_error(first.finish(), 1, 'has taken over')
        self.assert_error(run(*self.between(a, b, '--follow')), 1, 'since this copy last ran', '--overwrite')

    def test_an_old_state_file_does_not_resume_after_a_cutover_with_another(self):
        self.start_pair()
        self.follow().stop(signal.SIGUSR1)
        self.write(self.source, {b'k': b'old'})
        self.cut_over(self.following(self.source, self.destination))
        self.write(self.destination, {b'k': b'new'})
        self.assert_error(self.copy('--follow'), 1, 'since this copy last ran', '--overwrite')
        self.assertEqual(self.read(self.destination), {b'k': b'new'})

    def test_a_copy_that_was_ended_during_a_cutover_does_not_resume(self):
        self.start_pair()
        copy = self.follow()
        self.nodes[0].kill()
        copy.process.send_signal(signal.SIGTERM)
        records = wire.message((2, b'/rutile/jobs/'), (3, b'/rutile/jobs0'))
        wait_until('the record',
                   lambda: b'\x07cutover' in wire.call(self.destination, '/meta_storagepb.MetaStorage/Get', records))
        copy.stop(signal.SIGTERM)
        self.nodes[0].start().await_listening()
        self.assert_error(self.copy('--follow'), 1, 'stopped for a cutover', '--overwrite')

    def test_a_resumed_copy_keeps_what_others_have_written(self):
        self.start_pair()
        for self.keys, how in (('txn', signal.SIGKILL), ('raw', signal.SIGTERM)):
            self.write(self.source, rows(3000))
            process = self.suspended_copy()
            process.send_signal(how)
            self.finish(process)
            for others in ({b'z': b'other'}, {b'z': None, b'row00000': b'other', b'row02999': b'other'}):
                self.write(self.destination, others)
                for flags in ((), ('--follow',))[:len(others)]:
                    self.assert_error(self.copy(*flags), 1, 'something else has written', '--overwrite')
                self.assertIn(b'other', self.read(self.destination).values())
            self.copied('--overwrite')
            self.assertEqual(self.read(self.destination), rows(3000))

    def test_a_source_that_returns_after_a_failover_overwrites_nothing(self):
        self.start_pair()
        copies = {}
        for self.keys in ('raw', 'txn'):
            self.write(self.source, {b'k': b'old', b'l': b'old'})
            copies[self.keys] = self.follow('--timeout', '3s', '--overwrite')
        self.nodes[0].kill()
        for self.keys in copies:
            state = pathlib.Path(self.path(self.keys + '.state'))
            wait_until('the checksum', lambda: '\ndestination ' in state.read_text())
            self.write(self.destination, {b'k': b'new', b'l': None})
        self.nodes[0].start().await_listening()
        for self.keys, copy in copies.items():
            for result in (copy.finish(), self.copy('--follow')):
                self.assert_error(result, 1, 'something else has written', '--overwrite')
            self.assertEqual(self.read(self.destination), {b'k': b'new'})
            self.cut_over(self.follow('--overwrite'))
            self.assertEqual(self.read(self.destination), {b'k': b'old', b'l': b'old'})

    def test_an_incomplete_copy_is_not_reversed(self):
        self.start_pair()
        self.write(self.source, rows(3000))
        self.suspended_copy().kill()
        back = self.between(self.destination, self.source, '--overwrite', '--take-over')
        self.assert_error(run(*back), 1, 'has not finished', '--allow-incomplete')
        self.assert_ok(run(*back, '--allow-incomplete'))

    def test_a_cutover_finds_another_writer_even_if_the_checksum_is_the_same(self):
        self.start_pair('--raw-history', 'true')
        for self.keys in ('raw', 'txn'):
            self.write(self.source, {b'a': b'0', b'b': b'1'})
            copy = self.follow()
            self.write(self.destination, {b'a': b'1', b'b': b'0'})
            self.assert_error(copy.stop(), 1, "differs from the source, starting with the key 'a'")
            self.assertFalse(self.status()['consistent'])


class Restores(BackupTest):
    def test_a_restore_in_place_keeps_every_newer_key(self):
        at = self.serving().address
        commit(at, 'put damaged good', 'put gone old')
        self.assert_ok(self.backup('create', at=at))
        commit(at, 'put reused old')
        flags = ('--overwrite', '--at', str(commit(at, 'delete reused', 'delete gone')))
        self.assert_ok(self.backup('archive', '--once', at=at))
        commit(at, 'put damaged bad', 'put reused new', 'put gone new')
        self.assertIn('1 would replace', self.assert_ok(self.backup('restore', '--dry-run', *flags, at=at)).stdout)
        self.assertIn('bad', self.txn_keys(at))
        self.assert_ok(self.backup('restore', *flags, at=at))
        self.assertEqual(self.txn_keys(at), 'damaged\tgood\ngone\tnew\nreused\tnew\n')

    def test_a_running_log_backup_can_be_ended(self):
        at = self.serving().address
        running = Background(self, 'backup', 'archive', self.folder, '--every', '1s', '--endpoint', at)
        running.await_line('archived')
        for dry_run in (('--dry-run',), ()):
            self.assert_ok(self.backup('archive', '--end', *dry_run, at=at))
        self.assertIn('has ended this log backup', self.assert_ok(running.finish()).stderr)  # Or systemd restarts it.
        self.assert_error(self.backup('archive', '--end', at=at), 1, 'already ended')

    def test_a_restore_is_verified_and_does_not_resume_over_other_writes(self):
        def begin(prefix):
            restore = Background(self, 'backup', 'restore', self.folder, '--to-prefix', prefix, '--keys', 'txn',
                                 '--rate-mib', '0.01', '--endpoint', at)
            key = wait_until('a key', lambda: [one for one in self.txn_keys(at).split() if one.startswith(prefix)])[0]
            restore.process.send_signal(signal.SIGSTOP)
            commit(at, f'put {key} other')
            return restore, key
        at = self.serving().address
        commit(at, *(f'put k{i:03} {"v" * 200}' for i in range(200)))
        self.put(at, 'raw\tv\n')
        self.assert_ok(self.backup('create', '--file-bytes', '1024', at=at))
        self.assertNotIn('reading the', self.assert_ok(self.backup('restore', '--to-prefix', 'a/', at=at)).stderr)
        restore, key = begin('b/')
        self.assert_error(restore.stop(signal.SIGCONT), 1, key, 'differs from the backup')
        restore, key = begin('c/')
        restore.stop(signal.SIGKILL)
        self.assert_error(self.backup('restore', '--to-prefix', 'c/', at=at), 1, 'with --at', 'you can resume')
        again = ('restore', '--to-prefix', 'c/', '--keys', 'txn', '--json')
        self.assert_error(self.backup(*again, at=at), 1, key, '--overwrite')
        self.assertEqual(json.loads(self.assert_ok(self.backup(*again, '--overwrite', at=at)).stdout)['pairs'], 200)

    def test_a_restored_cluster_has_no_history_before_its_start(self):
        at = self.serving().address
        commit(at, 'put k v')
        self.assert_ok(self.backup('create', at=at))
        watch = ('watch', '--txn', 'k', '--since', self.listed()['backups'][0]['time'], '--until', 'now')
        self.assert_error(run(*watch, at=self.restored()), 1, '--initial')

    def test_prune_does_not_keep_only_empty_backups(self):
        at = self.serving().address
        for change in ('put k v', 'delete k'):
            commit(at, change)
            self.assert_ok(self.backup('create', at=at))
        self.assert_error(self.backup('prune', '--keep', '1'), 1, 'is empty', '--allow-empty')
        planned = self.assert_ok(self.backup('prune', '--keep', '1', '--allow-empty', '--dry-run')).stdout
        self.assertIn('would remove 1 backups', planned)
        self.assert_ok(self.backup('prune', '--keep', '1', '--allow-empty'), planned.replace('would remove', 'removed'))
