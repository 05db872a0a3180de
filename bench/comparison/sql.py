"""Runs the SQL cases through a TiDB server of their own."""
from __future__ import annotations

import contextlib
import pathlib
import random
import statistics
import sys
import time

from . import sysbench
from .cases import Case
from .rounds import Block
from .systems import System

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests' / 'tidb'))
import tidb  # noqa: E402

# With its coprocessor cache, TiDB would answer a repeated query without any work in the store.
CONFIG = ('enable-telemetry = false\n[tikv-client.copr-cache]\ncapacity-mb = 0.0\n'
          '[log]\nlevel = "error"\nenable-slow-log = false\n')


def _load_sysbench_table(sql: tidb.Session, rows: int) -> None:
    """Creates sysbench's table with its index from the start, so that the store needs no import service."""
    sql("CREATE TABLE sbtest1 (id INT NOT NULL AUTO_INCREMENT PRIMARY KEY, k INT NOT NULL DEFAULT 0, "
        "c CHAR(120) NOT NULL DEFAULT '', pad CHAR(60) NOT NULL DEFAULT '', KEY k_1 (k))")
    generator, step = random.Random(1), 2000

    def digits(groups: int) -> str:
        return '-'.join(f'{generator.randrange(10**11):011}' for _ in range(groups))

    for first in range(1, rows + 1, step):
        sql('INSERT INTO sbtest1 VALUES ' + ','.join(
            f"({i},{generator.randint(1, rows)},'{digits(10)}','{digits(5)}')"
            for i in range(first, min(first + step, rows + 1))))


def _load_sales(sql: tidb.Session, rows: int) -> None:
    """There are 100 shops. The dates span four years and the notes are hexadecimal, so the filter selects one row in
    128."""
    step = 10_000
    sql('CREATE TABLE numbers (n BIGINT PRIMARY KEY)')
    sql('INSERT INTO numbers VALUES ' + ','.join(f'({n})' for n in range(step)))
    sql('CREATE TABLE sales (id BIGINT PRIMARY KEY, shop INT NOT NULL, amount INT NOT NULL, '
        'price DECIMAL(10, 2) NOT NULL, sold DATETIME NOT NULL, note VARCHAR(40) NOT NULL)')
    for first in range(0, rows, step):
        sql('INSERT INTO sales SELECT i, i * 7919 % 100, i % 17, i * 31 % 100000 / 100, '
            "TIMESTAMPADD(SECOND, i * 104729 % 126230400, '2020-01-01 00:00:00'), MD5(i) "
            f'FROM (SELECT n + {first} AS i FROM numbers) AS t WHERE i < {rows}')


def start_tidb(stack: contextlib.ExitStack, system: System) -> tidb.Server:
    config = CONFIG
    if system.initial_sql:
        (system.directory / 'initial.sql').write_text(system.initial_sql)
        config = f'initialize-sql-file = "{system.directory}/initial.sql"\n{config}'
    server = tidb.Server(str(system.directory / 'tidb'), system.endpoints, config)
    stack.callback(server.kill)
    return server


class SqlClient:
    """A TiDB server that runs on one system until `stack` is closed. It loads only the tables that `cases` use."""

    def __init__(self, stack: contextlib.ExitStack, system: System, cases: list[Case], sysbench_rows: int,
                 sales_rows: int) -> None:
        self._cases, self._sysbench_rows, self._sales_rows = cases, sysbench_rows, sales_rows
        self._server = start_tidb(stack, system)
        self.pid = self._server.process.pid

    def load(self) -> None:
        self._sql = self._server.session()
        self._sql('SET GLOBAL tidb_enable_auto_analyze = OFF')
        if any(case.is_sysbench for case in self._cases):
            _load_sysbench_table(self._sql, self._sysbench_rows)
        if not all(case.is_sysbench for case in self._cases):
            _load_sales(self._sql, self._sales_rows)

    def answer(self, case: Case) -> object:
        """Returns the rows of a query, which must be the same on both systems."""
        return None if case.is_sysbench else self._sql(case.operation)

    def warm_up(self, case: Case) -> None:
        self.run(case, 0)

    def run(self, case: Case, seconds: float) -> Block:
        if case.is_sysbench:
            return sysbench.run(case.operation, self._server.port, self._sysbench_rows, case.concurrency, seconds)
        times: list[float] = []
        while not times or sum(times) < seconds:
            begin = time.monotonic()
            self._sql(case.operation)
            times.append(time.monotonic() - begin)
        # A block has too few queries for a p99, so the slowest one stands for it.
        return Block(len(times), sum(times), 1000 * statistics.median(times), 1000 * max(times))
