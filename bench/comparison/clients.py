"""Starts the client that loads a system for a group of cases."""
from __future__ import annotations

import contextlib
import importlib.util
import os
import shutil
import typing

from . import cases, kv, rounds, systems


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
    return kv.KvClient(stack, system, group[0].data, [kvload, f'-keys={keys}', f'-one-phase={one_phase}'])
