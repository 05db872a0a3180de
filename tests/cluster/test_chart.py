"""Checks what the Helm chart renders, with Helm and a real API server. test_pods.py runs it."""
import json
import re
import subprocess
import tarfile
import tomllib

from certificates import TlsTest
from control_plane import CHART, CORE, ROOT, ControlPlane, needs_tools, run_tool
from features import NAMES, without
from harness import run
from namespaces import Bridge, in_namespace

MANIFEST = ROOT / 'packaging/container/kubernetes.yml'
EARLIER_MANIFEST = ROOT / 'tests/cluster/fixtures/kubernetes-before-helm.yml'
MONITORING = ROOT / 'packaging/monitoring'
TIDB = {'replicas': 2, 'image': 'tidb'}
SCHEDULING = {'nodeSelector': {'pool': 'db'}, 'tolerations': [{'key': 'db', 'operator': 'Exists'}]}
RELEASES = {
    'defaults': {},
    'trial': {'onePodPerMachine': False, 'backup': {'enabled': False}, 'resources': None, 'tidb': TIDB},
    'longest-name': {'fullnameOverride': 'x' * 40, 'tidb': TIDB, 'zones': {'kubectlImage': 'kubectl'}},
    'shared': {'fullnameOverride': 'y' * 40, 'backup': {'sharedClaimName': 'nfs'}},
    'bucket': {
        'settings': {'external-storage': '/br', 'external-storage-role': 'web-identity', 'region-bytes': 268435456},
        'zones': {'kubectlImage': 'kubectl'}, 'tls': {'secretName': 'tls'}, 'podLabels': {'team': 'nodes'},
        'extraVolumes': [{'name': 'ca', 'emptyDir': {}}], 'extraVolumeMounts': [{'name': 'ca', 'mountPath': '/ca'}],
        'backup': {'location': 's3://bucket/a', 'endpoint': 'https://s3.test/', 'every': '6h', 'retention': '30d',
                   'scheduleFlags': '--no-raw-history', 'envSecretName': 'aws', 'keySecretName': 'key',
                   'serviceAccountName': 'backup', 'podLabels': {'team': 'backup', 'identity': 'used'},
                   'podAnnotations': {'note': 'b'},
                   'extraVolumes': [{'name': 'ca', 'emptyDir': {}}, {'name': 'gcs', 'emptyDir': {}}],
                   'extraVolumeMounts': [{'name': 'ca', 'mountPath': '/ca'}, {'name': 'gcs', 'mountPath': '/gcs'}]}},
    'everything': {
        **SCHEDULING, 'replicas': 9, 'imagePullSecrets': [{'name': 'pull'}], 'priorityClassName': 'high',
        'settings': {'gc-life': '24h', 'region-bytes': 268435456, 'lease-reads': False},
        'storage': {'size': '1.5Ti', 'className': 'fast'}, 'zones': {'required': True, 'kubectlImage': 'kubectl'},
        'nodeAffinity': {'requiredDuringSchedulingIgnoredDuringExecution': {
            'nodeSelectorTerms': [{'matchExpressions': [{'key': 'ssd', 'operator': 'Exists'}]}]}},
        'podLabels': {'team': '7'}, 'podAnnotations': {'note': 'a: b'}, 'serviceAccountName': 'nodes',
        'extraEnv': [{'name': 'TZ', 'value': 'UTC'}], 'extraVolumes': [{'name': 'br', 'emptyDir': {}}],
        'extraVolumeMounts': [{'name': 'br', 'mountPath': '/br'}],
        'tls': {'secretName': 'tls'}, 'accessControl': {'secretName': '1', 'enforce': False},
        'encryption': {'secretName': 'key'},
        'backup': {'location': 's3://bucket/a', 'schedule': '@hourly', 'envSecretName': 'aws', 'keySecretName': 'key',
                   'flags': '--s3-role web-identity', 'serviceAccountName': 'backup',
                   'podLabels': {'azure.workload.identity/use': 'true'}, 'podAnnotations': {'note': 'b'},
                   'extraVolumes': [{'name': 'ca', 'emptyDir': {}}],
                   'extraVolumeMounts': [{'name': 'ca', 'mountPath': '/private-ca'}]},
        'monitoring': {'prometheus': True, 'dashboard': True, 'labels': {'release': 'prometheus'}},
        'tidb': {**TIDB, **SCHEDULING, 'tlsSecretName': 'tidb', 'settings': {
            'performance.txn-total-size-limit': 1 << 30, 'graceful-wait-before-shutdown': 0}}},
}
MISTAKES = {
    'image=': 'image is required',
    'replicas=2': 'replicas',
    'replicaCount=5': 'replicaCount',
    'tls.enabled=true': 'enabled',
    'storage.size=100GB': 'size',
    'backup.keep=0': 'keep',
    'backup.schedule=daily': 'schedule',
    'backup.location=/tmp/backups': 'location',
    'backup.retention=14': 'retention',
    'backup.runner=cluster': 'all nodes can open',
    'backup.runner=cluster,backup.location=azure://c/a': 'Azure also needs backup.endpoint',
    'backup.sharedClaimName=nfs,backup.location=s3://b/a': 'sharedClaimName needs',
    'backup.endpoint=https://s3.test': 'endpoint needs a bucket',
    'fullnameOverride=a.b': 'must start with a letter',
    'settings.data=/tmp': 'settings.data is set by the chart',
    'settings.replicas=5': 'rutile node replicas',
    r'podLabels.app\.kubernetes\.io/name=a': 'podLabels must not',
    'tidb.replicas=1': 'tidb.image is required',
    'tidb.replicas=1,tidb.image=t,tls.secretName=a': 'tidb.tlsSecretName',
    'tidb.replicas=1,tidb.image=t,accessControl.secretName=a': 'authenticates with a certificate',
    'tidb.replicas=1,tidb.image=t,settings.api-version=v2': 'api-version v1',
}
# For each set of backup values, what the nodes are allowed to open. With None, the CronJob runs the backups.
STORAGE = {
    'enabled=true': None,
    'location=s3://b/a': 's3://b/a',
    'location=s3://b/a enabled=false': None,
    'location=s3://b/a keep=7': None,
    'location=s3://b/a schedule=@hourly': None,
    'location=s3://b/a flags=--quick-check': None,
    'location=s3://b/a runner=cronjob': None,
    'location=s3://b/a keep=7 runner=cluster': 's3://b/a',
    'location=s3://b/a runner=null every=null retention=null scheduleFlags=null endpoint=null': 's3://b/a',
    'location=gcs://b/a': 'gcs://b/a',
    'location=azure://c/a': None,
    'location=azure://c/a endpoint=https://blobs.test': 'azure+https://blobs.test/c/a',
    'sharedClaimName=nfs': '/var/backups/rutile/cluster',
}


@needs_tools
@without(*NAMES)
class ChartTest(TlsTest):
    def helm(self, *arguments):
        return self.assert_ok(run_tool(self, 'helm', *arguments)).stdout

    def values(self, release):
        return '--values=' + self.file('values.json', json.dumps({'image': 'rutile:1', **RELEASES[release]}))


class Rendering(ChartTest):
    def test_lint_passes(self):
        for release in RELEASES:
            with self.subTest(release):
                self.helm('lint', '--strict', CHART, self.values(release))

    def test_a_bad_value_is_named(self):
        for values, message in MISTAKES.items():
            with self.subTest(values):
                self.assert_error(run_tool(self, 'helm', 'template', CHART, f'--set=image=r,{values}'), 1, message)

    def test_the_backup_pods_take_labels_annotations_and_volumes(self):
        jobs = self.helm('template', CHART, self.values('everything'), '-s', 'templates/backup.yaml')
        for text in ('azure.workload.identity/use: "true"', 'note: b', 'mountPath: /private-ca', 'emptyDir'):
            self.assertEqual(jobs.count(text), 2, text)

    def test_the_cluster_runs_the_backups_if_the_nodes_can_and_the_cronjobs_values_are_unchanged(self):
        for values, allowed in STORAGE.items():
            with self.subTest(values):
                text = self.helm('template', CHART, '--set=image=r', *(f'--set=backup.{one}' for one in values.split()))
                self.assertEqual(re.findall(r'--external-storage=(.*)"', text), [allowed] if allowed else [])
                for part in ('rutile backup schedule', '--every 24h --keep 14d', '--at latest'):
                    self.assertEqual(part in text, bool(allowed), part)
                self.assertEqual('[scheduled-backup]' in text, not allowed and 'enabled=false' not in values)

    def test_the_nodes_get_what_the_backups_need(self):
        nodes = self.helm('template', CHART, self.values('bucket'), '-s', 'templates/nodes.yaml')
        for text in ('--external-storage=/br,https://s3.test/bucket/a"', '--region-bytes=268435456', 'name: "aws"',
                     'secretName: "key"', 'mountPath: /etc/rutile/backup,', 'serviceAccountName:', 'team: nodes',
                     'serviceAccountName: backup', 'identity: used', 'note: b', 'mountPath: /ca', 'mountPath: /gcs'):
            self.assertEqual(nodes.count(text), 1, text)
        text = self.helm('template', CHART, self.values('bucket'))
        self.assertIn('--every 6h --keep 30d --storage-endpoint https://s3.test/ '
                      '--encryption-key-file /etc/rutile/backup/key --no-raw-history', text)
        self.assertIn('BACKUP_FLAGS: "--storage-endpoint https://s3.test/ --storage-role web-identity"', text)

    def test_the_schedule_job_is_renamed_only_if_it_changes(self):
        def name(value):
            text = self.helm('template', CHART, self.values('bucket'), '--set', value)
            return re.search(r'name: \S+-schedule-\w{6}\n', text)[0]
        self.assertEqual(name('replicas=3'), name('replicas=4'))
        self.assertNotEqual(name('backup.every=1h'), name('backup.every=2h'))

    def test_the_static_manifest_is_current(self):
        rendered = self.assert_ok(subprocess.run([CHART.parent / 'render-manifest'], capture_output=True, text=True))
        self.assertEqual(rendered.stdout, MANIFEST.read_text(), 'see packaging/helm/render-manifest')

    def test_the_package_has_the_binarys_version_and_the_monitoring_files(self):
        version = run('--version').stdout.split()[1]
        self.helm('package', CHART, '--destination', self.scratch)
        with tarfile.open(self.path(f'rutile-{version}.tgz')) as package:
            self.assertIn(f'appVersion: {version}\n', package.extractfile('rutile/Chart.yaml').read().decode())
            for path in MONITORING.iterdir():
                self.assertEqual(package.extractfile(f'rutile/monitoring/{path.name}').read(), path.read_bytes())


class Validation(ChartTest):
    def apply(self, manifest, *flags):
        """Unknown fields and violations of the Pod Security Standard are errors."""
        self.assert_ok(run_tool(self, 'kubectl', 'apply', '--validate=strict', '--warnings-as-errors', '-f-', *flags,
                                stdin=manifest))

    def define_monitoring_kinds(self, api):
        """These definitions accept any fields, unlike those of the Prometheus Operator."""
        for kind in ('PodMonitor', 'PrometheusRule'):
            schema = {'openAPIV3Schema': {'type': 'object', 'x-kubernetes-preserve-unknown-fields': True}}
            api.call('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
                'metadata': {'name': f'{kind.lower()}s.monitoring.coreos.com'},
                'spec': {'group': 'monitoring.coreos.com', 'scope': 'Namespaced',
                         'names': {'kind': kind, 'plural': f'{kind.lower()}s'},
                         'versions': [{'name': 'v1', 'served': True, 'storage': True, 'schema': schema}]}})

    @in_namespace(Bridge.SETUP)
    def test_the_api_server_accepts_all_renderings_and_the_update_of_the_earlier_manifest(self):
        api = ControlPlane(self)
        self.define_monitoring_kinds(api)
        self.apply(EARLIER_MANIFEST.read_text())
        self.apply(MANIFEST.read_text())
        for release in RELEASES:
            with self.subTest(release):
                self.apply(self.helm('template', release, CHART, self.values(release)), '--server-side')

        nodes = api.get('/apis/apps/v1/namespaces/test/statefulsets/everything')['spec']['template']['spec']
        self.assertEqual(nodes['containers'][0]['command'][-3:],
                         ['--gc-life=24h', '--lease-reads=false', '--region-bytes=268435456'])
        tidb = tomllib.loads(api.get(f'{CORE}/configmaps/everything-tidb')['data']['tidb.toml'])
        self.assertEqual(repr(tidb['performance']['txn-total-size-limit']), '1073741824')
        self.assertEqual(tidb['graceful-wait-before-shutdown'], 0)
        self.assertEqual(json.loads(api.get(f'{CORE}/configmaps/everything-dashboard')['data']['rutile.json']),
                         json.loads((MONITORING / 'dashboard.json').read_text()))
        rules = api.get('/apis/monitoring.coreos.com/v1/namespaces/test/prometheusrules/everything')
        self.assertEqual([rule['alert'] for group in rules['spec']['groups'] for rule in group['rules']],
                         re.findall(r'- alert: (\w+)', (MONITORING / 'alerts.yml').read_text()))
