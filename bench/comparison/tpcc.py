"""Runs the TPC-C-like mix of tpcc.lua through a TiDB server of its own, and checks the tables afterwards."""
from __future__ import annotations

import contextlib
import pathlib

from . import sql, sysbench
from .cases import Case
from .rounds import Block
from .systems import Failure, System

SCRIPT = str(pathlib.Path(__file__).with_suffix('.lua'))
DISTRICTS = 40  # The script has four warehouses.
BYTES_PER_CUSTOMER = 2300  # This estimate includes a customer's share of all other tables.

# The queries of each consistency condition must return the same rows.
CONDITIONS = {
    "a warehouse's payments equal those of its districts and its history": [
        'SELECT w, ytd FROM warehouse',
        'SELECT w, SUM(ytd) FROM district GROUP BY w',
        'SELECT w, SUM(amount) FROM history GROUP BY w'],
    "a district's next order follows its last one": [
        'SELECT w, d, next_o - 1 FROM district',
        'SELECT w, d, MAX(o) FROM orders GROUP BY w, d'],
    'new orders are consecutive, and as many as the orders without a carrier': [
        'SELECT w, d, COUNT(*) FROM new_order GROUP BY w, d',
        'SELECT w, d, MAX(o) - MIN(o) + 1 FROM new_order GROUP BY w, d',
        'SELECT w, d, COUNT(*) FROM orders WHERE carrier IS NULL GROUP BY w, d'],
    'orders have all their lines': [
        'SELECT w, d, SUM(line_count) FROM orders GROUP BY w, d',
        'SELECT w, d, COUNT(*) FROM order_line GROUP BY w, d'],
    'balances and payments add up to the deliveries': [
        'SELECT w, d, SUM(balance + ytd) FROM customer GROUP BY w, d',
        'SELECT w, d, SUM(amount) FROM order_line WHERE delivered IS NOT NULL GROUP BY w, d'],
}


class TpccClient:
    """A TiDB server that runs on one system until `stack` is closed."""

    def __init__(self, stack: contextlib.ExitStack, system: System, data_bytes: int) -> None:
        self._customers = data_bytes // (DISTRICTS * BYTES_PER_CUSTOMER)
        self._server = sql.start_tidb(stack, system)

    def load(self) -> None:
        self._sql = self._server.session()
        self._sql('SET GLOBAL tidb_enable_auto_analyze = OFF')
        sysbench.prepare(SCRIPT, self._server.port, self._customers)

    def warm_cache(self) -> None:
        for table, in self._sql('SHOW TABLES'):
            self._sql(f'SELECT COUNT(*) FROM {table} USE INDEX ()')
        for table, index in (('customer', 'by_name'), ('orders', 'by_customer')):
            self._sql(f'SELECT COUNT(*) FROM {table} USE INDEX ({index})')

    def warm_up(self, case: Case) -> None:
        self.run(case, 0)

    def run(self, case: Case, seconds: float) -> Block:
        return sysbench.run(SCRIPT, self._server.port, self._customers, case.concurrency, seconds)

    def check(self) -> None:
        """Raises Failure if the tables are inconsistent. REQUIRES: no load is running."""
        for condition, queries in CONDITIONS.items():
            expected = set(self._sql(queries[0]))
            for query in queries[1:]:
                if difference := expected ^ set(self._sql(query)):
                    raise Failure(f'TPC-C requires that {condition}, but "{queries[0]}" and "{query}" differ in '
                                  f'{sorted(difference, key=str)[:4]}')
