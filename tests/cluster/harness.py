"""Real processes of the program for the tests of this directory: nodes, clusters, commands.

Everything waits for something that can be seen, and no wait is without an end. Processes are ended
by the tests that started them, whatever happens in between.
"""
import contextlib
import functools
import glob
import json
import os
import random
import resource
import signal
import socket
import struct
import subprocess
import tempfile
import time
import unittest
import urllib.request
from unittest import mock

import features

# Of anything that must happen: no test asserts how fast a machine is.
PATIENCE_SECONDS = 120

NEWEST_VERSION = 8  # The cluster version that a new cluster reaches.

binary = os.environ.get('RUTILE', 'build/release/src/cmd/rutile')

# The features of the test that is running. Nodes and commands get their flags from here.
enabled = features.Features()
KEY_COMMANDS = ('put', 'get', 'delete', 'delete-range', 'scan', 'batch-put', 'cas', 'txn', 'watch')

# Where tests create their directories. None means the system's temporary directory.
scratch_root = None

# The default ports and those of the fixtures in earlier/ lie between these ranges.
_PORTS = (*range(15000, 20000), *range(25000, 31000))

# Under nohup, or in a script's background, children would inherit that these are ignored. Handlers are not inherited.
for _number in (signal.SIGHUP, signal.SIGINT):
    if signal.getsignal(_number) == signal.SIG_IGN:
        signal.signal(_number, lambda *_: None)


def free_port():
    """A port that nobody listens on. Below those that the system hands to outgoing connections, so
    that none of those takes it before the node that is meant to."""
    while True:
        port = random.choice(_PORTS)
        # An abstract socket reserves the number against this and other test processes until this one exits.
        reservation = socket.socket(socket.AF_UNIX)
        with socket.socket() as probe:
            try:
                reservation.bind(f'\0rutile-test-port-{port}')
                probe.bind(('127.0.0.1', port))
            except OSError:
                reservation.close()
                continue
        reservation.detach()
        return port


def wait_until(what, condition):
    """Returns the first true value of condition(). `what` names it in the failure."""
    end = time.monotonic() + PATIENCE_SECONDS
    while True:
        begin = time.monotonic()
        value = condition()
        if value:
            return value
        now = time.monotonic()
        if now > end:
            raise AssertionError(f'waited {PATIENCE_SECONDS} s for {what}')
        # An expensive condition, such as one that runs a command, must not take the CPU from what it waits for.
        time.sleep(min(max(5 * (now - begin), 0.04), 0.4))


def command(*arguments):
    """Returns the command line for `rutile ARGUMENTS...`, with the flags that the enabled features require."""
    extra = []
    if arguments[:1] == ('serve',):
        return [binary, 'serve', *enabled.node_flags, *arguments[1:]]
    if arguments[:1] == ('wal',):
        extra = enabled.disk_flags
    elif arguments and arguments[0] in KEY_COMMANDS or {'--key', 'split'} & set(arguments):
        extra = features.keyspace_flags(enabled.names)
    end = arguments.index('--') if '--' in arguments else len(arguments)
    return [binary, *arguments[:end], *extra, *arguments[end:]]


def side_flags():
    """Returns the flags that the enabled features require for both sides of a copy or a migration."""
    given = {'tls-ca': 'RUTILE_TLS_CA', 'tls-cert': 'RUTILE_TLS_CERT', 'tls-key': 'RUTILE_TLS_KEY',
             'token-file': 'RUTILE_TOKEN_FILE'}
    values = {flag: os.environ[variable] for flag, variable in given.items() if variable in os.environ}
    if 'keyspaces' in enabled.names:
        values['keyspace'] = 'DEFAULT'
    return [f'--{side}-{flag}={value}' for side in ('from', 'to') for flag, value in values.items()]


def run(*arguments, at=None, stdin='', timeout=None):
    """One command; `at` is the endpoints it talks to."""
    # Backups and copies lower their own priority, so a busy machine gives them a tenth of the usual CPU time.
    timeout = timeout or PATIENCE_SECONDS * (4 if arguments[:1] in (('backup',), ('copy',), ('migrate',)) else 1)
    environment = dict(os.environ)
    environment.pop('RUTILE_ENDPOINTS', None)
    if at is not None:
        environment['RUTILE_ENDPOINTS'] = at
    return subprocess.run(command(*arguments), capture_output=True, text=True, env=environment,
                          input=stdin, timeout=timeout)


@functools.cache
def _direct_opener():
    """Since Python 3.12, each new opener loads the system's certificates."""
    return urllib.request.build_opener(urllib.request.ProxyHandler({}))


def page(port, path):
    """What a node's status port answers."""
    with _direct_opener().open(f'http://127.0.0.1:{port}{path}', timeout=PATIENCE_SECONDS) as answer:
        return answer.read()


def crc32c(data):
    """CRC-32C, by its definition: what IDENTITY is guarded with."""
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def with_identity_format(identity, number):
    """The bytes of an IDENTITY file, said to be of another format and whole."""
    magic, rest = identity.split(b'\n', 1)
    body = struct.pack('<I', number) + rest[8:]
    return magic + b'\n' + struct.pack('<I', crc32c(body)) + body


class Node:
    """A `rutile serve` process and the directory it runs on."""

    def __init__(self, directory, *flags, name='n1', port=None, host='127.0.0.1'):
        self.directory = directory
        self.log = directory + '.log'
        self.flags = flags
        self.name = name
        self.port = port or free_port()
        self.listen = f'{host}:{self.port}'
        self.host = '127.0.0.1'  # Where others reach it.
        self.status_port = None  # If set, it serves its status there.
        self.prefix = ()  # The words before its command. They must exec it, as `ip netns exec NAME` does.
        self.environment = {}  # It gets these variables in addition to those of this process.
        self.keeps_log = False  # If set, a restart appends to the log, so the await methods see earlier runs too.
        self.process = None
        self.was_stopped = False  # Whether the test has ended the current process.
        self.most_files = None  # That it may have open; None: as many as this process.
        self.program = None  # None: the one that is tested.
        self.before_exec = None  # If set, it runs in the new process before the node starts.

    @property
    def address(self):
        return f'{self.host}:{self.port}'

    def command(self):
        status = ('--status-listen', f'{self.host}:{self.status_port}') if self.status_port else ()
        name = () if self.name is None else ('--name', self.name)
        # Earlier releases lack that setting, and never split at keyspaces.
        shared = [flag for flag in enabled.node_flags if not self.program or flag != features.ONE_FIRST_REGION]
        return [self.program or binary, 'serve', *name, '--data', self.directory,
                '--listen', self.listen, *status, *shared, *self.flags]

    def start(self):
        self.was_stopped = False
        with open(self.log, 'ab' if self.keeps_log else 'wb') as log:
            self.process = subprocess.Popen(
                [*self.prefix, *self.command()], env=os.environ | self.environment,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=self._limit_files)
        return self

    def _limit_files(self):
        if self.before_exec is not None:
            self.before_exec()
        if self.most_files is not None:
            resource.setrlimit(resource.RLIMIT_NOFILE, (self.most_files, self.most_files))

    def output(self):
        with open(self.log, encoding='utf-8', errors='replace') as log:
            return log.read()

    def running(self):
        return self.process is not None and self.process.poll() is None

    def await_listening(self):
        wait_until(f'{self.name} to listen',
                   lambda: 'serves clients at' in self.output() or not self.running())
        if not self.running():
            raise AssertionError(f'{self.name} ended with {self.process.returncode}:\n'
                                 + self.output())
        return self

    def await_log(self, text):
        """A thread of its own writes the log, so a line can appear after the response that caused it."""
        wait_until(f'{self.name} to log {text!r}', lambda: text in self.output() or not self.running())
        if text not in self.output():
            raise AssertionError(f'{self.name} ended with {self.process.returncode}:\n' + self.output())
        return self

    def await_serving(self):
        """A founder whose peers are slow to start listens for a while before it serves."""
        return self.await_log('node is serving').await_listening()

    def stop(self, how=signal.SIGTERM):
        """Sends the signal and returns the exit code."""
        if self.running():
            self.was_stopped = True
            self.process.send_signal(how)
        return self.process.wait(timeout=PATIENCE_SECONDS)

    def kill(self):
        return self.stop(signal.SIGKILL)

    def memory_kib(self):
        """What it has of the machine's memory."""
        with open(f'/proc/{self.process.pid}/statm', encoding='ascii') as pages:
            return int(pages.read().split()[1]) * resource.getpagesize() // 1024

    def disk_bytes(self, directories='*'):
        """Returns the space of the files in those of its subdirectories that match the pattern."""
        total = 0
        for path in glob.glob(f'{glob.escape(self.directory)}/{directories}/*'):
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(path).st_blocks * 512
        return total

    def status(self):
        """What this node alone says of itself; None while it does not answer."""
        import wire  # It imports this module.
        # `rutile status` prints the same object, but a process costs many times as much as this call.
        try:
            answer = wire.call(self.address, '/rutile.Node/Status', b'', timeout=10)
        except OSError:
            return None
        return json.loads(wire.fields(answer)[1][0]) if answer else None

    def report(self):
        """Returns the last log lines of a node that has exited by itself, and otherwise its last warnings."""
        if self.process is None or not os.path.exists(self.log):
            return []
        lines = self.output().splitlines()
        if not self.running() and not self.was_stopped:
            return [f'ERROR: {self.name} exited with {self.process.returncode}: {line}' for line in lines[-4:] or ['']]
        return [f'{self.name}: {line}' for line in lines if '[WARN]' in line or '[ERROR]' in line][-2:]


class Cluster:
    """Nodes that know each other, with their data and logs in `directory`.

    The nodes can be adjusted until they are started. A `with` block starts them, and kills them at its end.
    """

    def __init__(self, directory, *flags, names=('n1', 'n2', 'n3'), founders=(), monitored=False, new_node=Node):
        """`flags` are for all nodes, and `founders` only for the initial ones. `monitored` nodes have status ports.
        `new_node` takes the arguments of Node."""
        self.directory, self.flags = str(directory), flags
        self._monitored, self._new_node = monitored, new_node
        self.nodes = []
        for name in names:
            self.add(name, *founders)
        members = ','.join(f'{node.name}={node.address}' for node in self.nodes)
        for node in self.nodes:
            node.flags = ('--cluster', members, *node.flags)

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        self.stop(signal.SIGKILL)

    def add(self, name, *flags):
        """Returns a new node, which is not started yet."""
        node = self._new_node(os.path.join(self.directory, name), *flags, *self.flags, name=name)
        if self._monitored:
            node.status_port = free_port()
        self.nodes.append(node)
        return node

    def join(self, name):
        """Starts a node that joins the cluster, and returns it once it listens."""
        return self.add(name, '--join', self.running()[0].address).start().await_listening()

    def start(self):
        """Returns once all nodes listen. If one fails, it leaves none running."""
        try:
            for node in [node.start() for node in self.nodes]:
                node.await_listening()
        except BaseException:
            self.stop(signal.SIGKILL)
            raise
        return self

    def stop(self, how=signal.SIGTERM):
        for node in self.running():
            node.stop(how)

    def running(self):
        return [node for node in self.nodes if node.running()]

    def endpoints(self):
        return endpoints(self.running())

    def leader(self):
        return await_leader(self.running())

    def page(self, node, path):
        return page(node.status_port, path).decode()

    def metric(self, node, name):
        """Returns the first sample whose line starts with `name`."""
        return next(float(line.split()[-1]) for line in self.page(node, '/metrics').splitlines()
                    if line.startswith(name))


class ClusterTest(unittest.TestCase):
    """A test with a directory of its own, and processes that end with it."""

    needs_disk = False  # If set, the directory is not under `scratch_root`, which may be in memory.
    hosts: tuple[str, ...] = ('127.0.0.1',)  # The nodes' certificate is valid for these.
    _all_nodes = ()

    def setUp(self):
        scratch = tempfile.TemporaryDirectory(prefix='rutile-cluster-test-',
                                              dir=None if self.needs_disk else scratch_root)
        self.addCleanup(scratch.cleanup)
        self.scratch = scratch.name
        self._enable_features()

    def _enable_features(self):
        names = features.selected()
        for owner in (self, getattr(self, self._testMethodName, None)):
            names -= getattr(owner, 'features_off', set())
        keys = tempfile.TemporaryDirectory(prefix='rutile-cluster-keys-')
        self.addCleanup(keys.cleanup)
        chosen = features.Features(names, keys.name, self.hosts)
        self.enterContext(mock.patch.dict(globals(), enabled=chosen))
        self.enterContext(mock.patch.dict(os.environ, chosen.environment, RUTILE_TEST_FEATURES=','.join(names)))

    def path(self, name):
        return os.path.join(self.scratch, name)

    def node(self, directory, *flags, **named):
        """A node, not started yet."""
        node = Node(self.path(directory), *flags, **named)
        self.addCleanup(lambda: node.running() and node.kill())
        self._all_nodes += (node,)
        return node

    def node_reports(self):
        """Returns the lines about this test's nodes that are printed if it fails."""
        return [line for node in self._all_nodes for line in node.report()]

    def serving(self, directory='data', *flags, **named):
        return self.node(directory, *flags, **named).start().await_listening()

    def shared_address(self):
        """Returns the address of a node with default settings and no raw keys, which the tests of a class share.

        A test may only change its raw keys. Features have their own secrets in each test, and so their own node.
        """
        if enabled.names:
            return self.serving().address
        owner = type(self)
        if '_shared_node' not in vars(owner):
            scratch = owner.enterClassContext(tempfile.TemporaryDirectory(prefix='rutile-shared-', dir=scratch_root))
            owner._shared_node = Node(os.path.join(scratch, 'data')).start()
            owner.addClassCleanup(owner._shared_node.kill)
        self._all_nodes += (owner._shared_node.await_listening(),)
        self.assert_ok(run('delete-range', '', '', '--unbounded', at=owner._shared_node.address))
        return owner._shared_node.address

    def cluster(self, *flags, names=('n1', 'n2', 'n3')):
        """Nodes that know each other, not started yet."""
        return Cluster(self.scratch, *flags, names=names, new_node=self.node).nodes

    def serving_cluster(self, *flags, **named):
        nodes = [node.start() for node in self.cluster(*flags, **named)]
        return [node.await_serving() for node in nodes]

    def monitored_cluster(self):
        """Starts three nodes with status ports, and returns the nodes and the ports."""
        nodes = Cluster(self.scratch, monitored=True, new_node=self.node).start().nodes
        return [node.await_serving() for node in nodes], [node.status_port for node in nodes]

    def file(self, name, text):
        """Writes it in one step, and returns its path."""
        with open(self.path(name + '.new'), 'w', encoding='utf-8') as file:
            file.write(text)
        os.replace(self.path(name + '.new'), self.path(name))
        return self.path(name)

    def refused(self, *flags, data='data', listen=None):
        """The outcome of a `serve` that must not come up."""
        listen = listen or f'127.0.0.1:{free_port()}'
        return run('serve', '--data', self.path(data), '--listen', listen, *flags)

    def assert_ok(self, result, output=None):
        self.assertEqual(result.returncode, 0, result.stderr + result.stdout)
        if output is not None:
            self.assertEqual(result.stdout, output)
        return result

    def assert_error(self, result, code, *words):
        """The command failed with this code, and its message says all of the words."""
        self.assertEqual(result.returncode, code, result.stderr + result.stdout)
        for word in words:
            self.assertIn(word, result.stderr)
        self.assertNotIn('terminate called', result.stderr)


def await_ingestion(nodes):
    """Waits until a new cluster has raised its version to 6, from which it ingests SSTs."""
    for node in nodes:
        wait_until('the cluster version', lambda: (node.status() or {}).get('cluster_version', 0) >= 6)


def await_leader(nodes):
    """Returns a node that leads a region of user keys."""
    def leads(node):
        replicas = (node.status() or {}).get('replicas', ())
        return any(one['kind'] == 'keys' and one['role'] == 'leader' for one in replicas)
    return wait_until('a leader', lambda: next(filter(leads, nodes), None))


def endpoints(nodes):
    return ','.join(node.address for node in nodes)
