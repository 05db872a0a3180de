"""Reads the SQL expressions in golden/*.cases. README.md describes the format."""
from __future__ import annotations

import dataclasses
import itertools
import math
import pathlib
import random
import re
import typing

import edge_values

DIRECTORY = pathlib.Path(__file__).resolve().parent / 'golden'
MAX_VALUES = 70
QUOTED = r"""'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*\""""

# A row has, for each column of its case, the index of a value.
Row = tuple[int, ...]


@dataclasses.dataclass(frozen=True)
class Column:
    name: str
    sql_type: str
    values: tuple[str, ...]  # As SQL. The last one is NULL.


@dataclasses.dataclass(frozen=True)
class Settings:
    variables: tuple[str, ...] = ()  # Assignments to session variables.
    is_strict: bool = False
    max_rows: int = 64


@dataclasses.dataclass(frozen=True)
class Case:
    kind: str  # One of 'value', 'where' and 'aggregate'.
    sql: str
    columns: tuple[tuple[str, Column], ...]  # By the names that `sql` uses, sorted.
    settings: Settings
    tolerance: str
    unless: str  # A SQL condition for the rows on which TiDB is wrong.

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(name for name, _ in self.columns)

    def rows(self) -> list[Row]:
        """Returns all combinations of values or, if those are too many, the diagonal and a sample."""
        sizes = [len(column.values) for _, column in self.columns]
        if math.prod(sizes) <= self.settings.max_rows:
            return list(itertools.product(*map(range, sizes)))
        rows = {tuple(k % size for size in sizes) for k in range(max(sizes, default=0))}
        generator = random.Random(' '.join(self.names))
        while len(rows) < self.settings.max_rows:
            rows.add(tuple(int(generator.random() * size) for size in sizes))
        return sorted(rows)


def _unquoted(text: str, pattern: str) -> typing.Iterator[re.Match[str]]:
    """Finds `pattern` outside SQL strings."""
    return (found for found in re.finditer(f'({QUOTED})|{pattern}', text) if found[1] is None)


def _split(text: str) -> list[str]:
    """Splits at the commas that are not inside quotes, parentheses or braces."""
    parts, depth, begin = [], 0, 0
    for found in _unquoted(text, '[(){},]'):
        depth += (found[0] in '({') - (found[0] in ')}')
        if found[0] == ',' and depth == 0:
            parts.append(text[begin:found.start()].strip())
            begin = found.end()
    return [*parts, text[begin:].strip()]


def expand(text: str, variables: dict[str, list[str]]) -> list[str]:
    """Replaces variables and braces with each of their alternatives."""
    for name in re.findall(r'\$([A-Z]+)', text):
        if name in variables:
            pieces = re.split(rf'\${name}(?![A-Z])', text)
            return [line for value in variables[name] for line in expand(value.join(pieces), variables)]
    opened = []
    for found in _unquoted(text, '[{}]'):
        if found[0] == '{':
            opened.append(found)
        elif len(opened) > 1:
            opened.pop()
        elif opened:
            return [line for choice in _split(text[opened[0].end():found.start()])
                    for line in expand(text[:opened[0].start()] + choice + text[found.end():], variables)]
    return [text]


class _Parser:
    def __init__(self) -> None:
        self.cases: list[Case] = []
        self._own_columns: dict[str, Column] = {}
        self._variables: dict[str, list[str]] = {}
        self._settings = Settings()

    def read(self, line: str) -> None:
        word, _, rest = line.partition(' ')
        if word == 'column':
            head, _, listed = rest.partition(' = ')
            name, _, sql_type = head.partition(' ')
            values = [value for part in _split(listed) for value in expand(part, self._variables)]
            if name in self._own_columns or not listed or len(values) > MAX_VALUES:
                raise ValueError(f'the column {name} needs a new name and 1 to {MAX_VALUES} values')
            self._own_columns[name] = Column(name, sql_type.strip(), (*values, 'NULL'))
        elif word == 'let':
            name, _, listed = rest.partition(' = ')
            self._variables[name] = _split(listed)
        elif word == 'set':
            self._settings = dataclasses.replace(self._settings, variables=(*self._settings.variables, rest))
        elif word == 'rows':
            self._settings = dataclasses.replace(self._settings, max_rows=int(rest))
        elif line == 'strict':
            self._settings = dataclasses.replace(self._settings, is_strict=True)
        elif line == 'reset':
            self._settings = Settings()
        else:
            kind, text = (word, rest) if word in ('where', 'aggregate') else ('value', line)
            self.cases += [self._case(kind, one) for one in expand(text, self._variables)]

    def _column(self, name: str) -> Column | None:
        base = name[:-1] if name[-1].isdigit() else ''
        own = self._own_columns.get(name) or self._own_columns.get(base)
        if own is None and base in edge_values.COLUMNS:
            sql_type, values = edge_values.COLUMNS[base]
            return Column(base, sql_type, (*values, 'NULL'))
        return own

    def _case(self, kind: str, text: str) -> Case:
        marks = [found.start() for found in _unquoted(text, ' -- ')]
        parts = zip([0, *marks], [*marks, len(text)])
        sql, *notes = (text[begin:end].removeprefix(' -- ').strip() for begin, end in parts)
        tolerance, conditions = '0', []
        for note in notes:
            word, _, rest = note.partition(' ')
            colon = next(_unquoted(rest, ': '), None)
            if word == 'approximate':
                tolerance = f'{float(rest or 1e-14):g}'
            elif word == 'unless' and colon is not None:
                conditions.append(f'({rest[:colon.start()]})')
            else:
                raise ValueError(f'expected "approximate" or "unless CONDITION: REASON" in: {text}')
        names = sorted({found[0] for found in _unquoted(sql, r"\b[a-z]\w*\b(?![('])")})
        columns = tuple((name, column) for name in names if (column := self._column(name)) is not None)
        return Case(kind, sql, columns, self._settings, tolerance, ' or '.join(conditions))


def groups() -> list[str]:
    return sorted(path.stem for path in DIRECTORY.glob('*.cases'))


def parse(text: str) -> list[Case]:
    parser = _Parser()
    for line in re.sub(r'\n[ \t]+', ' ', re.sub(r'(?m)^[ \t]*#.*\n', '', text)).split('\n'):
        if line.strip():
            parser.read(line.strip())
    return list(dict.fromkeys(parser.cases))


def load(group: str) -> list[Case]:
    return parse((DIRECTORY / f'{group}.cases').read_text())
