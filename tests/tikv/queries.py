"""Reads recorded coprocessor queries, and runs them on a node as TiDB would. See README.md."""
import collections
import dataclasses
import itertools
import json
import lzma
import struct
import zlib
from typing import NamedTuple

from tidb_values import BIGINT, SIGN, Type, datum_text, read_rows

REQUEST_TYPES = dict(DAGRequest=103, AnalyzeReq=104, ChecksumRequest=105)
OTHER_ERROR, UNREADABLE = 1105, -1
CHUNK_ENCODING = 1
MAX_NOTE = 160
TEXT_COMPRESSION = dict(id=lzma.FILTER_LZMA2, preset=8 | lzma.PRESET_EXTREME, lc=4, pb=0)


class Answer(NamedTuple):
    rows: list[list[str]] = []
    error: int = 0
    warnings: dict[str, int] = {}  # The number of each code, and `all` for warning_count.
    note: str = ''  # The text of the error or of the first warning. It is not compared.


@dataclasses.dataclass
class Table:
    line: str  # Its line in the recording.
    id: int
    schema: str
    pairs: list[tuple[bytes, bytes]]
    inputs: dict[str, list[str]]  # The values of each column as text, by handle.


@dataclasses.dataclass
class Query:
    line: str  # Its line in the recording.
    table: Table
    title: str
    family: str
    subjects: list[str]  # The signatures or executors that can cause a difference.
    message: str  # The type of the request.
    request: bytes
    types: list[Type]  # The types of the result's columns.
    ranges: list[tuple[bytes, bytes]]
    paging: int  # The size of the first page, or 0.
    merge: str  # How TiDB treats the rows: they `keep` their order, have none (`sort`), or are partial `counts`.
    limit: int | None
    # A query of a function has units instead of ranges. A unit is a run of `stride` rows, and its number is the
    # result's last column.
    stride: int
    inputs: list[str]  # The columns that the function reads.
    # TiKV's answer for each group of units. An error hides the other rows, so a unit that fails has its own group.
    parts: list[tuple[list[int], Answer]]

    @property
    def name(self):
        return f'{self.table.id}: {self.title} / {self.family} / {" ".join(self.subjects)}'


def _from_hex(pairs):
    return [(bytes.fromhex(first), bytes.fromhex(second)) for first, second in pairs]


def read(path):
    """Yields the queries of a recording, in which each table precedes its queries."""
    with lzma.open(path, 'rt') as stream:
        for line in stream:
            item = json.loads(line)
            if 'pairs' in item:
                table = Table(line, **item | dict(pairs=_from_hex(item['pairs'])))
                continue
            del item['units']
            item |= dict(request=bytes.fromhex(item['request']), ranges=_from_hex(item['ranges']),
                         types=[Type(*fields) for fields in item['types']],
                         parts=[(units, Answer(*answer)) for units, answer in item['parts']])
            yield Query(line, table, **item)


def write(path, queries):
    """Writes a recording of these queries and their tables. It omits the texts of the columns that no query reads."""
    with lzma.open(path, 'wt', filters=[TEXT_COMPRESSION]) as stream:
        for table_line, group in itertools.groupby(queries, lambda query: query.table.line):
            table, group = json.loads(table_line), list(group)
            table['inputs'] = {name: texts for name, texts in table['inputs'].items()
                               if any(name in query.inputs for query in group)}
            stream.writelines([json.dumps(table, separators=(',', ':')) + '\n', *(query.line for query in group)])


def _memcomparable(key):
    groups = (key[at:at + 8] for at in range(0, len(key) + 1, 8))
    return b''.join(group.ljust(8, b'\0') + bytes([247 + len(group)]) for group in groups)


def _unit_ranges(query, units):
    def row_key(unit):
        return b't%b_r%b' % ((query.table.id + SIGN).to_bytes(8), (unit * query.stride + SIGN).to_bytes(8))
    runs = [[unit for _, unit in run] for _, run in itertools.groupby(enumerate(units), lambda item: item[1] - item[0])]
    return [(row_key(run[0]), row_key(run[-1] + 1)) for run in runs]


def _flatten(message, types, path=''):
    """Turns statistics or a checksum into rows, each with the path of a field and its value."""
    for field, value in message.ListFields():
        name = path + field.name
        if field.name == 'samples':
            for sample in value:
                yield [name, *map(datum_text, sample.row if field.message_type else [sample], types)]
        elif field.name == 'top_n':
            yield from ([name, item.data.hex(), str(item.count)] for item in value)
        elif field.name == 'hashset':  # TiDB only counts the hashes.
            yield [name, f'{len(value)} hashes']
        elif field.name == 'counters':
            yield [name, f'digest {zlib.crc32(str(list(value)).encode()):x}']
        elif field.message_type and field.label == field.LABEL_REPEATED:
            for index, item in enumerate(value):
                yield from _flatten(item, types[index:], f'{name}[{index}].')
        elif field.message_type:
            yield from _flatten(value, types, name + '.')
        elif name.startswith('pk_hist.') and isinstance(value, bytes):
            yield [name, datum_text(value, Type(BIGINT))]
        elif value:
            yield [name, value.hex() if isinstance(value, bytes) else str(value)]


def _merge(query, rows):
    if query.merge == 'keep':
        return rows[:query.limit]
    if query.merge == 'counts':
        groups = itertools.groupby(sorted(rows, key=lambda row: row[1:]), lambda row: row[1:])
        rows = [[str(sum(int(row[0]) for row in group)), *key] for key, group in groups]
    return sorted(rows, key=lambda row: row[::-1])


class Client:
    """Runs queries on a node. It writes each table before the first of its queries, which must be consecutive."""

    def __init__(self, connection):
        self._connection, self._table, self._read_ts = connection, None, 0

    def _call(self, method, **fields):
        request = self._connection.types[method][0](**fields)
        return self._connection.send(method, request, region_key=_memcomparable(self._table.pairs[0][0]))

    def _parse(self, name, data):
        return self._connection.message_class('tipb.' + name).FromString(data)

    def _write(self, table):
        self._table, start_ts = table, self._connection.timestamp()
        prewrite = self._call('KvPrewrite', mutations=[dict(key=key, value=value) for key, value in table.pairs],
                              primary_lock=table.pairs[0][0], start_version=start_ts, lock_ttl=60_000, try_one_pc=True)
        assert not prewrite.errors, f'table {table.id} cannot be written: {prewrite}'
        if not prewrite.one_pc_commit_ts:
            commit = self._call('KvCommit', keys=list(dict(table.pairs)), start_version=start_ts,
                                commit_version=self._connection.timestamp())
            assert not commit.HasField('error'), f'table {table.id} cannot be committed: {commit}'
        self._read_ts = self._connection.timestamp()

    def _pages(self, query, ranges, is_backward):
        size = query.paging
        while ranges:
            page = self._call('Coprocessor', tp=REQUEST_TYPES[query.message], data=query.request, paging_size=size,
                              start_ts=self._read_ts, ranges=[dict(start=start, end=end) for start, end in ranges])
            yield page
            if not size or not page.HasField('range'):
                return
            rest = [(start, min(end, page.range.start)) if is_backward else (max(start, page.range.end), end)
                    for start, end in ranges]
            ranges, size = [(start, end) for start, end in rest if start < end], 2 * size

    def _statistics(self, query, request, data):
        if query.message == 'ChecksumRequest':
            response = self._parse('ChecksumResponse', data)
        else:
            response = self._parse('AnalyzeColumnsResp' if request.tp else 'AnalyzeIndexResp', data)
        unused = ('collector.count', 'cms.rows') if query.subjects == ['AnalyzeIndex v2'] else 'collector.count'
        return Answer(sorted(row for row in _flatten(response, query.types) if not row[0].startswith(unused)))

    def run(self, query, units):
        """Returns the node's Answer for these units, or for the query's ranges if it has any."""
        if query.table is not self._table:
            self._write(query.table)
        request = self._parse(query.message, query.request)
        is_select = query.message == 'DAGRequest'
        is_backward = is_select and (request.executors[0].tbl_scan.desc or request.executors[0].idx_scan.desc)
        rows, warnings, note = [], collections.Counter(), ''
        for page in self._pages(query, query.ranges or _unit_ranges(query, units), is_backward):
            if page.other_error or page.HasField('locked'):
                return Answer(error=OTHER_ERROR, note=page.other_error[:MAX_NOTE])
            if not is_select:
                return self._statistics(query, request, page.data)
            response = self._parse('SelectResponse', page.data)
            if response.HasField('error'):
                text = response.error.msg.decode(errors='replace')
                return Answer(error=response.error.code or OTHER_ERROR, note=text[:MAX_NOTE])
            try:
                for chunk in response.chunks:
                    rows += read_rows(chunk.rows_data, query.types, response.encode_type == CHUNK_ENCODING)
            except (struct.error, LookupError, ValueError, OverflowError):
                return Answer(error=UNREADABLE, note='the rows do not have the requested types')
            warnings += collections.Counter(str(warning.code) for warning in response.warnings)
            warnings += collections.Counter(all=response.warning_count)
            if response.warnings and not note:
                note = response.warnings[0].msg.decode(errors='replace')[:MAX_NOTE]
        return Answer(_merge(query, rows), 0, dict(warnings), note)
