"""A cluster of real processes on this machine, and load on it, for the benchmarks beside this file."""
from __future__ import annotations

import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
import typing

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'tests' / 'cluster'))
import harness as harness  # type: ignore[import]  # noqa: E402
import juicefs as juicefs  # type: ignore[import]  # noqa: E402, F401
import routed as routed  # type: ignore[import]  # noqa: E402, F401
import streams as streams  # type: ignore[import]  # noqa: E402, F401
import wire as wire  # type: ignore[import]  # noqa: E402

Json = dict[str, typing.Any]
Node = typing.Any  # The harness has no types.


class Cluster(harness.Cluster):  # type: ignore[misc]
    """Adds what the benchmarks ask of a cluster."""

    def led(self, *nodes: Node) -> int:
        """How many regions these nodes lead; without any, all that run."""
        return sum(int(self.metric(node, 'tikv_raftstore_region_count{type="leader"}'))
                   for node in nodes or self.running())

    def split(self, keys: list[str]) -> None:
        wire.split_at(self.nodes[0].address, keys)

    def describe(self) -> Json:
        """As `rutile node list --json` does. Starting that again and again would disturb what is measured."""
        answer: Json = json.loads(self.page(self.running()[0], '/cluster'))
        return answer


class EtcdNode(harness.Node):  # type: ignore[misc]
    def __init__(self, *arguments: object, **named: object) -> None:
        super().__init__(*arguments, **named)
        self.peer_url = f'http://127.0.0.1:{harness.free_port()}'

    def command(self) -> list[str]:
        client = f'http://{self.address}'
        return [self.program or 'etcd', '--name', self.name, '--data-dir', self.directory,
                '--listen-client-urls', client, '--advertise-client-urls', client,
                '--listen-peer-urls', self.peer_url, '--initial-advertise-peer-urls', self.peer_url,
                '--initial-cluster-state', 'new', '--quota-backend-bytes', str(8 << 30), '--logger', 'zap', *self.flags]

    def await_listening(self) -> Node:
        """etcd may log nothing, so the caller does the waiting."""
        return self


@contextlib.contextmanager
def started(size: int, *flags: str, founders: tuple[str, ...] = (),
            program: str | None = None, parent: str = '/var/tmp') -> typing.Iterator[Cluster]:
    """`flags` are for all nodes, `founders` for those that the cluster begins with. These run `program`, if it is
    another than this one. The data goes into a temporary directory in `parent`."""
    with tempfile.TemporaryDirectory(dir=parent) as scratch:
        cluster = Cluster(scratch, *flags, names=[f'n{i + 1}' for i in range(size)], founders=founders, monitored=True)
        for node in cluster.nodes:
            node.program = program
        with cluster:
            yield cluster


@contextlib.contextmanager
def limit_memory(node: Node, limit_bytes: int) -> typing.Iterator[None]:
    """Makes the node start in a new cgroup of version 1 or 2. It must have stopped when the context ends."""
    root = pathlib.Path('/sys/fs/cgroup')
    is_v1 = (root / 'memory').is_dir()
    path = (root / 'memory' if is_v1 else root) / f'rutile-bench-{os.getpid()}-{node.name}'
    with contextlib.ExitStack() as stack:
        try:
            path.mkdir()
            stack.callback(path.rmdir)
            (path / ('memory.limit_in_bytes' if is_v1 else 'memory.max')).write_text(str(limit_bytes))
        except OSError as error:
            print(f'skipped: cannot create a memory cgroup: {error}')
            sys.exit(77)
        # The node sizes its caches at startup, so it must be in the cgroup before that.
        node.before_exec = lambda: (path / 'cgroup.procs').write_text(str(os.getpid()))
        yield


def cpu_seconds(node: Node) -> float:
    return process_cpu_seconds(node.process.pid)


def process_cpu_seconds(pid: int) -> float:
    """Returns the user and system time that a process has used so far."""
    fields = pathlib.Path(f'/proc/{pid}/stat').read_text().rpartition(')')[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf('SC_CLK_TCK')


def io_bytes(node: Node, counter: str) -> int:
    """Returns a counter of /proc/PID/io, such as `rchar` for all that read calls have returned."""
    return int(pathlib.Path(f'/proc/{node.process.pid}/io').read_text().partition(f'{counter}:')[2].split()[0])


def timed(work: typing.Callable[[], object]) -> float:
    os.sync()
    begin = time.monotonic()
    work()
    return time.monotonic() - begin


def await_rest(cluster: Cluster) -> None:
    """Compactions would take the processors from whatever comes first."""
    for node in cluster.nodes:
        before = -1.0
        while (now := cluster.metric(node, 'process_cpu_seconds_total')) - before > 0.1:
            before = now
            time.sleep(1)


def peak_mib(node: Node) -> int:
    with open(f'/proc/{node.process.pid}/status') as status:
        return next(int(line.split()[1]) for line in status if line.startswith('VmHWM')) // 1024


class Load:
    """`rutile bench`, which runs from now on."""

    def __init__(self, cluster: Cluster, *flags: str) -> None:
        self._process = subprocess.Popen([harness.binary, 'bench', '--endpoint', cluster.endpoints(), '--json', *flags],
                                         text=True, stdout=subprocess.PIPE)

    def result(self) -> Json:
        answer: Json = json.loads(self._process.communicate()[0])
        return answer

    def stop(self) -> Json:
        self._process.send_signal(signal.SIGINT)
        return self.result()
