"""Runs Kubernetes' real control plane. The test must have a network namespace of its own."""
import json
import os
import pathlib
import ssl
import subprocess
import unittest
import urllib.error
import urllib.request

from harness import PATIENCE_SECONDS, wait_until

ROOT = pathlib.Path(__file__).resolve().parents[2]
CHART = ROOT / 'packaging/helm/rutile'
TOOLS = pathlib.Path(os.environ.get('RUTILE_KUBERNETES_TOOLS', ROOT / 'build/kubernetes/bin'))
HOST = '192.0.2.254'  # The address of the test on namespaces.Bridge, where pods reach it too.
PORT = 6443
NAMESPACE = 'test'
CORE = f'/api/v1/namespaces/{NAMESPACE}'
CONTROLLERS = ('statefulset,job,cronjob,disruption,endpointslice,garbagecollector,serviceaccount,'
               'persistentvolume-binder,pvc-protection,root-ca-cert-publisher')
GO_SETTINGS = {'GOGC': '300'}  # Fewer garbage collections save CPU time.

needs_tools = unittest.skipUnless((TOOLS / 'helm').exists(), 'no Helm: run scripts/install-deps --kubernetes')


def run_tool(test, name, *arguments, stdin=None):
    """Runs helm or kubectl. They see only the test's own configuration, and never the user's clusters."""
    return subprocess.run([TOOLS / name, *map(str, arguments)], input=stdin, capture_output=True, text=True,
                          env={**GO_SETTINGS, 'HOME': test.scratch, 'KUBECONFIG': test.path('kubeconfig')},
                          timeout=5 * PATIENCE_SECONDS)


class ControlPlane:
    """etcd, the API server, the controllers and the scheduler, which end with `test`, a TlsTest.

    Its namespace enforces the restricted Pod Security Standard.
    """

    def __init__(self, test):
        self._test = test
        self._token = os.urandom(16).hex()
        authority = test.authority('kubernetes')
        _, certificate, _, key = test.certificate('apiserver', 'kubernetes', f'IP:{HOST}')
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}),
            urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=authority)))
        config = test.file('kubeconfig', json.dumps({
            'apiVersion': 'v1', 'kind': 'Config', 'current-context': 'test',
            'clusters': [{'name': 'test',
                          'cluster': {'server': f'https://{HOST}:{PORT}', 'certificate-authority': authority}}],
            'users': [{'name': 'test', 'user': {'token': self._token}}],
            'contexts': [{'name': 'test', 'context': {'cluster': 'test', 'user': 'test', 'namespace': NAMESPACE}}]}))
        os.chmod(config, 0o600)
        self._start('etcd', '--data-dir', test.path('etcd'), '--unsafe-no-fsync')
        server = self._start(
            'kube-apiserver', '--etcd-servers=http://127.0.0.1:2379', f'--bind-address={HOST}', f'--secure-port={PORT}',
            f'--advertise-address={HOST}', f'--tls-cert-file={certificate}', f'--tls-private-key-file={key}',
            '--token-auth-file', test.file('tokens', f'{self._token},admin,admin,system:masters\n'),
            '--authorization-mode=RBAC', '--service-account-issuer=test', f'--service-account-key-file={certificate}',
            f'--service-account-signing-key-file={key}', '--service-cluster-ip-range=198.51.100.0/24',
            '--disable-admission-plugins=TaintNodesByCondition',
            '--feature-gates=PodTopologyLabelsAdmission=true')  # It is the default from 1.35 on.
        wait_until('the API server', lambda: server.poll() is not None or self._is_ready())
        test.assertIsNone(server.poll(), pathlib.Path(test.path('kube-apiserver.log')).read_text()[-2000:])
        self.call('POST', '/api/v1/namespaces', {'metadata': {
            'name': NAMESPACE,
            'labels': {f'pod-security.kubernetes.io/{mode}': 'restricted' for mode in ('enforce', 'warn')}}})

    def start_controllers(self):
        common = ('--kubeconfig', self._test.path('kubeconfig'), '--leader-elect=false', '--secure-port=0')
        self._start('kube-controller-manager', *common, f'--controllers={CONTROLLERS}',
                    '--root-ca-file', self._test.path('kubernetes.pem'))
        self._start('kube-scheduler', *common)
        wait_until('the controllers', lambda: self.get(f'{CORE}/serviceaccounts/default'))

    def call(self, method, path, body=None):
        """Returns the response's object, or None if the path does not exist."""
        try:
            return json.loads(self._request(method, path, body))
        except urllib.error.HTTPError as error:
            with error:
                if error.code == 404:
                    return None
                error.msg = error.read().decode()
            raise

    def get(self, path):
        return self.call('GET', path)

    def _request(self, method, path, body=None):
        kind = 'application/strategic-merge-patch+json' if method == 'PATCH' else 'application/json'
        request = urllib.request.Request(f'https://{HOST}:{PORT}{path}', body and json.dumps(body).encode(),
                                         {'Authorization': f'Bearer {self._token}', 'Content-Type': kind},
                                         method=method)
        with self._opener.open(request, timeout=PATIENCE_SECONDS) as response:
            return response.read()

    def _is_ready(self):
        try:
            return self._request('GET', '/readyz')
        except OSError:
            return False

    def _start(self, name, *flags):
        with open(self._test.path(f'{name}.log'), 'wb') as log:
            process = subprocess.Popen([TOOLS / name, *flags], env=GO_SETTINGS, stdout=log, stderr=log)
        self._test.addCleanup(process.wait)
        self._test.addCleanup(process.kill)
        return process
