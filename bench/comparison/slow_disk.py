"""Measures single nodes whose data is ten times their cache, on the disk of bench/fault/disk_model.cc."""
from __future__ import annotations

import argparse
import concurrent.futures
import contextlib
import dataclasses
import functools
import os
import pathlib
import struct

from local_cluster import Node, await_rest, process_cpu_seconds, started

from . import kv, preload, rounds, systems
from .cases import Case
from .clients import measure_block

CACHE_BYTES = 8 << 20
CACHED_KEYS = 4000  # They take a tenth of the cache.
PROBES = {'get': 'Cached get', 'timestamp': 'Timestamp', 'write1': 'Commit'}
PROBES_PER_SECOND = 200
# Such reads come from /proc and from the C library.
MAX_UNSEEN_BYTES = 1 << 20


class SlowDisk:
    """The disk of one node. It is as fast as the real one until slow_down()."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._control = preload.attach(node, 'disk_model', 48)
        self._unseen = 0

    def slow_down(self, read_ms: float, sync_ms: float, mib_per_second: float) -> None:
        self._control[8:24] = struct.pack('<2q', round(sync_ms * 1000), round(mib_per_second * (1 << 20)))
        self._control[:8] = struct.pack('<q', round(read_ms * 1000))
        self._unseen = self._unseen_bytes()

    def totals(self) -> tuple[int, int]:
        """Returns the number of reads that have reached the disk, and their bytes."""
        reads, size = struct.unpack('<2q', self._control[24:40])
        return reads, size

    def _unseen_bytes(self) -> int:
        counted = pathlib.Path(f'/proc/{self._node.process.pid}/io').read_text().split()[1]
        return int(counted) - int(struct.unpack('<q', self._control[40:48])[0])

    def check_nothing_is_unseen(self) -> None:
        """Fails if the node reads in a way that the model does not delay."""
        process = pathlib.Path(f'/proc/{self._node.process.pid}')
        sources = (process / 'maps').read_text()
        for descriptor in (process / 'fd').iterdir():
            with contextlib.suppress(FileNotFoundError):
                sources += ' io_uring' if 'io_uring' in os.readlink(descriptor) else ''
        ways = {'mapped files': f'{self._node.directory}/' in sources, 'io_uring': 'io_uring' in sources,
                'asynchronous I/O': '[aio]' in sources,
                'other system calls': self._unseen_bytes() - self._unseen > MAX_UNSEEN_BYTES + self.totals()[1] // 100}
        if used := [way for way, is_used in ways.items() if is_used]:
            raise systems.Failure(f'a node reads through {" and ".join(used)}, which the disk model does not see')


class Side:
    """A loaded node, the client that loads it, and the client that probes it."""

    def __init__(self, stack: contextlib.ExitStack, binary: str, case: Case, options: argparse.Namespace) -> None:
        self._options = options
        self._keys = 10 * CACHE_BYTES // (case.data.value_bytes + 10)
        self._cluster = stack.enter_context(
            started(1, '--block-cache-bytes', str(CACHE_BYTES), program=binary, parent=options.directory))
        self.system = systems.of_cluster(self._cluster)
        self.disk = SlowDisk(self._cluster.nodes[0])
        command = [options.kvload, f'-keys={self._keys}', f'-value={case.data.value_bytes}',
                   f'-one-phase={options.one_phase}']
        self.client, self._prober = (kv.KvClient(stack, self.system, case.data, command) for _ in range(2))
        # On a busy machine, the probe would otherwise wait for the CPU time of the client that makes the load.
        self._yielding = kv.KvClient(stack, self.system, case.data, ['nice', '-n', '10', *command])

    def load(self) -> None:
        self.client.load()
        self._cluster.stop()  # This empties the memtables and the caches.
        self._cluster.start()
        await_rest(self._cluster)
        self._prober.restrict(keys=16, per_second=PROBES_PER_SECOND)
        self._yielding.run_operation('get', 4, 0.2)  # This opens its connections.
        self._slow_down()

    def _slow_down(self) -> None:
        self.disk.slow_down(self._options.read_ms, self._options.sync_ms, self._options.disk_mib)

    def _probe(self) -> dict[str, float]:
        return {operation: self._prober.run_operation(operation, 1, 1).p50_ms for operation in PROBES}

    def _probe_beside(self, client: kv.KvClient, case: Case, per_second: float) -> dict[str, float]:
        client.restrict(self._keys, per_second)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            load = pool.submit(client.run, case, len(PROBES) + 0.2)
            beside = self._probe()
            load.result()
        return beside

    def details(self, case: Case, rate: float) -> Details:
        """Measures what explains `rate`, and what half of it does to another client."""
        seconds = self._options.seconds
        before = self.disk.totals()
        cpu = process_cpu_seconds(self.client.pid) + (self.system.cpu_seconds() or 0)
        cold = self.client.run(case, seconds)
        cpu = process_cpu_seconds(self.client.pid) + (self.system.cpu_seconds() or 0) - cpu
        reads, size = (end - start for start, end in zip(before, self.disk.totals()))
        self._probe()  # This caches its keys.
        alone = self._probe()
        beside = [self._probe_beside(client, case, rate / 2) for client in (self.client, self._yielding)]
        self.disk.check_nothing_is_unseen()
        self.disk.slow_down(0, self._options.sync_ms, self._options.disk_mib)
        self.client.restrict(CACHED_KEYS)
        self.client.run(case, 1)
        cached = self.client.run(case, seconds)
        self.client.restrict(self._keys)
        self._slow_down()
        return Details(cpu / cold.seconds / len(os.sched_getaffinity(0)), reads / cold.operations,
                       size / cold.operations / 1024, cached.operations_per_second, alone, *beside)


@dataclasses.dataclass
class Details:
    busy: float  # The share of the machine's CPUs that the node and its client use.
    reads: float  # These two are per operation.
    kib: float
    cached_per_second: float
    alone_ms: dict[str, float]  # The p50 of each probe, without the load and at half of it.
    beside_ms: dict[str, float]
    beside_yielding_ms: dict[str, float]  # The client that makes the load has a low CPU priority.


DETAILS_HEADER = ('| Workload | Binary | CPUs busy | Disk reads | KiB | Cached, operations/s | '
                  + ' | '.join(f'{title} p50, ms' for title in PROBES.values()) + ' |\n' + '|---' * 9 + '|')


def details_row(title: str, binary: str, details: Details) -> str:
    figures = map(rounds.figure, (details.reads, details.kib, details.cached_per_second))
    probes = (f'{details.alone_ms[probe]:.2f} → {details.beside_ms[probe]:.2f} '
              f'({details.beside_yielding_ms[probe]:.2f})' for probe in PROBES)
    return '| ' + ' | '.join((title, binary, f'{details.busy:.0%}', *figures, *probes)) + ' |'


def measure_group(group: list[Case], options: argparse.Namespace, results: dict[str, object]) -> list[str]:
    """Prints a row of the main table for each case, and returns the rows of the details."""
    rows = []
    with concurrent.futures.ThreadPoolExecutor(2) as pool, contextlib.ExitStack() as stack:
        sides = [Side(stack, binary, group[0], options) for binary in (options.binary, options.baseline)]
        list(pool.map(Side.load, sides))
        pair, clients = [side.system for side in sides], [side.client for side in sides]
        for case in group:
            measured = rounds.alternate(options.rounds, functools.partial(
                measure_block, case, pair=pair, clients=clients, seconds=options.seconds))
            print(rounds.table_row(case.title, measured), flush=True)
            rates = rounds.summarize(measured, 'operations_per_second')
            assert rates is not None
            details = [sides[0].details(case, rates.ours), sides[1].details(case, rates.baseline)]
            rows += [details_row(case.title, *one) for one in zip(('Rutile', 'baseline'), details)]
            results[case.name] = rounds.as_json(measured) | {'details': [dataclasses.asdict(one) for one in details]}
    return rows
