"""Runs the key-value cases through kvload, which uses client-go."""
from __future__ import annotations

import contextlib
import functools
import json
import pathlib
import shutil
import subprocess
import time

from local_cluster import Json, harness

from .cases import Case, DataSet
from .rounds import Block
from .systems import Failure, System, log_tail

ROOT = pathlib.Path(__file__).resolve().parents[2]
SCATTER_SECONDS = 15


@functools.cache
def build_kvload(ycsb: bool = False) -> str:
    if shutil.which('go') is None:
        raise Failure('the key-value cases need Go 1.26, or a kvload binary (bench/compare --kvload)')
    binary = str(ROOT / 'build/clients/bin' / ('kvload-ycsb' if ycsb else 'kvload'))
    package = ROOT / 'tests/clients/go/cmd/kvload'
    module, sources = ('ycsb', [package / 'main.go', package / 'ycsb.go']) if ycsb else ('go', [package])
    if subprocess.run(['go', '-C', ROOT / 'tests/clients' / module, 'build', '-o', binary, *sources]).returncode:
        raise Failure('cannot build kvload')
    return binary


class KvClient:
    """A kvload process that stays connected to one system until `stack` is closed."""

    def __init__(self, stack: contextlib.ExitStack, system: System, data: DataSet, command: list[str]) -> None:
        self._data = data
        self._log = system.directory / 'kvload.log'
        with open(self._log, 'ab') as log:
            self._process = stack.enter_context(subprocess.Popen(
                [*command, '-pd', system.endpoints, f'-txn={data.kind == "txn"}'], text=True, stdin=subprocess.PIPE,
                stdout=subprocess.PIPE, stderr=log))
        stack.callback(self._process.kill)
        self.pid = self._process.pid

    def _call(self, *words: object) -> Json:
        assert self._process.stdout is not None
        with contextlib.suppress(BrokenPipeError):
            print(*words, file=self._process.stdin, flush=True)
        line = self._process.stdout.readline()
        reply: Json = json.loads(line) if line else {'error': f'it has exited:\n{log_tail(self._log)}'}
        if 'error' in reply:
            raise Failure(f'kvload {words[0]}: {reply["error"]}')
        return reply

    def _is_scattered(self) -> bool:
        leaders = self._call('regions')['leaders'].values()
        return len(leaders) >= 3 and min(leaders) >= 0.75 * self._data.regions / len(leaders)

    def load(self) -> None:
        regions = self._data.regions
        self._call('preload')
        if regions == 1:
            return
        self._call('split', regions)
        harness.wait_until(f'{regions} replicated regions', lambda: self._call('regions')['replicated'] >= regions)
        deadline = time.monotonic() + SCATTER_SECONDS
        while not self._is_scattered() and time.monotonic() < deadline:
            time.sleep(0.2)
        time.sleep(1)  # The last leader transfers finish.
        self._call('run', 'scan', 4, 0.5)  # This fills the client's region cache.

    def warm_cache(self) -> None:
        self._call('warm')

    def check(self) -> None:
        """Does nothing, because kvload checks what it reads."""

    def answer(self, case: Case) -> object:
        """Returns nothing to compare, because kvload checks what it reads."""
        return None

    def warm_up(self, case: Case) -> None:
        self.run(case, 0.2)

    def run(self, case: Case, seconds: float) -> Block:
        return self.run_operation(case.operation, case.concurrency, seconds)

    def run_operation(self, operation: str, concurrency: int, seconds: float) -> Block:
        return Block(**self._call('run', operation, concurrency, seconds))

    def restrict(self, keys: int, per_second: float = 0) -> None:
        """Makes later runs use only the first keys, and begin operations at this rate unless it is zero."""
        self._call('restrict', keys, per_second)
