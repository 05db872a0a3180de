"""Runs sysbench's OLTP tests against TiDB."""
from __future__ import annotations

import itertools
import re
import subprocess

from .rounds import Block
from .systems import Failure


def parse(report: str) -> Block:
    """REQUIRES: sysbench ran with --histogram."""
    histogram = [(float(ms), int(count)) for ms, count in re.findall(r'(?m)^ *([\d.]+) \|[* ]*(\d+)$', report)]
    totals = list(itertools.accumulate(count for _, count in histogram))
    if not totals:
        raise Failure(f'sysbench has completed no transaction:\n{report[-1000:]}')

    def percentile(share: float) -> float:
        return next(ms for (ms, _), total in zip(histogram, totals) if total >= share * totals[-1])

    def figure(label: str) -> float:
        return float(re.findall(label + r': +([\d.]+)', report)[0])

    retries = int(figure('ignored errors'))
    return Block(int(figure('transactions')), figure('total time'), percentile(0.5), percentile(0.99), retries,
                 'a deadlock or a write conflict, which sysbench has retried' if retries else '')


def _call(test: str, port: int, rows: int, *arguments: str, timeout: float | None = None) -> str:
    ran = subprocess.run(
        ['sysbench', test, '--db-driver=mysql', '--mysql-host=127.0.0.1', f'--mysql-port={port}', '--mysql-user=root',
         '--mysql-db=test', f'--table-size={rows}', *arguments], text=True, capture_output=True, timeout=timeout)
    if ran.returncode != 0:
        raise Failure(f'sysbench {test} has exited with code {ran.returncode}: {(ran.stdout + ran.stderr)[-1000:]}')
    return ran.stdout


def prepare(test: str, port: int, rows: int) -> None:
    _call(test, port, rows, 'prepare')


def run(test: str, port: int, rows: int, threads: int, seconds: float) -> Block:
    return parse(_call(test, port, rows, f'--threads={threads}', f'--time={max(1, round(seconds))}',
                       '--rand-type=uniform', '--histogram=on', 'run', timeout=seconds + 120))
