"""The clusters that bench/compare measures. Those that it starts have three stores on loopback, and default settings
except that their block caches have the same size and regions do not merge."""
from __future__ import annotations

import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import resource
import shutil
import subprocess
import tempfile
import typing
import urllib.request

from local_cluster import Cluster, EtcdNode, Json, harness, peak_mib, process_cpu_seconds, started

BLOCK_CACHE_MIB = 900


class Failure(Exception):
    """The benchmark cannot continue."""


@dataclasses.dataclass
class System:
    """A running cluster."""
    endpoints: str  # These are PD's endpoints, separated by commas.
    directory: pathlib.Path  # Its clients keep their files and logs here.
    cpu_seconds: typing.Callable[[], float | None]  # Returns the total of all servers, including PD, if it is known.
    initial_sql: str = ''  # TiDB must run this when it bootstraps.
    written_bytes: typing.Callable[[], int] = lambda: 0  # Returns all servers' disk writes, or 0 if they are unknown.
    peak_mib: typing.Callable[[], int | None] = lambda: None  # Returns the highest resident memory of a Rutile node.
    protocol: str = 'tikv'  # The scheme of its URL in JuiceFS.


def executable(path: str) -> str:
    found = shutil.which(path)
    if found is None:
        raise argparse.ArgumentTypeError(f'{path} is not an executable')
    return os.path.abspath(found)


def _written_bytes(pid: int) -> int:
    return int(pathlib.Path(f'/proc/{pid}/io').read_text().partition('write_bytes:')[2].split()[0])


def fetch(url: str) -> str:
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=10) as response:
        return str(response.read().decode())


def log_tail(log: pathlib.Path) -> str:
    return log.read_text(errors='replace')[-1500:]


def of_cluster(cluster: Cluster) -> System:
    return System(cluster.endpoints(), pathlib.Path(cluster.directory),
                  lambda: sum(process_cpu_seconds(node.process.pid) for node in cluster.nodes),
                  written_bytes=lambda: sum(_written_bytes(node.process.pid) for node in cluster.nodes),
                  peak_mib=lambda: max(peak_mib(node) for node in cluster.nodes))


@contextlib.contextmanager
def etcd(binary: str, parent: str) -> typing.Iterator[System]:
    with tempfile.TemporaryDirectory(dir=parent) as directory:
        cluster = Cluster(directory, new_node=EtcdNode)
        members = ','.join(f'{node.name}={node.peer_url}' for node in cluster.nodes)
        for node in cluster.nodes:
            node.program, node.flags = binary, ('--initial-cluster', members)
        with cluster:
            for node in cluster.nodes:
                node.await_log('serving client traffic')
            yield dataclasses.replace(of_cluster(cluster), protocol='etcd')


@contextlib.contextmanager
def rutile(binary: str, parent: str, stops_gracefully: bool = False,
           cache_bytes: int = BLOCK_CACHE_MIB << 20) -> typing.Iterator[System]:
    with started(3, '--block-cache-bytes', str(cache_bytes), '--merge-after-seconds', '0', program=binary,
                 parent=parent) as cluster:
        harness.await_leader(cluster.nodes)
        # An older binary needs TiDB to push down only the functions that it supports.
        yield dataclasses.replace(of_cluster(cluster),
                                  initial_sql=subprocess.check_output([binary, 'tidb-sql'], text=True))
        if stops_gracefully:
            for node in cluster.nodes:
                if code := node.stop():
                    raise Failure(f'{node.name} has exited with code {code}:\n{node.output()[-1500:]}')


def _tikv_config() -> str:
    config = ('memory-usage-limit = "2GiB"\n[storage]\nreserve-space = 0\nreserve-raft-space = 0\n'
              f'[storage.block-cache]\ncapacity = "{BLOCK_CACHE_MIB}MiB"\n')
    # TiKV refuses to start if the file limit is below what its settings require.
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if 0 < limit < 130_000:
        config += ''.join(f'[{engine}]\nmax-open-files = {limit // 4}\n' for engine in ('rocksdb', 'raftdb'))
    return config


def _is_replicated(reply: Json) -> bool:
    regions = reply.get('regions')
    return bool(regions and all([peer['role_name'] for peer in each['peers']] == ['Voter'] * 3 for each in regions))


@contextlib.contextmanager
def tikv(tikv_binary: str, pd_binary: str, parent: str) -> typing.Iterator[System]:
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir=parent)))
        pd = f'127.0.0.1:{harness.free_port()}'
        servers: dict[str, subprocess.Popen[bytes]] = {}

        def start(name: str, config: str, *command: str) -> None:
            (directory / f'{name}.toml').write_text(config)
            with open(directory / f'{name}.log', 'wb') as log:
                servers[name] = stack.enter_context(subprocess.Popen(
                    [*command, f'--data-dir={name}', f'--config={name}.toml'], cwd=directory, stdin=subprocess.DEVNULL,
                    stdout=log, stderr=log))
            stack.callback(servers[name].kill)

        def ask_pd(path: str) -> Json:
            for name, server in servers.items():
                if server.poll() is not None:
                    raise Failure(f'{name} has exited:\n{log_tail(directory / f"{name}.log")}')
            try:
                return dict(json.loads(fetch(f'http://{pd}/pd/api/v1/{path}')))
            except (OSError, ValueError):
                return {}

        start('pd', '[dashboard]\nenable-telemetry = false\n[schedule]\nmerge-schedule-limit = 0\n', pd_binary,
              '--name=pd', f'--client-urls=http://{pd}', f'--peer-urls=http://127.0.0.1:{harness.free_port()}')
        harness.wait_until('PD to elect a leader', lambda: ask_pd('leader').get('name'))
        for name in ('tikv1', 'tikv2', 'tikv3'):
            start(name, _tikv_config(), tikv_binary, f'--pd={pd}', f'--addr=127.0.0.1:{harness.free_port()}',
                  f'--status-addr=127.0.0.1:{harness.free_port()}')
        harness.wait_until('TiKV to have three replicas', lambda: _is_replicated(ask_pd('regions')))
        yield System(pd, directory, lambda: sum(process_cpu_seconds(server.pid) for server in servers.values()))


def cpu_seconds_in(metrics: str) -> float:
    """Returns the CPU time on a page in Prometheus's text format."""
    found = re.search(r'(?m)^process_cpu_seconds_total(?:\{.*\})? (\S+)', metrics)
    if found is None:
        raise Failure('a metrics page lacks process_cpu_seconds_total')
    return float(found[1])


@contextlib.contextmanager
def running(endpoints: str, metrics_urls: list[str], parent: str) -> typing.Iterator[System]:
    """Uses a cluster that someone else has started. Its CPU time is known only from `metrics_urls`."""
    with tempfile.TemporaryDirectory(dir=parent) as directory:
        yield System(endpoints, pathlib.Path(directory),
                     lambda: sum(cpu_seconds_in(fetch(url)) for url in metrics_urls) if metrics_urls else None)
