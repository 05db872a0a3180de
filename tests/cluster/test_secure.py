"""A cluster from `rutile init`, and the protection that no single node or client can undo."""
import json
import pathlib
import shutil
import subprocess

import harness
import juicefs
import releases
import wire
from certificates import TlsTest
from features import NAMES, without
from followers import Background
from harness import NEWEST_VERSION, ClusterTest, free_port, page, run, wait_until


@without(*NAMES)
class Prepared(TlsTest):
    def init(self, names, *flags):
        self.directory, self.ports = self.path('cluster'), {name: free_port() for name in names}
        self.admin = ('--credentials', f'{self.directory}/users/admin/credentials.toml')
        return run('init', self.directory, *(f'{name}=127.0.0.1:{port}' for name, port in self.ports.items()), *flags)

    def serve(self, name):
        """Starts a node from a copy of its directory, and returns its status port."""
        copy, port = shutil.copytree(f'{self.directory}/nodes/{name}', self.path(name)), free_port()
        Background(self, 'serve', '--config', f'{copy}/rutile.toml', '--status-listen', f'127.0.0.1:{port}')
        return port

    def problems(self):
        return run('status', *self.admin).stdout

    def test_three_commands_give_a_secured_cluster_and_one_more_does_each_routine_job(self):
        self.assert_ok(self.init(['n1', 'n2', 'n3']))
        status_port = [self.serve(name) for name in self.ports][0]
        self.assert_ok(run('status', '--wait', '1m', *self.admin))
        self.assertIn(f'version {NEWEST_VERSION}', run('upgrade', 'show', *self.admin).stdout)
        findings = json.loads(run('doctor', '--json', *self.admin).stdout)['findings']
        self.assertEqual([f['level'] for f in findings if f['check'] in ('tls', 'access_control', 'encryption')],
                         ['ok'] * 9)
        self.assertRegex(page(status_port, '/metrics'), rb'chain_expiry_timestamp_seconds [1-9]')
        with self.assertRaisesRegex(OSError, '403'):
            page(status_port, '/pd/api/v1/regions')
        self.assert_error(self.init(['n1']), 1, 'not empty')

        self.assert_error(run('cert', 'issue', self.directory, 'shop'), 2, '--prefix')
        shop = self.assert_ok(run('cert', 'issue', self.directory, 'shop', '--prefix', 'shop/')).stdout.strip()
        widened = run('cert', 'issue', self.directory, 'shop', '--all-keys', *self.admin)
        self.assert_error(widened, 1, 'other permissions')
        self.assertNotEqual(run('cert', 'issue', self.directory, 'lost', '--keyspace', 'none').returncode, 0)
        self.assert_ok(run('put', 'shop/1', 'v', '--credentials', shop))
        self.assert_error(run('get', 'bank/1', '--credentials', shop), 1, "user 'shop' lacks")

        self.assert_ok(run('cert', 'add-node', self.directory, f'n4=127.0.0.1:{free_port()}'))
        self.serve('n4')
        wait_until('the new node', lambda: 'n4' in run('node', 'list', *self.admin).stdout)

        def expiry():
            return page(status_port, '/metrics').split(b'\nrutile_certificate_expiry_timestamp_seconds')[1].split()[0]
        before = expiry()
        renewed = self.assert_ok(run('cert', 'renew', self.directory, '--valid-for', '700d'))
        self.assertEqual(len(renewed.stdout.split()), 6)
        shutil.copy(f'{self.directory}/nodes/n1/cert.pem', self.path('n1'))
        wait_until('the new certificate', lambda: expiry() != before)
        self.assert_ok(run('get', 'shop/1', '--credentials', shop), 'v\n')

        self.openssl('req', '-x509', '-key', 'n1/key.pem', '-CA', 'cluster/ca.pem', '-CAkey', 'cluster/ca.key',
                     '-subj', '/CN=n1', '-addext', 'subjectAltName=IP:127.0.0.1',
                     '-addext', 'extendedKeyUsage=serverAuth', '-out', 'n1/cert.pem')
        wait_until('the certificate to be refused', lambda: 'clientAuth' in self.problems())
        self.assert_error(run('config', 'check', '--config', self.path('n1/rutile.toml')), 2, 'clientAuth')

        self.assertEqual(self.assert_ok(run('access', 'remove-user', 'shop', *self.admin)).stderr, '')
        self.assertIn('valid again', run('cert', 'issue', self.directory, 'shop', '--prefix', 'shop/').stderr)
        self.assertIn('no administrator would', run('access', 'remove-user', 'admin', '--dry-run', *self.admin).stderr)
        self.assertIn('no administrator is left', run('access', 'unassign', 'admin', 'admin', *self.admin).stderr)
        secret = ('--token-file', f'{self.directory}/secret')
        self.assert_ok(run('access', 'assign', 'admin', 'admin', *self.admin, *secret))
        self.assert_ok(run('access', 'show', *self.admin))

    def test_a_node_that_its_peers_would_no_longer_accept_makes_other_stops_unsafe(self):
        self.assert_ok(self.init(['n1', 'n2', 'n3']))
        for name in self.ports:
            self.serve(name)
        self.assert_ok(run('status', '--wait', '1m', *self.admin))
        self.assert_ok(run('node', 'can-stop', 'n3', '--wait', '1m', *self.admin))

        def trust_new_ca(*directories):
            for directory in directories:
                with open(self.path(f'{directory}/ca.pem'), 'a') as trusted:
                    trusted.write(pathlib.Path(self.path('new/ca.pem')).read_text())
        self.assert_ok(run('init', self.path('new'), f'n1=127.0.0.1:{self.ports["n1"]}'))
        trust_new_ca('n1', 'cluster/users/admin')
        for name in ('cert.pem', 'key.pem'):
            shutil.copy(self.path(f'new/nodes/n1/{name}'), self.path('n1'))
        wait_until('the problem', lambda: 'n2 cannot open a new connection to n1' in self.problems())
        self.assert_error(run('node', 'can-stop', 'n3', *self.admin), 4)
        trust_new_ca('n2', 'n3')
        self.assert_ok(run('status', '--wait', '1m', *self.admin))

    def test_an_outside_ca_signs_and_bad_input_leaves_nothing(self):
        ca = ('--ca-cert', self.authority('ours'), '--ca-key', self.path('ours.key'))
        self.authority('other')
        self.assert_error(self.init(['n1'], *ca[:3], self.path('other.key')), 2, "CA's key")
        for node in ('n1', '../n1=host', 'n1=0.0.0.0', 'n1=a"b', 'n1=host:99999'):
            self.assert_error(run('init', self.directory, node), 2)
        self.assert_error(run('init', self.directory, 'n1=host:20160', 'n2=host:20180'), 2, 'status port')
        self.assert_ok(self.init(['n1'], *ca))
        self.serve('n1')
        self.assert_ok(run('status', '--wait', '1m', *self.admin))
        source = self.serving('source').address
        self.assert_ok(run('put', 'k', 'v', at=source))
        self.assert_ok(run('copy', '--from', source, '--to', f'127.0.0.1:{self.ports["n1"]}', '--keys', 'raw',
                           '--to-credentials', self.admin[1], '--state', self.path('state')))
        self.assert_ok(run('get', 'k', *self.admin), 'v\n')
        self.assertEqual(pathlib.Path(self.path('n1/ca.pem')).read_text(), pathlib.Path(ca[1]).read_text())

    def test_juicefs_runs_on_a_secured_playground_with_rights_to_its_prefix(self):
        if not juicefs.program():
            self.skipTest(juicefs.NO_PROGRAM)
        playground = Background(self, 'playground', '--secure', '--nodes', '1', '--dir', self.path('play'))
        playground.await_line('RUTILE_CREDENTIALS')
        self.assert_ok(run('cert', 'issue', self.path('play/secure'), 'files', '--prefix', 'myjfs'))
        user = pathlib.Path(self.path('play/secure/users/files'))
        endpoint = (user / 'credentials.toml').read_text().split('"')[1]
        files = f'ca={user}/ca.pem&cert={user}/cert.pem&key={user}/key.pem'
        volume = juicefs.Volume(self.scratch, endpoint, query=files)
        for words in (['format', '--bucket', self.path('blocks'), volume.url, 'myjfs'],
                      ['sync', f'{user}/', 'jfs://myjfs/'], ['sync', 'jfs://myjfs/', self.path('out') + '/']):
            result = subprocess.run([juicefs.program(), *words], env=volume.environment, capture_output=True, text=True,
                                    timeout=harness.PATIENCE_SECONDS)
            self.assertEqual(result.returncode, 0, result.stderr)
        self.assertEqual(pathlib.Path(self.path('out/ca.pem')).read_text(), (user / 'ca.pem').read_text())


@without(*NAMES)
class ClusterState(ClusterTest):
    def test_a_node_without_the_flag_enforces_access_and_the_secret_rotates_without_restarts(self):
        old, new = 'the-old-secret-of-this-cluster\n', 'the-new-secret-of-this-cluster\n'
        secret = self.file('secret', old)
        first = self.serving('n1', '--replicas', '1', '--secret-file', secret, '--access-control', 'on')
        second = self.node('n2', '--join', first.address, '--secret-file', secret, '--access-control', 'off', name='n2')
        second.start().await_listening()
        root = ('--token-file', secret)
        self.assert_error(run('config', 'set', 'log-level', 'warn', at=second.address), 1, 'access denied')
        wait_until('the mode to be stored', lambda: 'is ignored' in second.output())
        self.assert_error(run('config', 'set', 'access-control', 'off', *root, at=first.address), 1, 'that flag')

        for step, text in enumerate((old + new, new + old, new), 1):
            self.file('secret', text)
            for node in (first, second):
                wait_until('the reload', lambda: node.output().count('reloaded the secrets') >= step)
        self.assert_error(run('get', 'k', '--token-file', self.file('old', old), at=first.address), 1, 'access denied')
        second.stop()
        second.start().await_listening()
        self.assert_ok(run('status', '--wait', '1m', *root, at=first.address))

    def test_etcd_calls_do_not_change_the_reserved_keys(self):
        at = self.serving().address
        self.assert_ok(run('txn', at=at, stdin='put k v\n'))
        self.assert_ok(run('backup', 'create', self.path('backups'), at=at))

        def keys():
            found = wire.fields(wire.call(at, '/etcdserverpb.KV/Range', wire.message((1, b'/'), (2, b'0'))))
            return {wire.fields(pair)[1][0] for pair in found.get(2, [])}
        own = keys()
        self.assertTrue(any(key.startswith(b'/rutile/backup/') for key in own))
        for key in (b'/a', b'/rutile/jobs/x', b'/rutile0', b'/z'):
            wire.call(at, '/etcdserverpb.KV/Put', wire.message((1, key), (2, b'1')))
        wire.call(at, '/meta_storagepb.MetaStorage/Put', wire.message((2, b'/rutile/replicas_chosen'), (3, b'1')))
        self.assertEqual(keys() - own, {b'/a', b'/rutile0', b'/z'})
        deleted = wire.call(at, '/etcdserverpb.KV/DeleteRange', wire.message((1, b'/'), (2, b'0')))
        self.assertEqual(wire.fields(deleted)[2], [3])
        for key, end in ((b'/', b'\0'), (b'/rutile/', b'/rutile0'), (b'/rutile/backup/', b'/s'), (min(own), b'')):
            deletion = wire.message((1, key), (2, end))
            wire.call(at, '/etcdserverpb.KV/Txn', wire.message((2, wire.message((3, deletion)))))
            if end:
                wire.call(at, '/meta_storagepb.MetaStorage/Delete', wire.message((2, key), (3, end)))
        self.assertEqual(keys(), own)

    def test_the_hold_of_a_flag_outlasts_its_node(self):
        old = self.serving('n1', '--cluster-version', '6', '--replicas', '1')
        new = self.serving('n2', '--join', old.address, name='n2')
        wait_until('the hold', lambda: 'held until' in run('upgrade', 'show', at=old.address).stdout)
        self.assert_error(run('upgrade', 'finalize', at=old.address), 1, 'does not support')
        self.assert_ok(run('node', 'replace', 'n1', 'n2', at=new.address))
        wait_until('only the hold to remain',
                   lambda: 'would raise' in run('upgrade', 'finalize', '--dry-run', at=new.address).stdout)
        self.assertEqual(new.status()['cluster_version'], 6)
        self.assertIn(f'version {NEWEST_VERSION}', self.assert_ok(run('upgrade', 'finalize', at=new.address)).stdout)

    def test_gc_keeps_versions_for_the_longest_life_of_any_node(self):
        def safe_point():
            return first.status()['garbage']['safe_point']
        first = self.serving('n1', '--replicas', '1', '--gc-life', '1s', '--gc-interval', '100ms')
        wait_until('GC to run', safe_point)
        second = self.serving('n2', '--join', first.address, '--gc-life', '1h', name='n2')
        self.assertIn('differ in gc-life', run('doctor', at=first.address).stdout)

        def is_standing():
            before, until = safe_point(), first.status()['uptime_seconds'] + 4
            wait_until('many rounds', lambda: first.status()['uptime_seconds'] > until)
            return safe_point() == before
        wait_until('the safe point to stand', is_standing)
        held = safe_point()
        second.stop()
        first.stop()
        first.start().await_serving()
        wait_until('the safe point to be known', safe_point)
        self.assertTrue(is_standing(), 'a restart has forgotten the node that is down')
        self.assertEqual(safe_point(), held)
        second.flags = ('--join', first.address, '--gc-life', '1s')
        second.start()
        wait_until('GC to go on', lambda: safe_point() > held)

    def test_the_last_release_keeps_the_records_of_its_jobs(self):
        old = releases.binary(releases.LAST)
        source, target = self.serving('source').address, self.serving('target').address

        def run_old(*words):
            return self.assert_ok(subprocess.run([old, *words], capture_output=True, text=True,
                                                 timeout=harness.PATIENCE_SECONDS))
        self.assert_ok(run('txn', at=source, stdin='put k 1\n'))
        run_old('backup', 'create', self.path('backups'), '--endpoint', source)
        for value in ('2', '3'):
            self.assert_ok(run('txn', at=source, stdin=f'put k {value}\n'))
            run_old('backup', 'archive', self.path('backups'), '--once', '--endpoint', source)
        own = wire.call(source, '/etcdserverpb.KV/Range', wire.message((1, b'/rutile/'), (2, b'/rutile0')))
        self.assertIn(b'log_checkpoint', own)
        run_old('backup', 'archive', self.path('backups'), '--end', '--endpoint', source)
        run_old('copy', '--from', source, '--to', target, '--keys', 'txn', '--state', self.path('state'))
        self.assertIn('3', self.assert_ok(run('txn', at=target, stdin='get k\n')).stdout)
        self.assert_ok(run('backup', 'restore', self.path('backups'), '--at', 'latest', '--overwrite', at=target))
        self.assertIn('3', self.assert_ok(run('txn', at=target, stdin='get k\n')).stdout)

    def test_the_replicas_flag_applies_to_a_first_node_and_is_reported_on_others(self):
        first = self.serving('n1', '--replicas', '5')
        second = self.serving('n2', '--join', first.address, '--replicas', '3', name='n2')
        wait_until('the warning', lambda: 'because the cluster has 5' in run('status', at=second.address).stdout)
