"""Returns one application to an earlier time behind a fence, while others keep running."""
import json
import os
import pathlib
import re
import shutil
import signal

import harness
import juicefs
import protos
import wire
from features import NAMES, keyspace_flags, without
from followers import Background, commit, destroy_range, region_of
from harness import endpoints, run, wait_until
from test_backup import BackupTest


class RollbackTest(BackupTest):
    def rollback(self, at, timestamp, *flags, prefix='app/'):
        return run('rollback', '--prefix', prefix, '--to', str(timestamp), *keyspace_flags(harness.enabled.names),
                   *flags, at=at)

    def fences(self, at):
        return json.loads(self.assert_ok(run('fence', 'list', '--json', at=at)).stdout)['fences']


class FromVersions(RollbackTest):
    def test_a_prefix_returns_to_an_earlier_time_and_that_can_be_undone(self):
        at = self.serving().address
        then = commit(at, 'put app/a 1', 'put app/b 1', 'put app/same 1', 'put other 1')
        commit(at, 'put app/a 2', 'delete app/b', 'put app/c 2', 'put other 2')
        after = self.txn_keys(at)
        self.assertIn('write 2 keys and delete 1', self.assert_ok(self.rollback(at, then, '--dry-run')).stdout)
        self.assertEqual(self.txn_keys(at), after)
        done = self.assert_ok(self.rollback(at, then)).stdout
        self.assertIn('wrote 2 keys, deleted 1, and verified all 3', done)
        self.assertEqual(self.txn_keys(at), 'app/a\t1\napp/b\t1\napp/same\t1\nother\t2\n')
        self.assert_ok(self.rollback(at, re.search(r'--to (\d+)', done)[1]))
        self.assertEqual(self.txn_keys(at), after)

        delete = ('delete-range', '--txn', '--prefix', 'app/')
        self.assertIn('delete 3 transactional keys', self.assert_ok(run(*delete, '--dry-run', at=at)).stdout)
        deleted = self.assert_ok(run(*delete, at=at)).stdout
        self.assertEqual(self.txn_keys(at), 'other\t2\n')
        self.assert_ok(self.rollback(at, re.search(r'--to (\d+)', deleted)[1]))
        self.assertEqual((self.txn_keys(at), self.fences(at)), (after, []))

    def test_what_versions_cannot_give_is_refused_and_comes_from_a_backup(self):
        node = self.serving('data', '--raw-history', 'true')
        at = node.address
        commit(at, 'put app/a 1', 'put app/b 1')
        self.put(at, 'app/raw\t1\n')
        self.assert_ok(self.backup('create', at=at))
        then = commit(at, 'put app/c 1')
        self.assert_ok(self.backup('archive', '--once', at=at))
        before = (self.txn_keys(at), self.raw_keys(at))
        self.assert_error(run('rollback', '--to', str(then), at=at), 2, '--prefix')
        self.assert_error(self.rollback(at, '2999-01-01T00:00:00Z'), 2, "the cluster's time is")
        self.assert_error(self.rollback(at, 1800000000), 2, 'stands for 1970')
        self.assert_error(self.rollback(at, '2020-01-01T00:00:00Z', '--keys', 'txn'), 1, 'does not reach back')
        self.assert_error(self.rollback(at, then, prefix='typo/'), 1, 'no such transactional keys')
        self.assert_error(self.rollback(at, then), 1, 'raw keys', '--from')
        self.assert_ok(run('delete', 'app/raw', at=at))
        destroy_range(node, 'app/a', 'app/b')
        self.assert_error(self.rollback(at, then), 1, 'a range deletion', '--from')
        self.assertEqual(self.fences(at), [])
        commit(at, 'put app/d 2')
        self.assert_ok(self.rollback(at, then, '--from', self.folder))
        self.assertEqual((self.txn_keys(at), self.raw_keys(at), self.fences(at)), (*before, []))

    def test_a_minimum_retention_outlasts_the_gc_of_a_client(self):
        at = self.serving().address
        then = commit(at, 'put app/a 1')
        now = commit(at, 'put app/a 2')

        def collect_as_a_client():
            request = protos.encode('pdpb.UpdateGCSafePointRequest', {'safe_point': now})
            self.assertTrue(wire.call(at, '/pdpb.PD/UpdateGCSafePoint', request))
        self.assert_ok(run('gc', '--min-retention', '1h', at=at))
        self.assertIn('at least 1h', run('status', at=at).stdout)
        collect_as_a_client()
        self.assert_ok(self.rollback(at, then, '--dry-run'))
        self.assert_ok(run('gc', '--min-retention', '0s', at=at))
        collect_as_a_client()
        self.assert_error(self.rollback(at, then), 1, 'GC has removed')


class Fences(RollbackTest):
    def test_the_fence_of_a_killed_rollback_outlasts_splits_and_restarts_until_it_is_resumed(self):
        nodes = self.serving_cluster()
        at = endpoints(nodes)
        self.put(at, 'app/raw\t1\n')
        for batch in range(10):
            then = commit(at, *(f'put app/{batch}{i:03} {"v" * 100}' for i in range(200)))
        self.assert_ok(self.backup('create', '--file-bytes', '20000', at=at))
        before, backup = self.txn_keys(at), self.listed()['backups'][0]['id']
        commit(at, 'put app/newer 1')
        after = self.txn_keys(at)
        slow = Background(self, 'backup', 'restore', self.folder, '--prefix', 'app/', '--replace', '--rate', '20KiB/s',
                          '--jobs', '1', *keyspace_flags(harness.enabled.names), '--endpoint', at)
        wait_until('the deletion', lambda: 'app/newer' not in self.txn_keys(at))
        slow.stop(signal.SIGKILL)
        name = self.fences(at)[0]['name']
        self.assertRegex(run('status', at=at).stdout, f'fence:    {name}: .*app/')

        def check_fence():
            for command in ('put app/raw 2', 'delete app/raw', 'cas app/new 1', 'delete-range app b'):
                self.assertIn('fenced for a rollback', run(*command.split(), at=at).stderr)
            for command in ('put app/1 2', 'lock app/1'):
                script = f'begin pessimistic\n{command}\ncommit\n' if 'lock' in command else f'{command}\n'
                self.assertIn('fenced for a rollback', run('txn', at=at, stdin=script).stderr)
            self.assert_ok(run('put', 'other', '1', at=at))
        check_fence()
        self.assert_ok(run('region', 'split', str(region_of(at, 'app/5')['region']), '--txn', '--at', 'app/5', at=at))
        for node in nodes:
            node.kill()
        for node in [node.start() for node in nodes]:
            node.await_serving()
        check_fence()
        self.assert_error(self.rollback(at, then, '--keys', 'txn', prefix='ap'), 1, f'rutile fence lift {name}')

        done = json.loads(self.assert_ok(self.rollback(at, backup, '--from', self.folder, '--json')).stdout)
        self.assertEqual((self.txn_keys(at), self.fences(at)), (before, []))
        self.assert_ok(self.rollback(at, done['undo_timestamp'], '--keys', 'txn'))
        self.assertEqual(self.txn_keys(at), after)

    def test_a_migration_fences_its_destination_until_the_cutover_or_an_operator_lifts_it(self):
        source, target = self.serving('source').address, self.serving('target').address
        harness.await_ingestion(self._all_nodes)
        commit(source, 'put app/a 1')
        directory = ('--dir', self.path('migration'))
        start = Background(self, 'migrate', 'start', '--from', source, '--to', target, '--keys', 'txn', *directory,
                           *harness.side_flags())
        wait_until('the copy', lambda: self.txn_keys(target))
        self.assertIn('fenced for the migration', run('txn', at=target, stdin='put early 1\n').stderr)
        start.stop(signal.SIGKILL)
        self.assert_error(run('fence', 'lift', 'typo', at=target), 1, 'no fence')
        self.assert_ok(run('fence', 'lift', self.fences(target)[0]['name'], at=target))
        self.assertEqual(self.fences(target), [])
        self.assert_ok(run('migrate', 'cutover', '--writers-stopped', *directory))
        commit(target, 'put app/b 1')


@without(*NAMES)
class JuiceFs(RollbackTest):
    def test_a_volume_recovers_from_rm_rf_and_takes_new_writes(self):
        if not juicefs.program():
            self.skipTest(juicefs.NO_PROGRAM)
        at = self.serving().address
        volume = juicefs.Volume(self.scratch, at).format()

        def upload(name):
            os.mkdir(self.path(name))
            self.file(f'{name}/{name}', f'the text of {name}')
            volume.run('sync', self.path(name) + '/', 'jfs://myjfs/files/')
        upload('old')
        then = commit(at, 'put other 1')
        upload('newer')
        if juicefs.can_mount():
            with volume.mounted('mount') as point:
                shutil.rmtree(point / 'files')
        else:
            os.mkdir(self.path('empty'))
            volume.run('sync', '--delete-dst', self.path('empty') + '/', 'jfs://myjfs/files/')
        self.assert_ok(self.rollback(at, then, '--format', 'escaped', prefix=r'myjfs\xfd'))
        volume.fsck()
        upload('newest')
        volume.run('sync', 'jfs://myjfs/files/', self.path('out') + '/')
        self.assertEqual({path.name: path.read_text() for path in pathlib.Path(self.path('out')).iterdir()},
                         {'old': 'the text of old', 'newest': 'the text of newest'})
