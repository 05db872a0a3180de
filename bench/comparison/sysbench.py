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


def run(test: str, port: int, rows: int, threads: int, seconds: float) -> Block:
    ran = subprocess.run(
        ['sysbench', test, '--db-driver=mysql', '--mysql-host=127.0.0.1', f'--mysql-port={port}', '--mysql-user=root',
         '--mysql-db=test', f'--table-size={rows}', f'--threads={threads}', f'--time={max(1, round(seconds))}',
         '--rand-type=uniform', '--histogram=on', 'run'], text=True, capture_output=True, timeout=seconds + 120)
    if ran.returncode != 0:
        raise Failure(f'sysbench {test}: {(ran.stdout + ran.stderr)[-1000:]}')
    return parse(ran.stdout)
