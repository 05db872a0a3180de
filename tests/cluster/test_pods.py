"""Plays the manifests of packaging/container with processes.

The pods need names and fixed ports, so each test runs itself again in private namespaces. There it has its own hosts
file and a bridge, and each pod has a network of its own.
"""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

import harness
from features import NAMES, without
from harness import ClusterTest, run, wait_until

PACKAGING = pathlib.Path(__file__).resolve().parents[2] / 'packaging'
MANIFEST = (PACKAGING / 'container/kubernetes.yml').read_text()
UNSHARE = ['unshare', '--map-root-user', '--mount', '--net']
SERVICE = 'rutile-client.test.svc:20160'
PODS = 4


def address_of(ordinal):
    return f'10.77.0.{ordinal + 1}'


def resource(kind):
    return next(text for text in MANIFEST.split('\n---\n') if f'\nkind: {kind}\n' in text)


def image_path():
    directories = (PACKAGING, PACKAGING / 'container', os.path.dirname(harness.binary), os.environ['PATH'])
    return os.pathsep.join(map(str, directories))


def network_script():
    lines = ['mount -t tmpfs tmpfs /run', 'ip link set lo up', 'ip link add pods type bridge',
             'ip addr add 10.77.0.254/24 dev pods', 'ip link set pods up']
    for n in range(PODS):
        lines += [f'ip netns add pod{n}', f'ip link add veth{n} type veth peer name eth0 netns pod{n}',
                  f'ip link set veth{n} master pods up', f'ip -n pod{n} addr add {address_of(n)}/24 dev eth0',
                  f'ip -n pod{n} link set eth0 up', f'ip -n pod{n} link set lo up']
    return '\n'.join(lines)


@without(*NAMES)  # The pods' script configures the nodes.
class Pods(ClusterTest):
    def start(self, ordinal):
        fields = {'metadata.name': f'rutile-{ordinal}', 'status.podIP': address_of(ordinal),
                  'metadata.namespace': 'test', "metadata.labels['topology.kubernetes.io/zone']": f'zone-{ordinal}'}
        env = {'PATH': image_path()}
        template = resource('StatefulSet')
        for name, field, value in re.findall(r'name: ([A-Z_]+), (?:.*fieldPath: "?([^"}]+)|value: "(.*)")', template):
            env[name] = fields[field] if field else re.sub(r'\$\((\w+)\)', lambda used: env[used[1]], value)
        command = re.search(r'command: \[(.*)\]', template)[1].replace('/var/lib/rutile', self.path(str(ordinal)))
        with open(self.path(f'{ordinal}.log'), 'wb') as log:
            pod = subprocess.Popen(['nsenter', f'--net=/run/netns/pod{ordinal}', *command.split(', ')], env=env,
                                   stdout=log, stderr=log)
        self.addCleanup(pod.wait)
        self.addCleanup(pod.kill)
        return pod

    def is_ready(self, ordinal):
        """Asks at localhost in the pod, as `kubectl port-forward` does."""
        return subprocess.run(['nsenter', f'--net=/run/netns/pod{ordinal}', 'curl', '-sf', '--noproxy', '*', '-m', '5',
                               'http://127.0.0.1:20180/readyz'], stdout=subprocess.DEVNULL).returncode == 0

    def await_serving(self, count):
        def all_serve():
            listed = run('node', 'list', '--json', at=SERVICE)
            nodes = json.loads(listed.stdout)['nodes'] if listed.returncode in (0, 4) else []
            return sum(node['state'] == 'serving' and node['health'] == 'up' for node in nodes) == count
        wait_until(f'{count} nodes that serve', all_serve)

    def lose_volumes(self, pods, *ordinals):
        for ordinal in ordinals:
            pods[ordinal].kill()
            pods[ordinal].wait()
            shutil.rmtree(self.path(str(ordinal)))
        for ordinal in ordinals:
            pods[ordinal] = self.start(ordinal)

    def run_cron_job(self):
        env = {name: value.replace('/var/backups/rutile', self.path('backups'))
               for name, value in re.findall(r'^  ([A-Z_]+): "?([^"\n]+)', resource('ConfigMap'), re.M)}
        command = re.search(r'command: \[(.*)\]', resource('CronJob'))[1].split(', ')
        return subprocess.run(command, env={**env, 'PATH': image_path()}, capture_output=True, text=True)

    def run_in_namespaces(self):
        if subprocess.run([*UNSHARE, 'sh', '-ec', network_script()], stderr=subprocess.DEVNULL).returncode != 0:
            self.skipTest('this user may not create namespaces')
        hosts = self.file('hosts', f'{address_of(0)} {SERVICE.partition(":")[0]} rutile-client\n' + ''.join(
            f'{address_of(ordinal)} rutile-{ordinal}.rutile.test.svc\n' for ordinal in range(PODS)))
        self.assert_ok(subprocess.run(
            [*UNSHARE, 'sh', '-ec', network_script() + '\nmount --bind "$0" /etc/hosts; exec "$@"', hosts,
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
        self.assertIn('zone-3', run('node', 'list', at=SERVICE).stdout)
        for ordinal in reversed(range(4)):
            pods[ordinal].terminate()
            self.assertEqual(pods[ordinal].wait(), 0)
            pods[ordinal] = self.start(ordinal)
            wait_until('the pod to be ready', lambda: self.is_ready(ordinal))
        self.await_serving(4)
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

    def test_lost_volumes_cost_no_data(self):
        if 'RUTILE_TEST_IN_NAMESPACES' not in os.environ:
            return self.run_in_namespaces()
        pods = [self.start(ordinal) for ordinal in range(3)]
        self.await_serving(3)
        self.assert_ok(run('put', 'k', 'v', at=SERVICE))
        self.assert_ok(self.run_cron_job())

        # One volume: the pod gets its replicas back by itself.
        self.lose_volumes(pods, 2)
        wait_until('the pod to be ready', lambda: self.is_ready(2))
        self.await_serving(3)

        # Two volumes: the empty pods wait for the operator.
        self.lose_volumes(pods, 1, 2)
        wait_until('the advice to recover', lambda: 'rutile recover' in pathlib.Path(self.path('1.log')).read_text())
        self.assertFalse(self.is_ready(1))
        self.assert_ok(run('recover', 'rutile-1', 'rutile-2', '--yes', at=SERVICE))
        self.await_serving(3)
        self.assert_ok(run('get', 'k', at=SERVICE), 'v\n')

        # All volumes: the pods found a new cluster, whose scheduled backup leaves the old one's alone.
        self.lose_volumes(pods, 0, 1, 2)
        self.await_serving(3)
        self.assert_error(self.run_cron_job(), 1, 'cluster')
        self.assert_ok(run('backup', 'restore', self.path('backups/cluster'), at=SERVICE))
        self.assert_ok(run('get', 'k', at=SERVICE), 'v\n')
