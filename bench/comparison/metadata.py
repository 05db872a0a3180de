"""Runs JuiceFS's metadata operations one at a time, through a mount without caches."""
from __future__ import annotations

import contextlib
import itertools
import os
import time
import typing

from local_cluster import juicefs

from .cases import Case
from .rounds import Block
from .systems import Failure, System

FILES = 100


class MetadataClient:
    """A volume on one system, which stays mounted until `stack` is closed."""

    def __init__(self, stack: contextlib.ExitStack, system: System) -> None:
        if not juicefs.program() or not juicefs.can_mount():
            raise Failure(juicefs.NO_FUSE if juicefs.program() else juicefs.NO_PROGRAM)
        volume = juicefs.Volume(system.directory, system.endpoints)
        volume.url = volume.url.replace('tikv', system.protocol, 1)
        volume.run('format', '--storage=file', f'--bucket={system.directory}/blocks/', '--trash-days=0', volume.url,
                   volume.name)
        self._root = stack.enter_context(volume.mounted('mount'))
        self._numbers = itertools.count()
        self.pid = os.getpid()

    def load(self) -> None:
        for directory, files in ('hundred', FILES), ('ten', 10), ('new', 0):
            (self._root / directory).mkdir()
            for number in range(files):
                os.mknod(self._root / directory / str(number))

    def _operations(self) -> dict[str, typing.Callable[[int], object]]:
        root = self._root

        def create(number: int) -> str:
            os.mknod(path := f'{root}/new/{number}')
            return path

        def rename(number: int) -> None:
            os.rename(f'{root}/hundred/{number % FILES}', f'{root}/hundred/renamed')
            os.rename(f'{root}/hundred/renamed', f'{root}/hundred/{number % FILES}')

        return {'create': create, 'stat': lambda number: os.stat(f'{root}/hundred/{number % FILES}'),
                'list': lambda _: os.listdir(f'{root}/ten'), 'rename': rename,
                'unlink': lambda number: os.unlink(create(number))}

    def answer(self, case: Case) -> object:
        return sorted(os.listdir(self._root / 'hundred'))

    def warm_up(self, case: Case) -> None:
        self.run(case, 0.2)

    def run(self, case: Case, seconds: float) -> Block:
        operation = self._operations()[case.operation]
        times = [time.monotonic()]
        while times[-1] - times[0] < seconds:
            operation(next(self._numbers))
            times.append(time.monotonic())
        latencies = sorted(1000 * (end - start) for start, end in itertools.pairwise(times))
        p50, p99 = (latencies[len(latencies) * percent // 100] for percent in (50, 99))
        return Block(len(latencies), times[-1] - times[0], p50, p99)
