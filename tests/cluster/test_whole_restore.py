"""A restore brings back what protects and configures a cluster, and can return one application to an earlier time."""
import json
import os
import pathlib
import re
import shutil

import juicefs
import wire
from features import NAMES, without
from followers import Background
from harness import free_port, page, run, wait_until
from s3_mock import SECRET, MockAws
from test_backup import SMALL_FILES, BackupTest, rows

SOURCES = pathlib.Path(__file__).resolve().parents[2] / 'src'
# These keys of placement describe one cluster's nodes, timestamps or running jobs, or are derived from other state.
TRANSIENT_KEYS = ('backup/', 'cluster_jobs/', 'external_timestamp', 'fences', 'history/', 'jobs/', 'keyspace_gc/',
                  'node_names/', 'replicas_chosen', 'rules_own_learners', 'temporary_limits', 'upgrade_hold/')
GROUPS = '/resource_manager.ResourceManager/'


@without(*NAMES)
class ClusterState(BackupTest):
    def setUp(self):
        super().setUp()
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        self.root, self.flags = ('--token-file', secret), ('--secret-file', secret, '--api-version', 'v2')

    def as_root(self, at, *words):
        return self.assert_ok(run(*words, *self.root, at=at))

    def protected_backup(self):
        """Backs up a cluster in which a user may write one keyspace, and returns its address and the user's flags."""
        at = self.serving('old', *self.flags).address
        bucket = wire.message((1, wire.message((1, wire.message((1, 5000))))))
        wire.call(at, GROUPS + 'AddResourceGroup', wire.message((1, wire.message((1, b'app'), (2, 1), (3, bucket)))))
        token = self.as_root(at, 'access', 'add-user', 'shop', '--token').stdout
        for command in ('keyspace create shop', 'access grant shop write --keyspace shop', 'access assign shop shop',
                        'config set access-control on', 'config set raw-history true', 'node replicas 1',
                        'limit set --keyspace shop --rate 5000', 'put card 4111 --keyspace shop',
                        'rule set orders --txn --keyspace shop --replicas 1', f'backup create {self.folder}'):
            self.as_root(at, *command.split())
        return at, ('--token-file', self.file('token', token), '--keyspace', 'shop')

    def test_a_lost_cluster_comes_back_as_it_was_at_the_restored_time(self):
        old, shop = self.protected_backup()
        for user in ('early', 'late'):
            self.as_root(old, 'access', 'add-user', user)
            self.as_root(old, 'backup', 'archive', self.folder, '--once')
            if user == 'early':
                until = max(path.name[:20] for path in pathlib.Path(self.folder, 'archive').iterdir()).lstrip('0')
        new = self.serving('new', *self.flags).address
        planned = self.as_root(new, 'backup', 'restore', self.folder, '--dry-run').stderr
        self.assertRegex(planned, r'would restore:(\n  .*)*\n  user shop')
        self.assertNotIn('shop', self.as_root(new, 'access', 'show').stdout)

        restored = self.as_root(new, 'backup', 'restore', self.folder, '--at', until).stderr
        self.assertIn('resource group app', restored)
        self.assertNotIn('left out', restored)
        self.assert_error(run('get', 'card', '--keyspace', 'shop', at=new), 1, 'access denied')
        self.assert_ok(run('get', 'card', *shop, at=new), '4111\n')
        self.assertEqual(re.findall('early|late', self.as_root(new, 'access', 'show').stdout), ['early'])
        for command, text in (('rule list', 'orders'), ('limit list', '5000'), ('config show raw-history', 'true'),
                              ('node list --json', '"replicas":1')):
            self.assertIn(text, self.as_root(new, *command.split()).stdout)

    def test_keys_lose_their_protection_only_on_request_and_a_cluster_in_use_keeps_its_state(self):
        old, shop = self.protected_backup()
        unsecured = self.serving('open', '--api-version', 'v2').address
        self.assert_error(self.backup('restore', at=unsecured), 1, 'no key was restored', '--cluster-state skip')
        self.assert_ok(self.backup('restore', '--cluster-state', 'skip', at=unsecured))
        self.assert_ok(run('get', 'card', '--keyspace', 'shop', at=unsecured), '4111\n')

        used = self.serving('used', *self.flags, '--access-control', 'on').address
        for command in ('keyspace create bank', 'put key 1 --keyspace bank', 'config set raw-history false'):
            self.as_root(used, *command.split())
        restore = ('backup', 'restore', self.folder, '--overwrite')
        self.assertRegex(self.as_root(used, *restore).stderr, r'left out, because .*:(\n  .*)*\n  user shop')
        self.assert_error(run('get', 'card', *shop, at=used), 1, 'access denied')
        added = self.as_root(used, *restore, '--cluster-state', 'add').stderr
        self.assertIn('raw-history true, because the cluster has another', added)
        self.assertIn('the placement rules, because they name keys', added)
        self.assert_ok(run('get', 'card', *shop, at=used), '4111\n')
        self.assert_error(run('get', 'key', *shop[:3], 'bank', at=used), 1, 'access denied')

        self.as_root(old, 'access', 'add-user', 'late')
        self.as_root(old, 'backup', 'archive', self.folder, '--once')
        shutil.rmtree(pathlib.Path(self.folder, 'state'))
        self.assertIn('is missing', self.backup('verify').stdout)
        self.assertIn('no key was restored', run(*restore, '--at', 'latest', *self.root, at=used).stderr)

    def test_every_reserved_key_is_backed_up_or_listed_as_transient(self):
        def keys_in(paths):
            return {key for path in paths for key in re.findall(r'"/rutile/([^"]+)"', path.read_text())}
        backed_up = tuple(keys_in([SOURCES / 'api/admin/state_export.cc']))
        used = keys_in(path for path in SOURCES.glob('**/*.[ch]*') if not path.stem.endswith('_test'))
        self.assertGreater(len(used), 10)
        self.assertEqual([key for key in used if not key.startswith(backed_up + TRANSIENT_KEYS)], [])


@without(*NAMES)
class Locations(BackupTest):
    def test_status_says_what_can_be_restored_and_warns_of_a_gap(self):
        port = free_port()
        at = self.serving('data', '--status-listen', f'127.0.0.1:{port}').address

        def await_status(text):
            wait_until(text, lambda: text in run('status', at=at).stdout)
        self.put(at, 'key\t1\n')
        self.assert_ok(self.backup('create', at=at))
        await_status('restore:  the backup of')
        Background(self, 'backup', 'archive', self.folder, '--every', '1s', '--endpoint', at)
        await_status('restore:  any time from')
        self.assert_ok(run('config', 'set', 'raw-history', 'true', at=at))
        await_status('has a gap')
        self.assertRegex(page(port, '/metrics'), rb'\nrutile_log_backup_gap\S+ 1\n')
        self.assertIn('has a gap', run('doctor', at=at).stdout)
        self.assert_ok(self.backup('create', at=at))
        wait_until('the gap to close', lambda: 'has a gap' not in run('status', at=at).stdout)

    def test_a_location_whose_backups_have_vanished_is_an_error(self):
        at = self.serving().address
        self.assert_ok(self.backup('create', at=at))
        shutil.rmtree(self.folder)
        for words in (['create'], ['archive', '--once']):
            self.assert_error(self.backup(*words, at=at), 1, 'has no backups', '--start-over')
        self.assertFalse(os.path.exists(self.folder))
        self.assert_ok(self.backup('create', '--start-over', at=at))
        self.assert_ok(self.backup('create', at=at))

    def test_an_immutable_bucket_takes_backups_and_a_log_backup(self):
        aws = MockAws(self)
        aws.fault = lambda request: (request.command != 'GET' and request.url.path[len('/bucket/'):] in aws.objects
                                     and request.refuse(403, 'AccessDenied'))
        os.environ.update(AWS_ACCESS_KEY_ID='static', AWS_SECRET_ACCESS_KEY=SECRET)
        self.folder = 's3://bucket/cluster'
        at = self.serving().address
        pairs = rows('row', 5000)
        self.put(at, pairs)
        killed = self.start_backup(at, '0.02')
        wait_until('a data file', lambda: any('/data/' in name for name in list(aws.objects)))
        killed.kill()
        killed.wait()
        for _ in range(2):
            self.assert_ok(self.backup('create', *SMALL_FILES, at=at))
        for value in '123':
            self.commit(at, f'put key {value}\n')
            self.assert_ok(self.backup('archive', '--once', at=at))
        self.assert_ok(self.backup('verify'))
        self.assertNotIn('unfinished', self.listed())
        restored = self.restored('--at', 'latest')
        self.assertEqual((self.raw_keys(restored), self.txn_keys(restored)), (pairs, self.txn_keys(at)))

        aws.fault = lambda request: False  # The retention period has passed.
        self.assert_ok(self.backup('prune', '--keep', '1'))
        self.assertEqual([name for name in aws.objects if '/locks/' in name], [])


@without(*NAMES)
class Replacement(BackupTest):
    def test_a_prefix_returns_to_the_backup_and_that_can_be_undone(self):
        at = self.serving().address
        self.commit(at, 'put app/a 1\nput app/b 1\nput other 1\n')
        self.assert_ok(self.backup('create', at=at))
        before = self.txn_keys(at)
        self.commit(at, 'put app/a 2\ndelete app/b\nput app/c 2\nput other 2\n')
        self.assert_ok(self.backup('archive', '--once', at=at))
        after = self.txn_keys(at)
        self.put(at, 'app/raw\t1\nkept\t1\n')

        replace = ('restore', '--prefix', 'app/', '--replace')
        self.assert_error(self.backup(*replace[:3], at=at), 1, 'Give --replace')
        self.assert_error(self.backup('restore', '--replace', at=at), 2, '--prefix')
        self.assert_error(self.backup('restore', '--prefix', 'typo', '--replace', at=at), 1, 'no matching key')
        self.assertIn('in place of 3 pairs', self.assert_ok(self.backup(*replace, '--dry-run', at=at)).stdout)
        self.assertEqual(self.txn_keys(at), after)
        done = self.assert_ok(self.backup(*replace, '--json', at=at))
        self.assertEqual(json.loads(done.stdout)['pairs'], 2)
        self.assertEqual((self.txn_keys(at), self.raw_keys(at)), (before.replace('other\t1', 'other\t2'), 'kept\t1\n'))

        self.assert_ok(self.backup('archive', '--once', at=at))
        undo = re.search(r'repeat the command with --at (\d+)', done.stderr)[1]
        self.assert_ok(self.backup(*replace, '--at', undo, at=at))
        self.assertEqual(self.txn_keys(at), after)

    def test_a_juicefs_volume_recovers_from_a_deletion_and_takes_new_writes(self):
        if not juicefs.program():
            self.skipTest(juicefs.NO_PROGRAM)
        at = self.serving().address
        volume = juicefs.Volume(self.scratch, at).format()

        def upload(name):
            os.mkdir(self.path(name))
            self.file(f'{name}/{name}', f'the text of {name}')
            volume.run('sync', self.path(name) + '/', 'jfs://myjfs/files/')
        upload('old')
        self.assert_ok(self.backup('create', at=at))
        upload('newer')
        os.mkdir(self.path('empty'))
        volume.run('sync', '--delete-dst', self.path('empty') + '/', 'jfs://myjfs/files/')
        self.assert_ok(self.backup('restore', '--format', 'escaped', '--prefix', r'myjfs\xfd', '--replace', at=at))
        volume.fsck()
        upload('newest')
        volume.run('sync', 'jfs://myjfs/files/', self.path('out') + '/')
        self.assertEqual({path.name: path.read_text() for path in pathlib.Path(self.path('out')).iterdir()},
                         {'old': 'the text of old', 'newest': 'the text of newest'})
