"""Writes golden files: the requests that TiDB sends for cases, and its own results.

src/cop/testing/golden_file.h describes the format.
"""
from __future__ import annotations

import base64
import hashlib
import itertools
import json
import pathlib
import re
import struct
import typing
import urllib.parse

import pymysql  # type: ignore[import]

import cases
import reference
import tidb
from relay import Message

MAX_SHOWN_BYTES = 100
COLUMN_REF, SCALAR_FUNCTION = 201, 10000


class NotPushed(Exception):
    """TiDB does not send a case to the coprocessor."""


def enum_names(proto: str, enum: str) -> dict[int, str]:
    body = (tidb.ROOT / 'proto' / proto).read_text().split(f'enum {enum} {{')[1].split('}')[0]
    return {int(number): name for name, number in re.findall(r'(\w+) = (\d+);', body)}


SIGNATURES = enum_names('tipb_functions.proto', 'ScalarFuncSig')
EXPR_TYPES = enum_names('tipb.proto', 'ExprType')


def fingerprint(data: bytes) -> str:
    """Returns the 32-bit FNV-1a hash."""
    value = 0x811C9DC5
    for byte in data:
        value = (value ^ byte) * 0x01000193 & 0xFFFFFFFF
    return f'{value:08x}'


def word(data: bytes) -> str:
    return urllib.parse.quote(data, safe='"$&+,/;<>?@[]^{}')


def outcome_text(outcome: reference.Outcome | None) -> str:
    if outcome is None:
        return '\\?'
    if outcome.error:
        return f'!{outcome.error}'
    value = outcome.value
    if value is not None and len(value) > MAX_SHOWN_BYTES:
        value = value[:16] + f'...{len(value)}#{fingerprint(value)}'.encode()
    text = b'\\N' if value is None else re.sub(rb'[^ -}]|[!%*\\|]', lambda found: b'%%%02X' % found[0][0], value)
    return text.decode() + ''.join(f'~{code}' for code in outcome.warnings)


def outcomes_line(outcomes: list[reference.Outcome | None]) -> str:
    runs = ((text, len(list(run))) for text, run in itertools.groupby(map(outcome_text, outcomes)))
    return ''.join(f'{text}*{count}|' if count > 1 else f'{text}|' for text, count in runs)


def cells_of(row: bytes) -> dict[int, bytes]:
    """Returns the values of a row in format v2 that are not NULL, by column id."""
    _, flags, count, nulls = struct.unpack_from('<BBHH', row)
    id_format, offset_format = 'II' if flags & 1 else 'BH'
    layout = f'<{count + nulls}{id_format}{count}{offset_format}'
    numbers, data = struct.unpack_from(layout, row, 6), row[6 + struct.calcsize(layout):]
    ends = numbers[count + nulls:]
    return {id: data[begin:end] for id, begin, end in zip(numbers, (0, *ends), ends)}


class Recorder:
    """Records one group of cases. `directory` is that of the relay, and also caches TiDB's results."""

    def __init__(self, table: reference.Table, directory: pathlib.Path) -> None:
        self._table = table
        self._directory = directory
        self._request_file = directory / table.sql.value(
            f"select tidb_table_id from information_schema.tables where table_name = '{table.name}'")
        self._types: dict[str, int] = {}
        self._row_sets: dict[str, int] = {}
        self._session = ''
        self._lines: list[str] = []
        scanned = self._request(f'select * from {table.name}').messages(2)[0].message(2).messages(2)
        self._column_infos = dict(zip(['id', *table.columns], scanned))
        self._names = {info.integer(1): name for name, info in self._column_infos.items()}
        self._add_columns()

    def text(self) -> str:
        return ''.join(f'{line}\n' for line in self._lines)

    def _request(self, statement: str) -> Message:
        """Returns the tipb.DAGRequest that TiDB sends for a statement. The node's response does not matter."""
        self._request_file.write_bytes(b'')
        problem = 'it reads no rows'
        try:
            self._table.sql(statement)
        except pymysql.MySQLError as error:
            problem = str(error)
        if not (request := self._request_file.read_bytes()):
            raise NotPushed(problem)
        return Message(request)

    def _type(self, numbers: typing.Iterable[int], charset: bytes, members: list[bytes]) -> int:
        text = ' '.join([*map(str, numbers), *(f"'{word(name)}" for name in (charset, *members))])
        if text not in self._types:
            self._types[text] = len(self._types)
            self._lines.append(f'type {self._types[text]} {text}')
        return self._types[text]

    def _stored_row(self, id: int) -> dict[int, bytes]:
        key = f"tidb_encode_record_key('test', '{self._table.name}', {id})"
        versions = json.loads(self._table.sql.value(f'select tidb_mvcc_info({key})'))[0]['mvcc']['info']
        # The transaction may not have released its lock yet.
        records = [*versions.get('values', []), *versions.get('writes', []), versions.get('lock', {})]
        values = (record.get('value') or record.get('short_value') for record in records)
        return cells_of(base64.b64decode(next(filter(None, values))))

    def _add_columns(self) -> None:
        columns = self._table.columns
        sizes = [len(column.values) for column in columns.values()]
        ids = self._table.insert(list(columns), [tuple(k % size for size in sizes) for k in range(max(sizes))])
        stored = [self._stored_row(id) for id in ids]
        for column in dict.fromkeys(columns.values()):
            names = [name for name in columns if columns[name] == column]
            info = self._column_infos[names[0]]
            type_number = self._type((info.integer(field) for field in (2, 6, 4, 5, 3)), b'', info.fields[7])
            self._lines.append(f'column {type_number} {" ".join(names)}')
            for sql, row in zip(column.values, stored):
                cell = row.get(info.integer(1))
                self._lines.append('\t'.join(['', '\\N' if cell is None else f"'{word(cell)}", sql]))

    def _expression(self, expr: Message, scanned: list[str]) -> str:
        field_type, kind, value = expr.message(5), expr.integer(1), expr.string(2)
        type_number = self._type(map(field_type.integer, range(1, 6)), field_type.string(6), field_type.fields[7])
        if kind == COLUMN_REF:
            return f'@{scanned[int.from_bytes(value[1:], "big")]}:{type_number}'
        name = SIGNATURES[expr.integer(4)] if kind == SCALAR_FUNCTION else EXPR_TYPES[kind]
        head = f'{name}:{type_number}' + (f'={word(value)}' if value else '')
        children = [self._expression(child, scanned) for child in expr.messages(3)]
        return ' '.join([f'{head}(', *children, ')']) if children else head

    def _pushed(self, case: cases.Case) -> tuple[Message, list[Message]]:
        """Returns the request for a case, and the case's expressions in it."""
        # TiDB pushes the argument of COUNT down without a cast, whatever its type.
        result = {'value': f'count({case.sql})', 'where': 'count(*)', 'aggregate': case.sql}[case.kind]
        query = (f'select /*+ agg_to_cop() stream_agg() */ 0, {result} from {self._table.name} where id < 0'
                 + (f' and ({case.sql})' if case.kind == 'where' else ''))
        request = self._request(f'replace into sink {query}' if case.settings.is_strict else query)
        executors = request.messages(2)
        functions = executors[-1].message(5).messages(2)
        if len(functions) != 1 or len(executors) != (3 if case.kind == 'where' else 2):
            raise NotPushed('TiDB computes it, or a part of it, itself')
        if case.kind == 'where':
            return request, executors[1].message(4).messages(1)
        pushed = functions if case.kind == 'aggregate' else functions[0].messages(3)
        if case.kind == 'value' and pushed[0].integer(1) not in (COLUMN_REF, SCALAR_FUNCTION):
            raise NotPushed('TiDB folds it into a constant')
        return request, pushed

    def _outcomes(self, case: cases.Case) -> str:
        cached = self._directory / hashlib.sha256(repr(case).encode()).hexdigest()
        if cached.exists():
            return cached.read_text()
        line = outcomes_line(self._table.outcomes(case))
        partial = cached.with_suffix(f'.{self._table.name}')
        partial.write_text(line)
        partial.rename(cached)
        return line

    def add(self, case: cases.Case) -> None:
        """Raises NotPushed if the case cannot be recorded."""
        self._table.configure(case.settings)
        request, pushed = self._pushed(case)
        scanned = [self._names[info.integer(1)] for info in request.messages(2)[0].message(2).messages(2)]
        plan = ' '.join(self._expression(expr, scanned) for expr in pushed)
        # The offset of a named zone depends on the day of the recording.
        zone = request.string(11)
        session = (f"session {request.integer(4)} {request.integer(9)} {request.integer(19, 4)} {reference.NOW} "
                   f"{0 if zone else request.integer(3)} '{word(zone)}")
        if session != self._session:
            self._session = session
            self._lines.append(session)
        rows = ' '.join([','.join(case.names), *(''.join(chr(ord('0') + k) for k in row) for row in case.rows())])
        if rows not in self._row_sets:
            self._row_sets[rows] = len(self._row_sets)
            self._lines.append(f'rows {self._row_sets[rows]} {rows}')
        self._lines += [f'{case.kind} {self._row_sets[rows]} {case.tolerance} {case.sql}',
                        f'\t{plan}', f'\t{self._outcomes(case)}']


def record(group: str, sql: tidb.Session, directory: pathlib.Path) -> list[str]:
    """Writes the golden file of a group. Returns a message for each case that it had to leave out."""
    source = (cases.DIRECTORY / f'{group}.cases').read_bytes()
    loaded = cases.parse(source.decode())
    table = reference.Table(sql, loaded)
    problems = []
    try:
        recorder = Recorder(table, directory)
        for case in loaded:
            try:
                recorder.add(case)
            except NotPushed as why:
                problems.append(f'{group}: left out {case.sql}: {why}')
    finally:
        table.drop()
    recorded = fingerprint(re.sub(rb'(?m)^#.*\n', b'', source))
    (cases.DIRECTORY / f'{group}.golden').write_text(
        f'# Written by `tests/tidb/record {group}`. Do not edit.\ncases {recorded}\n{recorder.text()}')
    return problems
