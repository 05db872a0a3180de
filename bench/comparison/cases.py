"""The workloads that bench/compare and bench/applications measure, and the data that each of them needs."""
from __future__ import annotations

import dataclasses
import fnmatch


@dataclasses.dataclass(frozen=True)
class DataSet:
    """The contents of a cluster. Each data set gets new clusters, because raw and transactional keys cannot share one,
    and regions cannot be merged on request."""
    kind: str  # It is 'raw', 'txn', 'sql' or 'juicefs'.
    regions: int = 1  # The keys are split into this many regions. TiDB splits its own tables.
    application: str = ''  # Applications share no cluster, where one's flushes would remove another's tombstones.
    value_bytes: int = 256


@dataclasses.dataclass(frozen=True)
class Case:
    name: str
    title: str
    data: DataSet
    operation: str  # It is an operation of kvload, a test of sysbench (oltp_*), 'tpcc', or a query.
    concurrency: int
    is_short: bool = False  # The case is part of a short run.
    churns: bool = False  # bench/applications ages the data set with this case.

    @property
    def is_sysbench(self) -> bool:
        return self.operation.startswith('oltp_')


RAW, TXN, SQL = DataSet('raw', 256), DataSet('txn', 256), DataSet('sql')
CASES = [
    Case('put-one-region', 'Raw put, 1 region', DataSet('raw'), 'put', 64, is_short=True),
    Case('put', 'Raw put', RAW, 'put', 64, is_short=True),
    Case('get', 'Raw get', RAW, 'get', 64, is_short=True),
    Case('scan', 'Raw scan of 1,000 keys', RAW, 'scan', 4, is_short=True),
    Case('put-serial', 'Raw put, one at a time', RAW, 'put', 1),
    Case('get-serial', 'Raw get, one at a time', RAW, 'get', 1),
    Case('txn-1', 'Transaction of 1 key', TXN, 'txn1', 64, is_short=True),
    Case('txn-10', 'Transaction of 10 keys', TXN, 'txn10', 16, is_short=True),
    Case('txn-scan', 'Transactional scan of 1,000 keys', TXN, 'scan', 4),
    Case('sql-point-select', 'sysbench point_select', SQL, 'oltp_point_select', 16),
    Case('sql-read-write', 'sysbench read_write', SQL, 'oltp_read_write', 16),
    Case('sql-update-index', 'sysbench update_index', SQL, 'oltp_update_index', 16),
    Case('sql-count', '`count(*)`', SQL, 'SELECT COUNT(*) FROM sales', 1),
    Case('sql-grouped-sum', 'Grouped sum', SQL,
         'SELECT shop, SUM(price), SUM(amount) FROM sales GROUP BY shop ORDER BY shop', 1),
    Case('sql-filter', 'Filter on strings and dates', SQL,
         "SELECT COUNT(*), SUM(amount) FROM sales WHERE UPPER(SUBSTRING(note, 1, 1)) = 'A' "
         'AND YEAR(sold) = 2021 AND MONTH(sold) <= 6', 1),
]
# These cases run only if they are named.
SLOW_DISK, JUICEFS = DataSet('txn', 1, 'slow disk', 200), DataSet('juicefs')
ON_REQUEST = [
    Case('disk-get', 'Slow disk: get', SLOW_DISK, 'get', 256),
    Case('disk-batch-get', 'Slow disk: batch get of 100 keys', SLOW_DISK, 'batch-get', 16),
    Case('disk-scan', 'Slow disk: scan of 1,000 keys', SLOW_DISK, 'scan', 32),
    Case('disk-txn', 'Slow disk: transaction that writes 1 key', SLOW_DISK, 'write1', 256),
    *(Case(f'juicefs-{name}', f'JuiceFS: {title}', JUICEFS, name, 1) for name, title in {
        'stat': 'stat', 'list': 'list 10 files', 'rename': 'rename and back', 'create': 'create',
        'unlink': 'create and unlink'}.items()),
]

HOT_ROW, LARGE = DataSet('txn', 1, 'hot row', 1000), DataSet('raw', 1, 'large values', 1 << 20)
LARGE_PUT = Case('large-put', 'Raw put of 1 MiB', LARGE, 'put', 1, churns=True)
TPCC = Case('tpcc', 'TPC-C-like mix', DataSet('sql', 1, 'tpcc'), 'tpcc', 8, churns=True)
KINDS = {'raw': 'raw', 'txn': 'transactional'}
# Within a data set, the cases that write least come first, so that fresh data stays fresh for longer.
APPLICATIONS = [
    *(Case(f'queue-{kind}', f'Queue, {title}', DataSet(kind, 1, 'queue', 1000), 'queue', 4, churns=True)
      for kind, title in KINDS.items()),
    Case('hot-lock', 'Hot row, only locked', HOT_ROW, 'hot-lock', 16, churns=True),
    Case('hot-update', 'Hot row, updated', HOT_ROW, 'hot-update', 16, churns=True),
    *(Case(f'ycsb-{kind}-{mix}', f'YCSB {mix.upper()}, {title}', DataSet(kind, 1, 'ycsb', 1000), mix, 32,
           churns=mix == 'a') for kind, title in KINDS.items() for mix in 'cedbfa'),
    Case('large-get', 'Raw get of 1 MiB', LARGE, 'get', 4),
    LARGE_PUT,
    TPCC,
]


def describe(cases: list[Case]) -> str:
    return 'cases:\n' + '\n'.join(f'  {case.name:22}{case.title} ({case.concurrency} in flight)' for case in cases)


def select(patterns: list[str], short: bool, among: list[Case] = CASES) -> dict[DataSet, list[Case]]:
    """Returns the cases whose names match one of the shell `patterns`, grouped by data set. Without patterns, it
    returns all cases, or those of a short run. Raises ValueError for a pattern that matches nothing."""
    names = set() if patterns else {case.name for case in among if case.is_short or not short}
    for pattern in patterns:
        matches = fnmatch.filter([case.name for case in among], pattern)
        if not matches:
            raise ValueError(f'no case matches {pattern!r}')
        names.update(matches)
    groups: dict[DataSet, list[Case]] = {}
    for case in among:
        if case.name in names:
            groups.setdefault(case.data, []).append(case)
    return groups
