"""The measurements of bench/maintenance. Each runs one binary on a new cluster."""
from __future__ import annotations

import argparse
import dataclasses
import random
import shutil
import subprocess
import time

from local_cluster import Cluster, await_rest, cpu_seconds, harness, io_bytes, routed, started, wire

from .mixed_data import MixedData, bytes_of
from .slow_disk import SlowDisk
from .systems import Failure

MIB, GIB = 1 << 20, 1 << 30
NO_MERGES = ('--merge-after-seconds', '0')
REPLACED_REGION_BYTES = 64 * MIB
GC_REGIONS, GC_VALUE_BYTES, GC_TRANSACTION_KEYS = 256, 100, 1000
LOG_REGIONS, LOG_REGION_KEYS, LOG_VALUE_BYTES = 64, 16, 4096


def _command(cluster: Cluster, binary: str, *words: str) -> None:
    done = subprocess.run([binary, *words, '--endpoint', cluster.endpoints()], capture_output=True, text=True,
                          timeout=harness.PATIENCE_SECONDS)
    if done.returncode != 0:
        raise Failure(f'rutile {" ".join(words)}: {done.stderr}')


@dataclasses.dataclass
class Replacement:
    """The CPU times are in seconds per GiB of keys and values."""
    cpu: float
    sender_cpu: float
    receiver_cpu: float
    mib_per_second: float
    disk_share: float  # The size of the receiver's engine over that of the keys and values.


def replacement(binary: str, options: argparse.Namespace) -> Replacement:
    """One of three nodes loses its disk and returns empty."""
    data = MixedData(options.gib * GIB, max(1, round(options.gib * GIB / REPLACED_REGION_BYTES)))
    with started(3, *NO_MERGES, program=binary, parent=options.directory) as cluster:
        cluster.split(data.split_keys())
        gib = 0.0
        with routed.Client(cluster.nodes) as client:
            for pairs in map(data.pairs, range(data.ranges)):
                client.put(pairs)
                gib += bytes_of(pairs) / GIB
        await_rest(cluster)
        # A new placement leader waits before it moves replicas, which would take longer than the transfer.
        nodes = sorted(cluster.nodes, key=lambda node: not cluster.metric(node, 'rutile_placement_is_leader'))
        receiver = nodes[-1]
        receiver.kill()
        shutil.rmtree(receiver.directory)
        receiver.start().await_listening()

        def has_all_regions() -> bool:
            time.sleep(0.5)
            replicas = [one for one in receiver.status()['replicas'] if one['kind'] == 'keys']
            return len([one for one in replicas if one['applied'] > 0]) >= data.ranges

        harness.wait_until('the new store', receiver.status)
        before, begin = [cpu_seconds(node) for node in nodes], time.monotonic()
        harness.wait_until('the regions to arrive', has_all_regions)
        seconds = time.monotonic() - begin
        await_rest(cluster)
        *sent, received = ((cpu_seconds(node) - at) / gib for node, at in zip(nodes, before, strict=True))
        with routed.Client(cluster.nodes) as client:
            if client.scan(*data.bounds(0), store=receiver.status()['store_id']) != data.pairs(0):
                raise Failure('the new node has other data than was written')
        return Replacement(sum(sent) + received, sum(sent), received, gib * 1024 / seconds,
                           receiver.disk_bytes('kv') / GIB / gib)


@dataclasses.dataclass
class Collection:
    per_second: float
    per_sync: float
    cpu_us: float


@dataclasses.dataclass
class _GcSample:
    seconds: float
    cpu: float
    removed: float
    syncs: float

    @staticmethod
    def of(cluster: Cluster) -> _GcSample:
        node, = cluster.nodes
        names = ('rutile_garbage_records_removed_total', 'rutile_garbage_records_filtered_total',
                 'rutile_log_batches_total')
        found = dict(line.split() for line in cluster.page(node, '/metrics').splitlines() if line.startswith(names))
        removed, filtered, syncs = (float(found[name]) for name in names)
        return _GcSample(time.monotonic(), cpu_seconds(node), removed + filtered, syncs)


def collection(binary: str, options: argparse.Namespace) -> Collection:
    """Lets GC remove the obsolete versions of one node, whose syncs are slow."""
    region_keys = max(1, options.versions // options.overwrites // GC_REGIONS)
    obsolete = region_keys * GC_REGIONS * options.overwrites
    flags = (*NO_MERGES, '--gc-life', '1s', '--gc-interval', '0')
    with started(1, *flags, program=binary, parent=options.directory) as cluster:
        node, = cluster.nodes
        wire.split_at(node.address, [f'{region:04}/' for region in range(1, GC_REGIONS)], wire.memcomparable)
        with routed.Client(cluster.nodes) as client:
            for _ in range(1 + options.overwrites):
                for region in range(GC_REGIONS):
                    for start in range(0, region_keys, GC_TRANSACTION_KEYS):
                        client.commit([(b'%04d/%010d' % (region, i), random.randbytes(GC_VALUE_BYTES))
                                       for i in range(start, min(start + GC_TRANSACTION_KEYS, region_keys))])
        disk = SlowDisk(node)
        node.stop()
        node.start().await_log('node is ready')
        time.sleep(1)  # All versions must be older than the GC life time.
        await_rest(cluster)
        disk.slow_down(read_ms=0, sync_ms=options.sync_ms, mib_per_second=1)
        _command(cluster, binary, 'gc')
        # The worker uses a safe point only after a delay, so the measurement starts with its first removals.
        harness.wait_until('GC to start', lambda: _GcSample.of(cluster).removed)
        first = _GcSample.of(cluster)
        last, progressed = first, first.seconds
        while last.removed < obsolete:
            time.sleep(0.05)
            previous, last = last, _GcSample.of(cluster)
            progressed = last.seconds if last.removed > previous.removed else progressed
            if last.seconds > progressed + 60:
                raise Failure(f'GC stopped after {last.removed:.0f} of {obsolete} versions')
        removed = obsolete - first.removed
        if removed < obsolete / 2:
            raise Failure('GC ended too soon to be timed; raise --versions')
        return Collection(removed / (last.seconds - first.seconds), removed / (last.syncs - first.syncs),
                          1e6 * (last.cpu - first.cpu) / removed)


@dataclasses.dataclass
class Log:
    """The figures are in MiB, and are the larger of the two running nodes'."""
    first_disk: float
    first_read: float
    later_disk: float
    later_read: float
    peak_disk: float

    @property
    def disk_growth(self) -> float:
        return self.later_disk / self.first_disk

    @property
    def read_growth(self) -> float:
        return self.later_read / self.first_read


def _log_after(written: int, binary: str, options: argparse.Namespace) -> tuple[float, float, float]:
    """Returns the size of the log, what a restart reads, and the log's peak size."""
    has_bound = '--log-disk-bytes' in subprocess.check_output([binary, 'serve', '--help'], text=True)
    flags = ('--log-disk-bytes', str(options.log_mib * MIB)) if has_bound else ()
    with started(3, *NO_MERGES, *flags, program=binary, parent=options.directory) as cluster:
        cluster.split([f'{region:04}/' for region in range(1, LOG_REGIONS)])
        cluster.nodes[2].stop()
        nodes, peak = cluster.nodes[:2], 0
        with routed.Client(cluster.nodes) as client:
            for number in range(written // (LOG_REGION_KEYS * LOG_VALUE_BYTES)):
                client.put([(b'%04d/%02d' % (number % LOG_REGIONS, i), random.randbytes(LOG_VALUE_BYTES))
                            for i in range(LOG_REGION_KEYS)])
                if number % 16 == 0:
                    peak = max(peak, *(node.disk_bytes('wal*') for node in nodes))
        for node in nodes:
            node.kill()
        disk, read = max(node.disk_bytes('wal*') for node in nodes), 0
        for node in nodes:  # Each starts alone, so that it reads nothing for its peers.
            read = max(read, io_bytes(node.start().await_listening(), 'rchar'))
            node.kill()
        return disk / MIB, read / MIB, max(peak, disk) / MIB


def log(binary: str, options: argparse.Namespace) -> Log:
    """Overwrites a few MiB of incompressible values while one of three nodes is down."""
    first, later = (_log_after(times * options.log_mib * MIB, binary, options) for times in (1, 10))
    return Log(*first[:2], *later)
