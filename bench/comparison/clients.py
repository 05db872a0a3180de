"""Starts and runs the client that loads a system for a group of cases."""
from __future__ import annotations

import contextlib
import importlib.util
import os
import shutil
import sys
import typing

from local_cluster import process_cpu_seconds

from . import cases, kv, metadata, rounds, systems


class Client(typing.Protocol):
    """The source of load for one system."""
    pid: int

    def load(self) -> None: ...
    def answer(self, case: cases.Case) -> object: ...
    def warm_up(self, case: cases.Case) -> None: ...
    def run(self, case: cases.Case, seconds: float) -> rounds.Block: ...


def missing_sql_tools() -> list[str]:
    tools = {'an executable tidb-server in TIDB_SERVER': shutil.which(os.environ.get('TIDB_SERVER', '')),
             'sysbench': shutil.which('sysbench'), 'python3-pymysql': importlib.util.find_spec('pymysql')}
    return [name for name, found in tools.items() if not found]


def start_client(stack: contextlib.ExitStack, system: systems.System, group: list[cases.Case], kvload: str,
                 keys: int, rows: int, one_phase: bool) -> Client:
    if group[0].data == cases.SQL:
        from . import sql  # Only the SQL cases need a MySQL driver.
        return sql.SqlClient(stack, system, group, keys, rows)
    if group[0].data == cases.JUICEFS:
        return metadata.MetadataClient(stack, system)
    return kv.KvClient(stack, system, group[0].data, [kvload, f'-keys={keys}', f'-one-phase={one_phase}'])


def measure_block(case: cases.Case, side: int, pair: list[systems.System], clients: typing.Sequence[Client],
                  seconds: float) -> rounds.Block:
    """Loads `pair[side]` while the other system rests."""
    def cpu_seconds() -> list[float | None]:
        return [pair[side].cpu_seconds(), process_cpu_seconds(clients[side].pid), pair[1 - side].cpu_seconds()]

    clients[side].warm_up(case)
    before = cpu_seconds()
    block = clients[side].run(case, seconds)
    block.server_cpu_seconds, block.client_cpu_seconds, block.idle_cpu_seconds = (
        None if start is None or end is None else end - start for start, end in zip(before, cpu_seconds()))
    if block.failures:
        print(f'{case.name}: {block.failures} operations failed on {("Rutile", "the baseline")[side]}: '
              f'{block.failure}', file=sys.stderr)
    return block
