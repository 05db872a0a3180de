"""The workloads that bench/compare measures, and the data that each of them needs."""
from __future__ import annotations

import dataclasses
import fnmatch


@dataclasses.dataclass(frozen=True)
class DataSet:
    """The contents of a cluster. Each data set gets new clusters, because raw and transactional keys cannot share one,
    and regions cannot be merged on request."""
    kind: str  # It is 'raw', 'txn' or 'sql'.
    regions: int = 1  # The keys are split into this many regions. TiDB splits its own tables.


@dataclasses.dataclass(frozen=True)
class Case:
    name: str
    title: str
    data: DataSet
    operation: str  # It is an operation of kvload, a test of sysbench (oltp_*), or a query.
    concurrency: int
    is_short: bool = False  # The case is part of a short run.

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


def select(patterns: list[str], short: bool) -> dict[DataSet, list[Case]]:
    """Returns the cases whose names match one of the shell `patterns`, grouped by data set. Without patterns, it
    returns all cases, or those of a short run. Raises ValueError for a pattern that matches nothing."""
    names = set() if patterns else {case.name for case in CASES if case.is_short or not short}
    for pattern in patterns:
        matches = fnmatch.filter([case.name for case in CASES], pattern)
        if not matches:
            raise ValueError(f'no case matches {pattern!r}')
        names.update(matches)
    groups: dict[DataSet, list[Case]] = {}
    for case in CASES:
        if case.name in names:
            groups.setdefault(case.data, []).append(case)
    return groups
