"""Computes cases in TiDB itself, with nothing pushed down."""
from __future__ import annotations

import collections
import secrets
import typing

import pymysql  # type: ignore[import]

import cases
import tidb

# Functions that use today's date see this time, 2026-12-26 05:30:00 UTC.
NOW = 1798263000
AGGREGATED_ROWS = 3


class Outcome(typing.NamedTuple):
    value: bytes | None = None
    error: int = 0
    warnings: tuple[int, ...] = ()


def inputs(case: cases.Case, ids: range) -> list[range]:
    """Returns the rows for each outcome of a case: single rows or, for an aggregate, short runs and then all rows."""
    if case.kind != 'aggregate':
        return [ids[k:k + 1] for k in range(len(ids))]
    return [*(ids[k:k + AGGREGATED_ROWS] for k in range(len(ids))), ids]


def among(ids: typing.Iterable[int]) -> str:
    """TiDB reads such rows with point gets, which do not use the coprocessor."""
    return f'id in ({",".join(map(str, ids)) or -1})'


def with_id(names: typing.Sequence[str]) -> str:
    return ', '.join(['id', *(f'`{name}`' for name in names)])


class Table:
    """A temporary table with the columns of some cases. Cases that name the same columns share their rows."""

    def __init__(self, sql: tidb.Session, group: list[cases.Case]) -> None:
        self.sql = sql
        self.name = f'cases_{secrets.token_hex(6)}'
        self.columns = dict(sorted({pair for case in group for pair in case.columns}, key=lambda pair: pair[0]))
        self._ids: dict[tuple[tuple[str, ...], int], range] = {}
        self._next_id = 0
        self._settings: cases.Settings | None = None
        declared = ''.join(f', `{name}` {column.sql_type}' for name, column in self.columns.items())
        sql(f'create table {self.name} (id int primary key{declared})')
        sql('create temporary table if not exists sink (id int primary key, v longblob)')

    def drop(self) -> None:
        self.sql(f'drop table {self.name}')

    def configure(self, settings: cases.Settings) -> None:
        if settings == self._settings:
            return
        for assignment in self._settings.variables if self._settings else ():
            variable = assignment.split('=')[0]
            self.sql('set names utf8mb4' if variable.startswith('names ') else f'set {variable} = default')
        self._settings = settings
        self.sql(f"set time_zone = 'UTC', timestamp = {NOW}, tidb_opt_projection_push_down = off")
        for assignment in settings.variables:
            self.sql(f'set {assignment}')

    def insert(self, names: typing.Sequence[str], rows: list[cases.Row]) -> range:
        """Returns the ids of the new rows."""
        self.configure(cases.Settings(variables=("sql_mode = 'ALLOW_INVALID_DATES'",)))
        ids = range(self._next_id, self._next_id + len(rows))
        self._next_id = ids.stop
        listed = (', '.join([str(id), *(self.columns[name].values[k] for name, k in zip(names, row))])
                  for id, row in zip(ids, rows))
        self.sql(f'insert into {self.name} ({with_id(names)}) values ({"), (".join(listed)})')
        return ids

    def prepare(self, case: cases.Case) -> range:
        """Inserts the rows of a case and applies its settings. Returns the ids of the rows."""
        key = (case.names, case.settings.max_rows)
        if key not in self._ids:
            self._ids[key] = self.insert(case.names, case.rows())
        self.configure(case.settings)
        return self._ids[key]

    def run(self, case: cases.Case, query: str) -> tuple[dict[int, bytes | None], Outcome]:
        """Runs a query that returns pairs of an id and a value. Returns them, and its error or warnings."""
        try:
            if case.settings.is_strict:
                self.sql('delete from sink')
            rows = self.sql.raw(f'insert into sink {query}' if case.settings.is_strict else query)
        except pymysql.MySQLError as error:
            if error.args[0] in (1054, 1064) or 2000 <= error.args[0] < 3000:
                raise ValueError(f'{error} at: {case.sql}') from error
            return {}, Outcome(error=error.args[0])
        warnings = [int(code) for _, code, _ in self.sql.raw('show warnings')] if self.sql.warning_count() else []
        if case.settings.is_strict:
            rows = self.sql.raw('select * from sink')
        return {int(id): value for id, value in rows}, Outcome(warnings=tuple(sorted(warnings)))

    def excluded(self, case: cases.Case) -> set[int]:
        """Returns the ids of the rows on which TiDB is known to be wrong."""
        if not case.unless:
            return set()
        rows = self.sql(f'select id, ({case.unless}) is true from {self.name} where {among(self.prepare(case))}')
        return {int(id) for id, holds in rows if holds == '1'}

    def source(self, case: cases.Case, ids: typing.Sequence[int]) -> str:
        """Returns a FROM clause for these rows. TiDB pushes nothing down through its limit."""
        return f'(select {with_id(case.names)} from {self.name} where {among(ids)} limit 1000000) as t'

    def query(self, case: cases.Case, ids: typing.Sequence[int]) -> str:
        """Returns a query for the outcome of these rows."""
        if case.kind == 'where':
            return f'select id, 1 from {self.source(case, ids)} where {case.sql}'
        # TiDB prints all digits of a real only if it is a column of a table.
        if case.kind == 'aggregate':
            return f'select * from (select 0, {case.sql} from {self.source(case, ids)}) as result'
        return f'select * from (select id, {case.sql} as v from {self.name} where {among(ids)}) as result'

    def outcomes(self, case: cases.Case) -> list[Outcome | None]:
        """Returns TiDB's outcome for each of inputs(), or None where it is known to be wrong."""
        ids = self.prepare(case)
        excluded = self.excluded(case)
        absent = b'0' if case.kind == 'where' else None
        if case.kind != 'aggregate':
            values, together = self.run(case, self.query(case, [id for id in ids if id not in excluded]))
            if together == Outcome():
                return [None if id in excluded else Outcome(values.get(id, absent)) for id in ids]
        # Constant folding raises its warnings even without rows, and the coprocessor has no part in them.
        planning = collections.Counter(self.run(case, self.query(case, ()))[1].warnings)

        def alone(rows: range) -> Outcome:
            values, outcome = self.run(case, self.query(case, rows))
            if outcome.error:
                return outcome
            warnings = collections.Counter(outcome.warnings) - planning
            return Outcome(next(iter(values.values()), absent), warnings=tuple(warnings.elements()))
        return [alone(rows) if excluded.isdisjoint(rows) else None for rows in inputs(case, ids)]
