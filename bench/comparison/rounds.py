"""Measures two systems in alternating blocks, and summarizes the rounds."""
from __future__ import annotations

import dataclasses
import statistics
import typing

METRICS = ('operations_per_second', 'p50_ms', 'p99_ms', 'cpu_us')
TABLE_HEADER = ('| Workload | Operations/s | Ratio | p99, ms | Ratio | Server CPU per operation, µs | Ratio |\n'
                '|---|---|---|---|---|---|---|')


@dataclasses.dataclass
class Block:
    """One period of load on one system. CPU times are None if they are unknown."""
    operations: int
    seconds: float
    p50_ms: float
    p99_ms: float
    failures: int = 0
    failure: str = ''  # It describes one of the failures.
    longest_ms: float | None = None
    server_cpu_seconds: float | None = None
    client_cpu_seconds: float | None = None  # The client is kvload or TiDB.
    idle_cpu_seconds: float | None = None  # The other system's servers have used this much in the meantime.
    write_amplification: float | None = None  # Each replica has written this many bytes per byte of the values.

    @property
    def operations_per_second(self) -> float:
        return self.operations / self.seconds

    @property
    def cpu_us(self) -> float | None:
        """Returns None also if the block was too short for the CPU counters to advance."""
        return 1e6 * self.server_cpu_seconds / self.operations if self.server_cpu_seconds else None


Round = tuple[Block, Block]  # The first block is ours, and the second is the baseline's.
Result = typing.TypeVar('Result')  # A Block, or any other object whose attributes are metrics.


@dataclasses.dataclass
class Summary:
    """The medians of one metric. The ratio is the median of the rounds' ratios, so that drift cancels out."""
    ours: float
    baseline: float
    ratio: float
    lowest_ratio: float
    highest_ratio: float

    def cells(self) -> str:
        return f'{figure(self.ours)} / {figure(self.baseline)} | {self.ratio_cell()}'

    def ratio_cell(self) -> str:
        return f'**{self.ratio:.2f}** [{self.lowest_ratio:.2f}, {self.highest_ratio:.2f}]'


def figure(value: float) -> str:
    return f'{value:,.0f}' if value >= 100 else f'{value:.3g}'


def alternate(rounds: int, measure: typing.Callable[[int], Result]) -> list[tuple[Result, Result]]:
    """Calls `measure` with 0 for our system and 1 for the baseline. They take turns at going first."""
    results = []
    for number in range(rounds):
        blocks = {side: measure(side) for side in ((1, 0) if number % 2 else (0, 1))}
        results.append((blocks[0], blocks[1]))
    return results


def summarize(rounds: list[tuple[Result, Result]], metric: str) -> Summary | None:
    """Returns None if a block lacks the metric."""
    ours, baseline = ([getattr(blocks[side], metric) for blocks in rounds] for side in (0, 1))
    if not all(ours + baseline):
        return None
    ratios = [a / b for a, b in zip(ours, baseline)]
    return Summary(statistics.median(ours), statistics.median(baseline), statistics.median(ratios), min(ratios),
                   max(ratios))


def table_row(title: str, rounds: list[Round]) -> str:
    failures = [sum(blocks[side].failures for blocks in rounds) for side in (0, 1)]
    if any(failures):
        title += f' ({failures[0]} / {failures[1]} failed)'
    summaries = (summarize(rounds, metric) for metric in ('operations_per_second', 'p99_ms', 'cpu_us'))
    return f'| {title} | ' + ' | '.join(summary.cells() if summary else 'unknown | ' for summary in summaries) + ' |'


def as_json(rounds: list[Round]) -> dict[str, object]:
    summaries = {metric: summarize(rounds, metric) for metric in METRICS}
    return {**{metric: summary and dataclasses.asdict(summary) for metric, summary in summaries.items()},
            'rounds': [{'ours': dataclasses.asdict(ours), 'baseline': dataclasses.asdict(baseline)}
                       for ours, baseline in rounds]}
