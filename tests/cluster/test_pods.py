"""What the StatefulSet of packaging/container does, played with processes.

The pods need names and fixed ports, so the test runs itself again in namespaces of its own, with a loopback and a file
of hosts that nobody else sees.
"""
import json
import os
import pathlib
import re
import subprocess
import sys

import harness
from features import NAMES, without
from harness import ClusterTest, run, wait_until

FOLDER = pathlib.Path(__file__).resolve().parents[2] / 'packaging/container'
MANIFEST = (FOLDER / 'kubernetes.yml').read_text()
UNSHARE = ['unshare', '--map-root-user', '--mount', '--net']
SERVICE = 'rutile-client.test.svc:20160'


def address_of(ordinal):
    return f'127.0.1.{ordinal + 1}'


@without(*NAMES)  # The pods' script configures the nodes.
class Pods(ClusterTest):
    def start(self, ordinal):
        fields = {'metadata.name': f'rutile-{ordinal}', 'status.podIP': address_of(ordinal), 'metadata.namespace': 'test'}
        env = {'PATH': os.pathsep.join([str(FOLDER), os.path.dirname(harness.binary), os.environ['PATH']])}
        for name, field, value in re.findall(r'name: ([A-Z_]+), (?:.*fieldPath: ([\w.]+)|value: "(.*)")', MANIFEST):
            env[name] = fields[field] if field else re.sub(r'\$\((\w+)\)', lambda used: env[used[1]], value)
        command = re.search(r'command: \[(.*)\]', MANIFEST)[1].replace('/var/lib/rutile', self.path(str(ordinal)))
        pod = subprocess.Popen(command.split(', '), env=env, stdout=subprocess.DEVNULL)
        self.addCleanup(pod.wait)
        self.addCleanup(pod.kill)
        return pod

    def await_serving(self, count):
        def all_serve():
            listed = run('node', 'list', '--json', at=SERVICE)
            nodes = json.loads(listed.stdout)['nodes'] if listed.returncode in (0, 4) else []
            return sum(node['state'] == 'serving' and node['health'] == 'up' for node in nodes) == count
        wait_until(f'{count} nodes that serve', all_serve)

    def run_in_namespaces(self):
        if subprocess.run([*UNSHARE, 'true'], stderr=subprocess.DEVNULL).returncode != 0:
            self.skipTest('this user may not make namespaces')
        hosts = pathlib.Path(self.path('hosts'))
        hosts.write_text(f'{address_of(0)} {SERVICE.partition(":")[0]}\n' + ''.join(
            f'{address_of(ordinal)} rutile-{ordinal}.rutile.test.svc\n' for ordinal in range(4)))
        self.assert_ok(subprocess.run(
            [*UNSHARE, 'sh', '-ec', 'ip link set lo up; mount --bind "$0" /etc/hosts; exec "$@"', hosts,
             sys.executable, pathlib.Path(__file__).with_name('run.py'), harness.binary, self.id()],
            env={**os.environ, 'RUTILE_TEST_IN_NAMESPACES': '1'}, capture_output=True, text=True))

    def test_the_set_starts_grows_restarts_and_shrinks(self):
        if 'RUTILE_TEST_IN_NAMESPACES' not in os.environ:
            return self.run_in_namespaces()
        pods = [self.start(ordinal) for ordinal in range(3)]
        self.await_serving(3)
        self.assert_ok(run('put', 'k', 'v', at=SERVICE))
        pods.append(self.start(3))
        self.await_serving(4)
        for ordinal in reversed(range(4)):
            pods[ordinal].terminate()
            self.assertEqual(pods[ordinal].wait(), 0)
            pods[ordinal] = self.start(ordinal)
            wait_until('the pod to be back', lambda: run('status', at=SERVICE).returncode == 0)
        # A node that has just started counts only those that it has heard from.
        wait_until('all to hear from all', lambda: all(
            node['status'] and all(member['silent_seconds'] is not None for member in node['status']['members'])
            for node in json.loads(run('status', '--json', at=SERVICE).stdout)['nodes']))
        self.assert_ok(run('node', 'remove', 'rutile-3', at=SERVICE))
        self.assertEqual(pods[3].wait(), 0)
        self.assertEqual(self.start(3).wait(), 1)  # Its volume stays out.
        os.rename(self.path('3'), self.path('deleted'))
        self.start(3)
        self.await_serving(4)
        self.assert_ok(run('get', 'k', at=SERVICE), 'v\n')
