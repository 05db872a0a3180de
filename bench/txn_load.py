"""Writes transactional keys with random values through `rutile txn`, for the benchmarks beside this file."""
from __future__ import annotations

import random
import subprocess
import typing

from local_cluster import Cluster, harness

VALUE_BYTES = 1000
ROWS_PER_COMMIT = 1000


def transaction(keys: typing.Iterable[bytes]) -> str:
    return 'begin\n' + ''.join(f'put {key.hex()} {random.randbytes(VALUE_BYTES).hex()}\n' for key in keys) + 'commit\n'


def txn_command(cluster: Cluster) -> list[str]:
    return [harness.binary, 'txn', '--format', 'hex', '--timeout', '1m', '--endpoint', cluster.endpoints()]


def commit(cluster: Cluster, transactions: typing.Iterable[str]) -> None:
    with subprocess.Popen(txn_command(cluster), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as shell:
        assert shell.stdin
        shell.stdin.writelines(transactions)
    if shell.returncode != 0:
        raise SystemExit('a transaction has failed')


def load(cluster: Cluster, rows: int) -> None:
    commit(cluster, (transaction(b'row%09d' % row for row in range(first, min(rows, first + ROWS_PER_COMMIT)))
                     for first in range(0, rows, ROWS_PER_COMMIT)))
