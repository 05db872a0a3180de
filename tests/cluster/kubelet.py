"""Stands in for the kubelets, the container runtime and the DNS of a ControlPlane.

Each pod gets a network namespace and a new address. A container is process 1 of a bubblewrap sandbox with a read-only
root, in which the only programs are busybox and those of its image. A service's name resolves straight to its
endpoints. Resource limits, file ownership and updates of mounted Secrets are not simulated.
"""
import base64
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import threading
import time

from control_plane import CORE, HOST, NAMESPACE, PORT
from harness import PATIENCE_SECONDS

ZONES = 'abcabc'  # One for each machine.
VOLUMES = 16
POLL_SECONDS = 0.4


class Kubelet:
    """Runs the pods of all machines until `test` ends. An image is a dict of programs; the first is its entry point."""

    def __init__(self, test, api, images):
        self.api, self.images = api, images
        self.directory = pathlib.Path(test.path('kubelet'))
        self.pods = []  # All that ever ran, the oldest first.
        self.is_stopping = threading.Event()
        for name in ('bin', 'dns'):
            (self.directory / name).mkdir(parents=True)
        shutil.copy(shutil.which('busybox'), self.directory / 'bin')
        for applet in set(subprocess.check_output(['busybox', '--list'], text=True).split()) - {'busybox'}:
            (self.directory / 'bin' / applet).symlink_to('busybox')
        (self.directory / 'dns/nsswitch.conf').write_text('hosts: files\n')
        self._add_machines()
        self._add_volumes()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()
        test.addCleanup(self._stop)

    def pod(self, prefix):
        """Returns the newest pod whose name has this prefix, or None."""
        return next((pod for pod in reversed(self.pods) if pod.name.startswith(prefix)), None)

    def volume(self, claim):
        return self.directory / self.api.get(f'{CORE}/persistentvolumeclaims/{claim}')['spec']['volumeName']

    def _add_machines(self):
        for number, zone in enumerate(ZONES):
            name = f'machine-{number}-{zone}'
            labels = {'kubernetes.io/hostname': name, 'topology.kubernetes.io/zone': zone}
            self.api.call('POST', '/api/v1/nodes', {'metadata': {'name': name, 'labels': labels},
                                                    'status': {'capacity': {'cpu': 16, 'memory': '64Gi', 'pods': 99}}})

    def _add_volumes(self):
        self.api.call('POST', '/apis/storage.k8s.io/v1/storageclasses', {
            'metadata': {'name': 'disk', 'annotations': {'storageclass.kubernetes.io/is-default-class': 'true'}},
            'provisioner': 'kubernetes.io/no-provisioner', 'volumeBindingMode': 'WaitForFirstConsumer'})
        for number in range(VOLUMES):
            path = self.directory / f'volume-{number}'
            (path / 'lost+found').mkdir(parents=True)
            self.api.call('POST', '/api/v1/persistentvolumes', {'metadata': {'name': path.name}, 'spec': {
                'storageClassName': 'disk', 'capacity': {'storage': '1Ti'}, 'hostPath': {'path': str(path)},
                'accessModes': ['ReadWriteOnce', 'ReadWriteMany']}})

    def _run(self):
        numbers = itertools.count(1)
        while not self.is_stopping.wait(POLL_SECONDS):
            self._publish_names()
            bound = {one['metadata']['uid']: one
                     for one in self.api.get(f'{CORE}/pods?fieldSelector=spec.nodeName!=')['items']}
            for uid in bound.keys() - {pod.uid for pod in self.pods}:
                self.pods.append(Pod(self, bound[uid], next(numbers)))
            for pod in self.pods:
                if pod.uid not in bound or 'deletionTimestamp' in bound[pod.uid]['metadata']:
                    pod.is_deleted.set()

    def _publish_names(self):
        lines = ['127.0.0.1 localhost\n']
        for group in self.api.get(f'/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices')['items']:
            service = group['metadata']['labels']['kubernetes.io/service-name']
            for endpoint in group['endpoints'] or ():
                name = f'{endpoint["hostname"]}.{service}' if 'hostname' in endpoint else service
                if endpoint['conditions']['ready']:
                    lines.append(f'{endpoint["addresses"][0]} {name}.{NAMESPACE}.svc {name}\n')
        (self.directory / 'hosts').write_text(''.join(lines))
        (self.directory / 'hosts').replace(self.directory / 'dns/hosts')

    def _stop(self):
        self.is_stopping.set()
        self._thread.join()
        for pod in self.pods:
            pod.is_deleted.set()
        for pod in self.pods:
            pod.thread.join()


class Pod:
    """Runs the init containers and then the one container of a pod, on a thread of its own."""

    def __init__(self, kubelet, manifest, number):
        self._kubelet, self._api, self._number = kubelet, kubelet.api, number
        self._metadata, self.spec = manifest['metadata'], manifest['spec']
        self.name, self.uid = self._metadata['name'], self._metadata['uid']
        [self._container] = self.spec['containers']
        self.address = f'192.0.2.{number}'
        self.exit_codes = []  # Those of its main container.
        self.is_ready = False
        self.is_deleted = threading.Event()
        self.has_ended = threading.Event()
        self.is_down = False  # While it is set, the container is killed and not restarted.
        self._directory = kubelet.directory / self.uid
        self._directory.mkdir()
        (self._directory / 'log').touch()
        self.thread = threading.Thread(target=self._run)
        self.thread.start()

    def log(self):
        return (self._directory / 'log').read_text(errors='replace')

    def exec(self, *command):
        """Runs a command with the container's network, files and environment, like `kubectl exec`."""
        return subprocess.run([*self._sandbox(self._container, self._environment(self._container)), *command],
                              capture_output=True, text=True, timeout=4 * PATIENCE_SECONDS)

    def passes(self, probe_name):
        probe = self._container.get(probe_name)
        if probe is None:
            return True
        action = probe.get('httpGet') or probe['tcpSocket']
        [port] = [one['containerPort'] for one in self._container['ports'] if one['name'] == action['port']]
        try:
            if 'tcpSocket' in probe:
                socket.create_connection((self.address, port), probe['timeoutSeconds']).close()
                return True
            with contextlib.closing(http.client.HTTPConnection(self.address, port, probe['timeoutSeconds'])) as peer:
                peer.request('GET', action['path'])
                return peer.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False

    def _run(self):
        # This process keeps the network namespace until its input is closed.
        with subprocess.Popen(['unshare', '--net', 'sh', '-c', 'echo; read _'],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            holder.stdout.readline()
            self._enter = ['nsenter', f'--net=/proc/{holder.pid}/ns/net']
            link, inside = f'pod{self._number}', ' '.join(self._enter)
            subprocess.run(['sh', '-ec', f'''PATH=$PATH:/usr/sbin
                ip link add name {link} type veth peer name eth0 netns {holder.pid}; ip link set {link} master hub up
                {inside} ip address add {self.address}/24 dev eth0
                {inside} ip link set eth0 up; {inside} ip link set lo up'''], check=True)
            self._volumes = {volume['name']: self._prepare(volume) for volume in self.spec.get('volumes', ())}
            self._report('Pending')
            self._run_containers()
        self._report('Succeeded' if self.exit_codes[-1:] == [0] else 'Failed')
        self.has_ended.set()
        self.is_deleted.wait()
        self._change('DELETE', '', {'gracePeriodSeconds': 0, 'preconditions': {'uid': self.uid}})

    def _run_containers(self):
        for container in self.spec.get('initContainers', ()):
            while self._supervise(container) != 0:
                if self.is_deleted.wait(1):
                    return
        while not self.is_deleted.is_set():
            if not self.is_down:
                self._report('Running')
                self.exit_codes.append(self._supervise(self._container))
                if self.spec['restartPolicy'] == 'Never':
                    return
                self._report('Running')
            self.is_deleted.wait(0 if len(self.exit_codes) == 1 and not self.is_down else 2)

    def _supervise(self, container):
        """Runs a container until it exits or the pod is deleted, and returns its exit code."""
        environment = self._environment(container)
        command = container.get('command') or list(self._kubelet.images[container['image']])[:1]
        command = [_expand(word, environment) for word in command + container.get('args', [])]
        reader, writer = os.pipe()
        with open(self._directory / 'log', 'ab') as log, open(reader) as info:
            process = subprocess.Popen([*self._sandbox(container, environment), '--info-fd', str(writer), *command],
                                       stdin=subprocess.DEVNULL, stdout=log, stderr=log, pass_fds=[writer])
            os.close(writer)
            pid = json.load(info)['child-pid']
        while process.poll() is None and not self.is_down and not self.is_deleted.wait(POLL_SECONDS):
            if container is self._container:
                is_ready = (self.is_ready or self.passes('startupProbe')) and self.passes('readinessProbe')
                if is_ready != self.is_ready:
                    self._report('Running', is_ready)
        is_abrupt = self.is_down or self._kubelet.is_stopping.is_set()
        for how in [signal.SIGKILL] if is_abrupt else [signal.SIGTERM, signal.SIGKILL]:
            with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                if process.poll() is None:
                    os.kill(pid, how)
                process.wait(self.spec['terminationGracePeriodSeconds'])
        return process.wait()

    def _sandbox(self, container, environment):
        shared = self._kubelet.directory
        words = [*self._enter, 'bwrap', '--unshare-user', '--uid', self.spec['securityContext']['runAsUser'],
                 '--unshare-pid', '--as-pid-1', '--die-with-parent', '--clearenv', '--dev', '/dev', '--proc', '/proc',
                 '--ro-bind', shared / 'bin', '/bin', '--ro-bind', shared / 'dns', '/dns']
        for name in ('hosts', 'nsswitch.conf'):
            words += ['--symlink', f'/dns/{name}', f'/etc/{name}']
        for path in ('/lib', '/lib64', '/usr/lib', '/usr/share/zoneinfo'):
            words += ['--ro-bind-try', path, path]
        for name, path in self._kubelet.images[container['image']].items():
            words += ['--ro-bind', path, f'/opt/rutile/bin/{name}']
        for mount in container.get('volumeMounts', ()):
            option = '--ro-bind' if mount.get('readOnly') else '--bind'
            words += [option, self._volumes[mount['name']], mount['mountPath']]
        for name, value in environment.items():
            words += ['--setenv', name, value]
        return [*map(str, words), '--remount-ro', '/']

    def _environment(self, container):
        fields = {'spec.nodeName': self.spec['nodeName'], 'status.podIP': self.address,
                  **{f'metadata.{key}': value for key, value in self._metadata.items()},
                  **{f"metadata.labels['{key}']": value for key, value in self._metadata.get('labels', {}).items()}}
        values = {'PATH': '/opt/rutile/bin:/bin', 'KUBERNETES_SERVICE_HOST': HOST, 'KUBERNETES_SERVICE_PORT': PORT}
        for source in container.get('envFrom', ()):
            [(kind, reference)] = source.items()
            values |= self._read(kind.removesuffix('Ref'), reference)
        for variable in container.get('env', ()):
            match variable.get('valueFrom'):
                case None:
                    values[variable['name']] = _expand(variable['value'], values)
                case {'configMapKeyRef': reference}:
                    if data := self._read('configMap', reference):
                        values[variable['name']] = data[reference['key']]
                case source:
                    values[variable['name']] = fields.get(source['fieldRef']['fieldPath'], '')
        return values

    def _prepare(self, volume):
        """Returns the directory of a volume."""
        [(kind, source)] = [item for item in volume.items() if item[0] != 'name']
        if kind == 'persistentVolumeClaim':
            return self._kubelet.volume(source['claimName'])
        directory = self._directory / volume['name']
        directory.mkdir()
        for name, text in self._read(kind, source).items():
            (directory / name).write_text(text)
            (directory / name).chmod(source['defaultMode'])
        return directory

    def _read(self, kind, source):
        """Returns the entries of a source of files or variables."""
        if kind == 'emptyDir':
            return {}
        if kind == 'projected':
            return {name: text for part in source['sources'] for item in part.items()
                    for name, text in self._read(*item).items()}
        if kind == 'serviceAccountToken':
            path = f'{CORE}/serviceaccounts/{self.spec["serviceAccountName"]}/token'
            return {source['path']: self._api.call('POST', path, {'spec': {}})['status']['token']}
        found = self._api.get(f'{CORE}/{kind.lower()}s/{source.get("secretName") or source["name"]}')
        assert found or source.get('optional'), f'{self.name} needs the {kind} {source}'
        return {name: base64.b64decode(text).decode() if kind == 'secret' else text
                for name, text in (found['data'] if found else {}).items()}

    def _report(self, phase, is_ready=False):
        self.is_ready = is_ready
        now = time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())
        self._change('PATCH', '/status', {'metadata': {'uid': self.uid}, 'status': {
            'phase': phase, 'podIP': self.address, 'podIPs': [{'ip': self.address}],
            'conditions': [{'type': 'Ready', 'status': str(is_ready), 'lastTransitionTime': now}]}})

    def _change(self, method, part, body):
        try:
            self._api.call(method, f'{CORE}/pods/{self.name}{part}', body)
        except OSError:
            if not self.is_deleted.is_set():  # Otherwise, another pod may have its name by now.
                raise


def _expand(text, variables):
    return re.sub(r'\$\((\w+)\)', lambda used: variables.get(used[1], used[0]), text)
