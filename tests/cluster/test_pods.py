"""Installs the Helm chart on a real control plane, and runs its pods as processes (see kubelet.py)."""
import contextlib
import datetime
import json
import os
import pathlib
import re
import shutil
import subprocess
import unittest
import urllib.error

import harness
import releases
from certificates import TlsTest
from control_plane import CHART, CORE, ROOT, TOOLS, ControlPlane, needs_tools, run_tool
from features import NAMES, without
from harness import PATIENCE_SECONDS, wait_until
from kubelet import Kubelet
from namespaces import Bridge, in_namespace
from test_chart import EARLIER_MANIFEST, MANIFEST

SECURE = ('tls.secretName=nodes', 'accessControl.secretName=access', 'encryption.secretName=disk',
          'backup.keySecretName=backup')
TIMEOUT = f'--timeout={2 * PATIENCE_SECONDS}s'
WRITER = '''trap exit TERM; n=0
while true; do n=$((n + 1)); rutile put "w$n" v --timeout 1m && echo "acknowledged w$n"; sleep 0.5; done'''
# It makes an administrator's call with the address and the certificate that TiDB would use.
TIDB_STAND_IN = r'''#!/bin/sh -e
for word; do case $word in --path=*) path=${word#*=} ;; --config=*) config=${word#*=} ;; esac; done
file() { sed -n "s/^security.cluster-ssl-$1 = \"\(.*\)\"/\1/p" "$config"; }
rutile access show --endpoint "$path" --tls-ca "$(file ca)" --tls-cert "$(file cert)" --tls-key "$(file key)"
exec httpd -f -p 4000 -h /tmp
'''


def image(binary):
    scripts = [ROOT / 'packaging/scheduled-backup', *(ROOT / 'packaging/container').iterdir()]
    return {'rutile': binary, **{path.name: path for path in scripts if os.access(path, os.X_OK)}}


def has_sandbox():
    probe = 'bwrap --unshare-user --unshare-pid --bind / / --proc /proc --dev /dev busybox true'.split()
    return shutil.which('bwrap') and subprocess.run(probe, capture_output=True).returncode == 0


@needs_tools
@unittest.skipUnless(has_sandbox(), 'bubblewrap cannot run busybox here')
@without(*NAMES)  # The chart configures the nodes.
class PodTest(TlsTest):
    kubelet = None

    def start_kubernetes(self):
        self.api = ControlPlane(self)
        self.api.start_controllers()
        self.kubelet = Kubelet(self, self.api, {'rutile': image(harness.binary), 'rutile:next': image(harness.binary),
                                                'kubectl': {'kubectl': TOOLS / 'kubectl'}})
        self.authority('ca')
        self.add_certificate('nodes', 'DNS:*.rutile.test.svc,DNS:rutile-client.test.svc,DNS:rutile-client')
        for name, entry in (('access', 'secret'), ('disk', 'key'), ('backup', 'key')):
            self.add_secret(name, {entry: os.urandom(64).hex('\n', 32)})  # Two lines, as during a rotation.

    def node_reports(self):
        return [f'{pod.name} {pod.exit_codes}: {line}' for pod in (self.kubelet.pods if self.kubelet else ())
                for line in pod.log().splitlines()[-3:]]

    def add_secret(self, name, entries):
        self.api.call('POST', f'{CORE}/secrets', {'metadata': {'name': name}, 'stringData': entries})

    def add_certificate(self, name, hosts):
        self.certificate(name, 'ca', hosts)
        files = {'ca.crt': 'ca.pem', 'tls.crt': f'{name}.pem', 'tls.key': f'{name}.key'}
        self.add_secret(name, {entry: pathlib.Path(self.path(file)).read_text() for entry, file in files.items()})

    def kubectl(self, *arguments, stdin=None):
        return self.assert_ok(run_tool(self, 'kubectl', *arguments, stdin=stdin))

    def install(self, *values, flags=()):
        self.assert_ok(run_tool(self, 'helm', 'install', 'rutile', CHART, '--wait', TIMEOUT, *flags,
                                '--set', ','.join(('image=rutile', 'minReadySeconds=1', *values))))
        self.await_rollout()

    def try_upgrade(self, *values):
        return run_tool(self, 'helm', 'upgrade', 'rutile', CHART, TIMEOUT, '--reuse-values', '--set', ','.join(values))

    def upgrade(self, *values):
        self.assert_ok(self.try_upgrade(*values))
        self.await_rollout()

    def stateful_set(self):
        return self.api.get('/apis/apps/v1/namespaces/test/statefulsets/rutile')

    def await_rollout(self):
        def has_updated(count):
            found = self.stateful_set()
            return (found['status'].get('observedGeneration') == found['metadata']['generation']
                    and found['status'].get('updatedReplicas', 0) >= count)

        size = self.stateful_set()['spec']['replicas']
        for count in range(1, size + 1):
            wait_until(f'{count} updated pods', lambda: has_updated(count))
        wait_until('all pods to be ready', lambda: self.stateful_set()['status']['replicas'] == size and all(
            pod and pod.is_ready and not pod.is_deleted.is_set() for pod in map(self.pod, range(size))))

    def pod(self, ordinal):
        return self.kubelet.pod(f'rutile-{ordinal}')

    def rutile(self, *arguments):
        return self.assert_ok(self.pod(0).exec('rutile', *arguments, '--timeout=1m')).stdout

    def stores(self):
        """Waits until the cluster is healthy, and returns the store id of each node."""
        def list_if_healthy():
            listed = self.pod(0).exec('rutile', 'node', 'list', '--json')
            return listed.returncode == 0 and json.loads(listed.stdout)['nodes']
        return {node['name']: node['store_id'] for node in wait_until('a healthy cluster', list_if_healthy)}

    def assert_zones_are_the_machines(self):
        zones = {f'rutile-{n}': {'zone': self.pod(n).spec['nodeName'][-1]} for n in range(3)}
        self.assertCountEqual([labels['zone'] for labels in zones.values()], 'abc')
        wait_until('the zones', lambda: json.loads(self.rutile('node', 'label', '--json')) == zones)

    def run_job(self, task):
        """Runs a CronJob once, and returns the result of its first attempt."""
        name = f'job{len(self.kubelet.pods)}'
        self.kubectl('create', 'job', name, f'--from=cronjob/rutile-{task}')
        pod = wait_until('the job to start', lambda: self.kubelet.pod(f'{name}-'))
        self.assertTrue(pod.has_ended.wait(4 * PATIENCE_SECONDS))  # A backup lowers its priority.
        self.kubectl('delete', 'job', name)
        return subprocess.CompletedProcess(task, pod.exit_codes[0], '', pod.log())

    def evict(self, ordinal):
        """Returns whether the disruption budget has allowed it."""
        try:
            return self.api.call('POST', f'{CORE}/pods/rutile-{ordinal}/eviction', {
                'apiVersion': 'policy/v1', 'kind': 'Eviction', 'metadata': {'name': f'rutile-{ordinal}'}})
        except urllib.error.HTTPError as error:
            self.assertEqual(error.code, 429)
            return False

    def recreate(self, *ordinals, lose_volumes=False):
        old = [self.pod(ordinal) for ordinal in ordinals]
        self.take_down(*ordinals)
        if lose_volumes:
            self.kubectl('delete', 'pvc', '--wait=false', *(f'data-{pod.name}' for pod in old))
        self.kubectl('delete', 'pod', '--wait=false', *(pod.name for pod in old))
        wait_until('new pods', lambda: not set(old) & set(map(self.pod, ordinals)))

    def take_down(self, *ordinals):
        for ordinal in ordinals:
            self.pod(ordinal).is_down = True
        wait_until('the pods to fail', lambda: not any(self.pod(ordinal).is_ready for ordinal in ordinals))

    @contextlib.contextmanager
    def writes(self):
        """Writes from a pod with the backup's credentials. No acknowledged write may be lost."""
        job = self.api.get('/apis/batch/v1/namespaces/test/cronjobs/rutile-backup')['spec']['jobTemplate']
        spec = job['spec']['template']['spec']
        spec['containers'][0].update(image='rutile', command=['sh', '-c', WRITER])
        self.api.call('POST', f'{CORE}/pods', {'metadata': {'name': 'writer'}, 'spec': spec})
        writer = wait_until('the writer', lambda: self.kubelet.pod('writer'))

        def await_write():
            before = writer.log().count('acknowledged w')
            wait_until('a write', lambda: writer.log().count('acknowledged w') > before)

        await_write()
        yield writer
        await_write()
        self.kubectl('delete', 'pod', 'writer')
        acknowledged = set(re.findall(r'acknowledged (w\d+)', writer.log()))
        self.assertEqual(acknowledged - set(self.rutile('scan', '--prefix=w').split()), set())


class Lifecycle(PodTest):
    @in_namespace(Bridge.SETUP)
    def test_a_secure_cluster_grows_upgrades_shrinks_and_grows_again_under_writes(self):
        self.start_kubernetes()
        self.install(*SECURE, 'zones.required=true')
        self.assert_zones_are_the_machines()
        self.assertTrue(self.pod(0).passes('livenessProbe'))
        self.assertTrue((self.kubelet.volume('data-rutile-0') / 'data/KEYS').exists())
        self.assert_error(self.pod(0).exec('env', '-u', 'RUTILE_TOKEN_FILE', 'rutile', 'put', 'k', 'v'), 1, 'user')
        with self.writes():
            founder = self.pod(2)
            self.upgrade('replicas=4')
            self.assertIs(self.pod(2), founder)
            stores, old = self.stores(), [self.pod(n) for n in range(4)]

            self.upgrade('image=rutile:next')
            self.assertEqual([pod.exit_codes[-1] for pod in old], [0] * 4)
            self.assertTrue(any('["leader transferred"] [reason=shutdown]' in pod.log() for pod in old))
            self.assertEqual(self.stores(), stores)
            self.assertIn('held until', self.rutile('upgrade', 'show'))
            self.assertIn('not held', self.rutile('upgrade', 'finalize'))

            self.upgrade('replicas=3')
            self.assertIn('this node was removed', self.pod(3).log())
            self.assertCountEqual(self.stores(), ['rutile-0', 'rutile-1', 'rutile-2'])

            self.upgrade('replicas=4')
            self.assertNotEqual(self.stores()['rutile-3'], stores['rutile-3'])
        self.assert_ok(self.run_job('backup'))


class Scaling(PodTest):
    def nodes(self):
        return json.loads(self.pod(0).exec('rutile', 'node', 'list', '--json', '--timeout=1m').stdout)['nodes']

    def fill(self):
        self.assert_ok(self.pod(0).exec(
            'sh', '-c', 'head -c 600000 /dev/urandom | base64 -w 400 | awk \'{print "k" NR, $0}\' | '
                        'rutile batch-put - --timeout 1m'))
        wait_until('replicas on all nodes', lambda: all(node['regions'] > 1 for node in self.nodes()))

    @in_namespace(Bridge.SETUP)
    def test_a_scale_in_that_outlasts_helm_is_canceled_or_repeated(self):
        def limit_moves(limit):
            body = json.dumps({'replica-schedule-limit': limit, 'region-schedule-limit': limit})
            self.assert_ok(self.pod(0).exec('wget', '-qO-', '--post-data', body, 'localhost:20180/pd/api/v1/config'))

        def start_scale_in():
            result = run_tool(self, 'helm', 'upgrade', 'rutile', CHART, '--reuse-values', '--set=replicas=3',
                              '--timeout=10s')
            self.assert_error(result, 1, 'rutile-scale-in')
            wait_until('the node to leave', lambda: any(node['state'] == 'leaving' for node in self.nodes()))
            self.assertEqual(self.stateful_set()['spec']['replicas'], 4)

        self.start_kubernetes()
        self.install('replicas=4', 'settings.region-bytes=64KiB')
        self.fill()
        limit_moves(0)
        start_scale_in()
        self.kubectl('delete', 'job/rutile-scale-in', '--cascade=foreground')
        self.rutile('node', 'resume', 'rutile-3')
        wait_until('the node to stay', lambda: all(node['state'] != 'leaving' for node in self.nodes()))
        start_scale_in()
        limit_moves(64)
        self.upgrade('replicas=3')
        self.assertEqual(len(self.stores()), 3)

    @in_namespace(Bridge.SETUP)
    def test_an_unsafe_scale_in_changes_nothing_and_a_repair_is_not_blocked(self):
        self.start_kubernetes()
        self.install('replicas=5')
        stores = self.stores()
        self.rutile('node', 'replicas', '5')
        self.assert_error(self.try_upgrade('replicas=4'), 1, 'rutile-scale-in')
        self.assertIn('regions have 5 replicas', self.kubelet.pod('rutile-scale-in').log())

        self.take_down(*range(5))
        self.assert_error(self.try_upgrade('replicas=3'), 1, 'rutile-scale-in')
        self.assertIn('cannot scale in', self.kubelet.pod('rutile-scale-in').log())
        self.assertEqual(self.stateful_set()['spec']['replicas'], 5)
        self.assert_ok(self.try_upgrade('backup.keep=3'))
        self.recreate(*range(5))
        self.await_rollout()
        self.assertEqual(self.stores(), stores)

    @in_namespace(Bridge.SETUP)
    def test_a_rollback_decommissions_even_a_dead_node_and_only_new_pods_rejoin(self):
        self.start_kubernetes()
        self.install('settings.region-bytes=64KiB')
        with self.writes():
            self.upgrade('replicas=5')
            self.fill()
            self.stores()
            self.take_down(4)
            self.assert_ok(run_tool(self, 'helm', 'rollback', 'rutile', 1, TIMEOUT))
            self.await_rollout()
            self.assertEqual(len(self.stores()), 3)
            self.upgrade('replicas=5')
            self.assertEqual(len(self.stores()), 5)

            self.rutile('node', 'remove', 'rutile-4')
            wait_until('the container to stay out', lambda: self.pod(4).exit_codes[-2:] == [1, 1])
            self.assertEqual(len(self.stores()), 4)
            self.recreate(4)
            self.await_rollout()
            self.assertEqual(len(self.stores()), 5)
        self.assertEqual(len(self.rutile('scan', '--prefix=k').splitlines()), 2000)

    @in_namespace(Bridge.SETUP)
    def test_pods_that_start_during_an_outage_find_out_later_whether_they_are_members(self):
        self.start_kubernetes()
        self.install('replicas=5')
        self.rutile('node', 'remove', 'rutile-4')
        self.take_down(*range(5))
        self.recreate(3, 4)
        wait_until('the pods to stop asking', lambda: self.pod(3).log() and self.pod(4).log())
        self.recreate(0, 1, 2)
        self.await_rollout()
        self.assertEqual(len(self.stores()), 5)
        self.rutile('node', 'remove', 'rutile-3')
        wait_until('the container to stay out', lambda: self.pod(3).exit_codes[-2:] == [1, 1])
        self.assertEqual(len(self.stores()), 4)


class Accidents(PodTest):
    @in_namespace(Bridge.SETUP)
    def test_lost_volumes_cost_no_data(self):
        self.start_kubernetes()
        self.install(*SECURE)
        self.rutile('put', 'k', 'v')
        self.assert_ok(self.run_job('backup'))

        # One volume: the pod gets its replicas back by itself.
        self.recreate(2, lose_volumes=True)
        self.await_rollout()
        self.stores()

        # Two volumes: the empty pods wait for the operator, and are not killed for it.
        self.recreate(1, 2, lose_volumes=True)
        wait_until('the advice to recover', lambda: 'rutile recover' in self.pod(1).log())
        self.assertFalse(self.pod(1).is_ready)
        wait_until('the liveness probe', lambda: self.pod(1).passes('livenessProbe'))
        self.rutile('recover', 'rutile-1', 'rutile-2', '--yes')
        self.upgrade('replicas=4')
        self.assertEqual(self.rutile('get', 'k'), 'v\n')

        # The first three: they found a new cluster, which leaves the old one's last volume and its backups alone.
        self.take_down(3)
        self.recreate(0, 1, 2, lose_volumes=True)
        wait_until('the new cluster', lambda: all(self.pod(n).is_ready for n in range(3)))
        self.recreate(3)
        wait_until('the old node to be refused', lambda: 'belongs to cluster' in self.pod(3).log())
        self.assertFalse((self.kubelet.volume('data-rutile-3') / 'data.removed').exists())
        self.assert_error(self.run_job('backup'), 1, 'cluster')
        self.assert_ok(self.run_job('restore'))
        self.assertEqual(self.rutile('get', 'k'), 'v\n')

    @in_namespace(Bridge.SETUP)
    def test_evictions_a_bad_setting_and_an_uninstall_cost_no_node(self):
        self.start_kubernetes()
        self.install()
        stores = self.stores()
        self.assert_ok(self.try_upgrade('settings.gc-life=never'))
        wait_until('the first pod to fail', lambda: '--gc-life' in self.pod(2).log())
        self.assertFalse(self.evict(0))
        self.rutile('put', 'k', 'v')
        self.assert_ok(run_tool(self, 'helm', 'rollback', 'rutile', TIMEOUT))
        self.await_rollout()
        wait_until('an eviction', lambda: self.evict(0))

        # Helm's own --wait sometimes gives up on a terminating resource long before its timeout.
        self.assert_ok(run_tool(self, 'helm', 'uninstall', 'rutile', '--cascade=foreground', TIMEOUT))
        kinds = 'statefulsets,services,poddisruptionbudgets,configmaps,serviceaccounts,cronjobs'
        wait_until('the deletions', lambda: 'deletionTimestamp' not in self.kubectl('get', kinds, '-ojson').stdout)
        self.assertEqual(len(self.api.get(f'{CORE}/persistentvolumeclaims')['items']), 4)
        self.install()
        self.assertEqual(self.stores(), stores)
        self.assertEqual(self.rutile('get', 'k'), 'v\n')


class Options(PodTest):
    @in_namespace(Bridge.SETUP)
    def test_zones_from_kubectl_and_security_and_tidb_on_a_running_cluster(self):
        self.start_kubernetes()
        self.install('zones.kubectlImage=kubectl', 'zones.required=true')
        self.assert_zones_are_the_machines()
        self.assert_ok(self.try_upgrade('tls.secretName=nodes'))
        self.kubectl('delete', 'pods', '--selector=app.kubernetes.io/name=rutile')
        self.await_rollout()
        self.upgrade('accessControl.secretName=access', 'accessControl.enforce=false')
        self.upgrade('accessControl.enforce=true')

        self.add_certificate('tidb', 'DNS:*.rutile-tidb-peers.test.svc')
        os.chmod(self.file('tidb-server', TIDB_STAND_IN), 0o755)
        self.kubelet.images['tidb'] = {'tidb-server': self.path('tidb-server'), 'rutile': harness.binary}
        self.upgrade('tidb.replicas=2', 'tidb.image=tidb', 'tidb.tlsSecretName=tidb')
        self.kubectl('rollout', 'status', 'statefulset/rutile-tidb', f'--timeout={PATIENCE_SECONDS}s')

    @in_namespace(Bridge.SETUP)
    def test_the_cluster_takes_the_backups_over_when_asked_and_the_cronjob_bridges_a_held_version(self):
        def summaries():
            return [job['summary'] for job in json.loads(self.rutile('job', 'list', '--json'))['jobs']]

        self.start_kubernetes()
        self.api.call('POST', f'{CORE}/persistentvolumeclaims', {'metadata': {'name': 'shared'}, 'spec': {
            'accessModes': ['ReadWriteMany'], 'resources': {'requests': {'storage': '1Gi'}}}})
        self.install(*SECURE, 'settings.cluster-version=7', 'backup.sharedClaimName=shared', 'backup.keep=3')
        self.upgrade('backup.keep=14')
        self.assertIsNone(self.kubelet.pod('rutile-schedule'))

        self.rutile('upgrade', 'hold')
        self.upgrade('backup.runner=cluster', 'backup.scheduleFlags=--segment 1s', 'settings.cluster-version=8')
        wait_until('the refusal', lambda: 'cluster version 8' in self.kubelet.pod('rutile-schedule').log())
        self.assertIn('written', self.assert_ok(self.run_job('backup')).stderr)
        self.rutile('upgrade', 'finalize')
        wait_until('the schedule', lambda: self.kubelet.pod('rutile-schedule').exit_codes == [0])
        self.assertIn('the cluster runs the backups', self.assert_ok(self.run_job('backup')).stderr)

        self.upgrade('backup.runner=auto', 'backup.keep=3', 'backup.retention=30d')
        wait_until('the new retention', lambda: 'keeps 30d' in summaries()[0])

        def restorable_until():
            listed = self.assert_ok(self.pod(0).exec('rutile', 'backup', 'list', location, '--json')).stdout
            newest = json.loads(listed)['backups'][-1]
            return datetime.datetime.fromisoformat(newest.get('archived_until', newest['time']))

        # The last backup precedes this key, so only the log backup has it.
        location = '/var/backups/rutile/cluster'
        self.rutile('put', 'k', 'v')
        written = datetime.datetime.now(datetime.UTC)
        wait_until('the log backup', lambda: restorable_until() > written)
        self.recreate(0, 1, 2, lose_volumes=True)
        wait_until('the new cluster', lambda: all(self.pod(n).is_ready for n in range(3)))
        self.assert_ok(self.run_job('restore'))
        self.assertEqual(self.rutile('get', 'k'), 'v\n')


class Adoption(PodTest):
    @classmethod
    def setUpClass(cls):
        cls.earlier = releases.binary(releases.LAST_UNGUARDED)

    @in_namespace(Bridge.SETUP)
    def test_an_earlier_release_and_manifest_are_upgraded_and_taken_over_by_helm(self):
        def apply(manifest, image_name):
            text = manifest.read_text().replace('image: rutile', f'image: {image_name}')
            self.kubectl('apply', '-f-', stdin=text.replace('minReadySeconds: 20', 'minReadySeconds: 1'))
            self.await_rollout()

        self.start_kubernetes()
        self.kubelet.images['earlier'] = image(self.earlier)
        apply(EARLIER_MANIFEST, 'earlier')
        stores = self.stores()
        with self.writes() as writer:
            apply(MANIFEST, 'rutile')
            self.kubectl('scale', 'statefulset/rutile', '--replicas=4')
            flags = ['--take-ownership', '--server-side=false']
            self.assert_error(run_tool(self, 'helm', 'install', 'rutile', CHART, '--set=image=rutile', *flags), 1,
                              'with replicas=4')
            self.install('replicas=4', flags=flags)
            self.upgrade('image=rutile:next', 'replicas=3')
        self.assertNotIn('error', writer.log())
        self.assertEqual(self.stores(), stores)
