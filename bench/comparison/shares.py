"""Reports each thread's and each mutex's share of a node's CPU time, with the threads of a machine with 32 CPUs.

Whatever has a share S allows at most 1/S busy CPUs, so a small machine can show the limits of a large one."""
from __future__ import annotations

import argparse
import collections
import concurrent.futures
import contextlib
import mmap
import os
import pathlib
import re
import struct
import subprocess
import time
import typing

from local_cluster import Cluster, Node, harness, started, streams, wire

from . import kv, preload, systems
from .cases import RAW, TXN, Case, DataSet

CASES = [
    Case('get', 'Raw get', RAW, 'get', 1024),
    Case('put', 'Raw put', RAW, 'put', 1024),
    Case('txn-1', 'Transaction of 1 key', TXN, 'txn1', 1024),
    Case('txn-10', 'Transaction of 10 keys', TXN, 'txn10', 128),
    Case('long-scan', 'Raw scan of 10,000 keys, 1 region', DataSet('raw'), 'long-scan', 32),
    Case('get-4-connections', 'Raw get, 1 region, 4 connections', DataSet('raw'), 'get', 1024),
]
HEADER = ('| Workload | Binary | CPU per operation, µs | Busiest thread | Busiest without a twin | Busiest mutex |\n'
          + '|---' * 6 + '|')
LOCK_ENTRY = struct.Struct('<3Qq')  # See bench/fault/lock_timer.cc.


def thread_nanos(node: Node) -> dict[tuple[str, str], int]:
    """Returns the CPU time of each thread, by its id and its name."""
    found = {}
    for task in pathlib.Path(f'/proc/{node.process.pid}/task').iterdir():
        with contextlib.suppress(OSError):
            found[task.name, (task / 'comm').read_text().strip()] = int((task / 'schedstat').read_text().split()[0])
    return found


def function_at(node: Node, address: int) -> str:
    maps = [line.split() for line in pathlib.Path(f'/proc/{node.process.pid}/maps').read_text().splitlines()]
    spans = [(int(line[0].split('-')[0], 16), int(line[0].split('-')[1], 16), line[-1]) for line in maps]
    file = next(name for start, end, name in spans if start <= address < end)
    offset = address - min(start for start, _, name in spans if name == file)
    name = subprocess.check_output(['addr2line', '-Cfe', file, hex(offset)], text=True).splitlines()[0]
    name = re.sub(r'UniqueFunction<.*?>::Holder<|rutile::(\w+::(?=[A-Z(]))?|\(anonymous namespace\)::', '', name)
    return pathlib.Path(file).name if name == '??' else name.partition('(')[0]


class Share(typing.NamedTuple):
    part: float
    name: str

    def __str__(self) -> str:
        return f'{self.part:.1%} `{self.name}`'


def thread_shares(before: dict[tuple[str, str], int], after: dict[tuple[str, str], int]) -> tuple[Share, Share]:
    """Returns the busiest thread, and the busiest one that has no twin."""
    used = {thread: nanos - before.get(thread, 0) for thread, nanos in after.items()}
    kind_of = {thread: re.sub(r'-?\d+$', '', thread[1]) for thread in used}
    twins = collections.Counter(kind_of.values())
    shares = {thread: Share(nanos / sum(used.values()), thread[1]) for thread, nanos in used.items()}
    return max(shares.values()), max(share for thread, share in shares.items() if twins[kind_of[thread]] == 1)


def _measure(case: Case, cluster: Cluster, timers: list[mmap.mmap], client: kv.KvClient, seconds: float) -> list[str]:
    """Returns the cells for the busiest node."""
    client.run(case, 1)
    threads, locks = [thread_nanos(node) for node in cluster.nodes], [timer[:] for timer in timers]
    operations = client.run(case, seconds).operations
    later = [thread_nanos(node) for node in cluster.nodes]
    totals = [sum(after.values()) - sum(before.values()) for before, after in zip(threads, later)]
    busiest = totals.index(max(totals))
    nanos, caller = max((new[3] - old[3], new[1]) for old, new in zip(
        LOCK_ENTRY.iter_unpack(locks[busiest]), LOCK_ENTRY.iter_unpack(timers[busiest][:])))
    mutex = Share(nanos / totals[busiest], function_at(cluster.nodes[busiest], caller))
    shares = *thread_shares(threads[busiest], later[busiest]), mutex
    return [f'{sum(totals) / operations / 1000:,.0f}', *map(str, shares)]


def report(groups: list[list[Case]], options: argparse.Namespace) -> None:
    binaries = {'Rutile': options.binary} | ({'baseline': options.baseline} if options.baseline else {})
    print(HEADER, flush=True)
    for group in groups:
        for title, binary in binaries.items():
            with contextlib.ExitStack() as stack:
                cluster = stack.enter_context(started(
                    3, '--cpus', '32', '--merge-after-seconds', '0', program=binary, parent=options.directory))
                cluster.stop()
                timers = [preload.attach(node, 'lock_timer', LOCK_ENTRY.size << 16) for node in cluster.nodes]
                system = systems.of_cluster(cluster.start())
                clients = {count: kv.KvClient(stack, system, group[0].data, [
                    options.kvload, f'-keys={options.keys}', f'-connections={count}']) for count in (32, 4)}
                clients[32].load()
                for case in group:
                    client = clients[4 if case.name.endswith('4-connections') else 32]
                    cells = _measure(case, cluster, timers, client, options.seconds)
                    print('| ' + ' | '.join((case.title, title, *cells)) + ' |', flush=True)
    print('\nThe CPU time of its thread that a get waits for, p99, on a node with one client thread:')
    for title, binary in binaries.items():
        print(f'{title}: ' + ', '.join(f'{ms:.2f} ms {beside}' for beside, ms in _waits(binary, options).items()))


@contextlib.contextmanager
def _preempting(thread: int) -> typing.Iterator[None]:
    """Runs the caller on the CPU of `thread`, and as root ahead of it. The kernel updates the CPU time of a running
    thread only every few milliseconds, and a sample must not include the time for which the caller waits for a CPU."""
    cpus = os.sched_getaffinity(0)
    for pinned in 0, thread:
        os.sched_setaffinity(pinned, {min(cpus)})
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    yield
    os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
    for pinned in 0, thread:
        os.sched_setaffinity(pinned, cpus)


def _cpu_during_gets_ms(node: Node, is_over: typing.Callable[[], bool]) -> float:
    thread = next(number for number, name in thread_nanos(node) if name == 'client')
    statistics = pathlib.Path(f'/proc/{node.process.pid}/task/{thread}/schedstat')
    request = wire.message((1, wire.message((1, 2))), (2, b'a'))  # The key is in the first user region.
    samples: list[int] = []
    with streams.Connection(node.address) as connection, _preempting(int(thread)):
        while not samples or not is_over():
            before = int(statistics.read_text().split()[0])
            connection.reply(connection.begin('/tikvpb.Tikv/RawGet', request))
            samples.append(int(statistics.read_text().split()[0]) - before)
            time.sleep(0.002)
    return sorted(samples)[(len(samples) - 1) * 99 // 100] / 1e6


def _waits(binary: str, options: argparse.Namespace) -> dict[str, float]:
    with contextlib.ExitStack() as stack:
        source, target = (stack.enter_context(started(1, '--cpus', '2', program=binary, parent=options.directory))
                          for _ in range(2))
        client = kv.KvClient(stack, systems.of_cluster(source), DataSet('raw'),
                             [options.kvload, f'-keys={options.keys}', '-value=1000'])
        client.load()
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1))
        scans = pool.submit(client.run_operation, 'scan', 100, options.seconds)
        waits = {'beside 100 scans of 1 MB': _cpu_during_gets_ms(source.nodes[0], scans.done)}
        scans.result()
        harness.await_ingestion(target.nodes)
        folder = f'{source.directory}/backup'
        for step, cluster in ('create', source), ('restore', target):
            command = [binary, 'backup', step, folder, '--endpoint', cluster.endpoints()]
            run = pool.submit(lambda: subprocess.check_output(command, stderr=subprocess.STDOUT))
            waits[f'beside `backup {step}`'] = _cpu_during_gets_ms(cluster.nodes[0], run.done)
            run.result()
    return waits
