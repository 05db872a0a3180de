"""Real nodes, three by default, and what can befall them: for the programs of this directory.

Each node is a process in a network namespace of its own, with a disk of its own in memory. Needs root,
for namespaces and mounts; where these are not allowed, Skip is raised.
"""
import argparse
import functools
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile
import time

import log_writer
from log_writer import Skip

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
import features  # noqa: E402
import harness  # noqa: E402
from drill import Drill  # noqa: E402

ROOT = pathlib.Path(__file__).resolve().parents[2]
NAMES = ('n1', 'n2', 'n3')  # Of the stores 1, 2 and 3.
PORT, STATUS_PORT = 20160, 20180
DISK = '400m'
REPLICAS = 3


def sh(*words, check=True):
    return subprocess.run(words, check=check, capture_output=True, text=True)


class Net:
    """A bridge with a namespace for each node. Everything has this process's number in its name."""

    def __init__(self, names):
        self.names = names
        self.tag = f'rc{os.getpid() % 100000}'
        self.subnet = f'10.{64 + os.getpid() % 64}.{os.getpid() // 64 % 256}'
        self.bridge_address = f'{self.subnet}.254'  # The nodes reach this process there.
        self.namespaces = {name: f'{self.tag}{name}' for name in names}

    def address(self, name):
        return f'{self.subnet}.{self.names.index(name) + 1}'

    def endpoints(self):
        return ','.join(f'{self.address(name)}:{PORT}' for name in self.names)

    def open(self):
        try:
            sh('ip', 'link', 'add', self.tag, 'type', 'bridge')
            sh('ip', 'addr', 'add', f'{self.bridge_address}/24', 'dev', self.tag)
            sh('ip', 'link', 'set', self.tag, 'up')
            for name, namespace in self.namespaces.items():
                inside, outside = f'{namespace}i', f'{namespace}o'
                sh('ip', 'netns', 'add', namespace)
                sh('ip', 'link', 'add', outside, 'type', 'veth', 'peer', 'name', inside)
                sh('ip', 'link', 'set', inside, 'netns', namespace)
                sh('ip', 'link', 'set', outside, 'master', self.tag, 'up')
                sh('ip', '-n', namespace, 'link', 'set', 'lo', 'up')
                sh('ip', '-n', namespace, 'link', 'set', inside, 'up')
                sh('ip', '-n', namespace, 'addr', 'add', f'{self.address(name)}/24', 'dev', inside)
        except (subprocess.CalledProcessError, FileNotFoundError) as error:
            raise Skip(f'no network namespaces: {getattr(error, "stderr", None) or error}') from error

    def cut(self, links):
        """Of each (sender, receiver): what the one says does not leave for the other."""
        self._route('replace', links)

    def heal(self, links):
        self._route('del', links)

    def forget(self, name):
        """Drops a node's connections to the others, with what the kernel would send again when it can."""
        others = ' or '.join(f'dst {self.address(other)}' for other in self.names if other != name)
        sh('ip', 'netns', 'exec', self.namespaces[name], 'ss', '-K', others, check=False)

    def _route(self, verb, links):
        """All at once, as far as processes can be: one for each sender."""
        batches = {}
        for sender, receiver in links:
            batches.setdefault(sender, []).append(f'route {verb} blackhole {self.address(receiver)}/32\n')
        running = []
        for sender, lines in batches.items():
            process = subprocess.Popen(['ip', '-n', self.namespaces[sender], '-force', '-batch', '-'],
                                       stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            process.stdin.write(''.join(lines).encode())
            process.stdin.close()
            running.append(process)
        for process in running:
            process.wait()

    def close(self):
        for namespace in self.namespaces.values():
            sh('ip', 'netns', 'del', namespace, check=False)
        sh('ip', 'link', 'del', self.tag, check=False)


def both_ways(name, others):
    """The links between one node and others."""
    return [(name, other) for other in others] + [(other, name) for other in others]


class Node(harness.Node):
    """A node in its own namespace, whose disk is mounted at `disk`."""

    def __init__(self, net, disk, *flags, name):
        super().__init__(disk, *flags, name=name, port=PORT, host=net.address(name))
        self.net, self.host, self.status_port = net, net.address(name), STATUS_PORT
        self.prefix = ('ip', 'netns', 'exec', net.namespaces[name])
        self.keeps_log = True
        self.disk = pathlib.Path(disk)
        self.directory = str(self.disk / 'data')
        self.disk_size = DISK
        self.halted = None  # The threads that are stopped.

    def mount(self):
        self.disk.mkdir()
        if sh('mount', '-t', 'tmpfs', '-o', f'size={self.disk_size}', 'tmpfs', str(self.disk), check=False).returncode:
            raise Skip('no mounts')

    def send(self, which):
        if self.running():
            self.process.send_signal(which)  # `ip netns exec` has become the program.

    def kill(self):
        self.was_stopped = True
        super().kill()

    def halt_log_writer(self):
        """Whether it stands still now: a node that has only just been started may have none yet."""
        if self.running():
            self.halted = log_writer.halt(self.process.pid)
        return self.halted is not None

    def resume_log_writer(self):
        if self.halted is not None and self.running():
            log_writer.resume(self.halted)
        self.halted = None

    def fill_disk(self):
        with open(self.disk / 'filler', 'wb') as filler:
            try:
                while True:
                    filler.write(b'x' * (1 << 20))
                    filler.flush()
            except OSError:
                pass  # Full: that was the purpose.

    def empty_disk(self):
        (self.disk / 'filler').unlink(missing_ok=True)

    def close(self):
        self.resume_log_writer()
        if self.running():
            self.kill()
        sh('umount', '-l', str(self.disk), check=False)


class Cluster:
    """The nodes, and what they say of themselves."""

    def __init__(self, arguments, net, scratch, flags=()):
        self.binary, self.client, self.net = str(arguments.binary), str(arguments.client), net
        os.environ['RUTILE_TEST_FEATURES'] = arguments.features
        self.features = features.Features(features.selected(), scratch,
                                          [*map(net.address, net.names), net.bridge_address])
        os.environ.update(self.features.environment)
        self.keyspace = features.keyspace_flags(self.features.names)
        harness.binary = self.binary
        self.launcher = harness.Cluster(scratch, '--disk-reserve-bytes', str(30 << 20), *flags,
                                        *self.features.node_flags, names=net.names,
                                        new_node=functools.partial(Node, net))
        self.nodes = {node.name: node for node in self.launcher.nodes}

    def start(self):
        for node in self.nodes.values():
            node.mount()
        self.launcher.start()
        if not self.converges_within(30):
            raise SystemExit('the cluster did not come up:\n' + '\n'.join(self.dead()))

    def dead(self):
        """Nodes that have ended, though we did not kill them."""
        return [f'{node.name} ended by itself with {node.process.returncode}, see its last lines:\n'
                + ''.join(node.output().splitlines(True)[-5:])
                for node in self.nodes.values() if not node.was_stopped and not node.running()]

    def watermarks(self):
        """What each node says it has applied of each region."""
        shown = sh(self.binary, 'status', '--json', '--endpoint', self.net.endpoints(), check=False)
        if not shown.stdout.startswith('{'):
            return None
        states = {}
        for node in json.loads(shown.stdout)['nodes']:
            for region in (node.get('status') or {}).get('replicas', []):
                states.setdefault(region['region'], []).append(region['applied'])
        return states

    def converges_within(self, seconds):
        """Whether all replicas of each region come to have applied the same."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            states = self.watermarks()
            if states and all(len(applied) >= REPLICAS and len(set(applied)) == 1 for applied in states.values()):
                return True
            time.sleep(0.2)
        return False

    def differences(self):
        """What is wrong with the contents of the nodes; nobody may be writing."""
        compared = sh(self.client, self.net.endpoints(), 'contents', check=False)
        print(f'contents: {compared.stdout.strip()}')
        return [] if compared.returncode == 0 else [f'contents: {compared.stderr}']

    def write_ballast(self, keys):
        """With tiny regions, writes a region's worth of bytes to each key, so that regions split there."""
        if 'tiny-regions' not in self.features.names:
            return
        rows = ''.join(f'{key}\t{os.urandom(features.TINY_REGION_BYTES).hex()}\n' for key in keys)
        subprocess.run([self.binary, 'batch-put', '-', *self.keyspace, '--endpoint', self.net.endpoints()],
                       input=rows, text=True, check=True, stdout=subprocess.DEVNULL)

    def drill(self):
        """With features on, plays a large snapshot, a crash and a scrub pass. Returns what was wrong."""
        if not self.features.names:
            return []
        drill = Drill(self.binary, self.net.endpoints())
        try:
            drill.snapshot()
            for node in self.nodes.values():
                node.kill()
                node.start()
            drill.verify()
        except AssertionError as error:
            return [f'drill: {error}']
        print(f'drill: passed, with {len(self.watermarks() or ())} regions')
        return []

    def flaws_of_logs(self):
        """Ends all nodes, and reads their logs."""
        flaws = []
        for node in self.nodes.values():
            node.kill()
            read = sh(self.binary, 'wal', 'verify', '--data', str(node.disk / 'data'), *self.features.disk_flags,
                      check=False)
            if read.returncode != 0:
                flaws.append(f'the log of {node.name}: {read.stdout}{read.stderr}')
        return flaws

    def is_served_within(self, seconds):
        """Why a write does not succeed in that time, or nothing."""
        put = sh(self.binary, 'put', 'after', 'all', *self.keyspace, '--endpoint', self.net.endpoints(),
                 '--timeout-ms', str(seconds * 1000), check=False)
        return [] if put.returncode == 0 else [f'no write succeeds within {seconds} s of the last fault: {put.stderr}']

    def start_clients(self, seconds, seed):
        return subprocess.Popen([self.client, self.net.endpoints(), str(seconds), str(seed)],
                                stdout=subprocess.PIPE, text=True)

    def close(self):
        for node in self.nodes.values():
            node.close()


def parser_of(description):
    """The options that all programs here have."""
    parser = argparse.ArgumentParser(description=description.split('\n', 1)[0])
    parser.add_argument('--seed', type=int, default=random.randrange(1 << 31))
    parser.add_argument('--features', default=os.environ.get('RUTILE_TEST_FEATURES', ''),
                        help=f'all, or some of {",".join(features.NAMES)}')
    parser.add_argument('--binary', type=pathlib.Path, default=ROOT / 'build/release/src/cmd/rutile')
    parser.add_argument('--client', type=pathlib.Path, default=ROOT / 'build/release/tests/chaos/chaos_client')
    return parser


def run_program(name, arguments, flags, play, names=NAMES, prepare=lambda cluster: None):
    """The frame of a program: play(cluster) returns what was wrong, one text for each.

    prepare(cluster) can adjust the nodes before they start.
    """
    for program in (arguments.binary, arguments.client):
        if not os.access(program, os.X_OK):
            sys.exit(f'there is no {program}: scripts/build release rutile chaos_client')
    if os.geteuid() != 0:
        print('SKIPPED: namespaces and mounts need root')
        sys.exit(77)
    print(f'seed {arguments.seed}', flush=True)
    net = Net(names)
    scratch = pathlib.Path(tempfile.mkdtemp(prefix=f'rutile-{name}-'))
    try:
        net.open()
        cluster = Cluster(arguments, net, scratch, flags)
        try:
            prepare(cluster)
            cluster.start()
            problems = play(cluster)
        finally:
            cluster.close()
    except Skip as why:
        print(f'SKIPPED: {why}')
        sys.exit(77)
    finally:
        net.close()
    for problem in problems:
        print(f'PROBLEM: {problem}')
    if problems:
        print(f'logs are in {scratch}; again with --seed {arguments.seed}')
        sys.exit(1)
    shutil.rmtree(scratch)
    print(f'{name}: passed')
