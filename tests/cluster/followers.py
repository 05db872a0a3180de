"""Helpers for the tests of `rutile watch` and `rutile copy --follow`."""
import json
import os
import random
import re
import signal
import subprocess
import tempfile
import threading
import unittest

import harness
import protos
import wire
from change_feed import full_key, has_keyspaces
from harness import run, wait_until

GROUPS = 4
ACCOUNTS = [f'account/{i:02}' for i in range(3 * GROUPS)]
GROUP_BALANCE = 300


class Background:
    """A command that runs until it is stopped or the test ends. Its output goes to files, so it never blocks."""

    def __init__(self, test: unittest.TestCase, *arguments: str, prefix: tuple[str, ...] = (),
                 stdin: int = subprocess.DEVNULL, stdout: int | None = None) -> None:
        self._stdout, self._stderr = (test.enterContext(tempfile.TemporaryFile()) for _ in range(2))
        self.process = subprocess.Popen([*prefix, *harness.command(*arguments)], stdin=stdin,
                                        stdout=stdout or self._stdout, stderr=self._stderr)
        test.addCleanup(self.stop, signal.SIGKILL)

    @staticmethod
    def _read(descriptor: int) -> str:
        return os.pread(descriptor, os.fstat(descriptor).st_size, 0).decode(errors='replace')

    def lines(self) -> list[str]:
        """Returns the complete lines that it has printed."""
        return self._read(self._stdout.fileno()).split('\n')[:-1]

    def errors(self) -> str:
        return self._read(self._stderr.fileno())

    def await_line(self, *words: str) -> str:
        """Returns the first line that has all of the words."""
        def find() -> str | None:
            has_ended = self.process.poll() is not None
            found = next((line for line in self.lines() if all(word in line for word in words)), None)
            assert found or not has_ended, f'it exited with {self.process.returncode}: {self.errors()}'
            return found
        return str(wait_until(f'a line with {words}', find))

    def finish(self) -> subprocess.CompletedProcess[str]:
        code = self.process.wait(timeout=harness.PATIENCE_SECONDS)
        return subprocess.CompletedProcess(self.process.args, code, self._read(self._stdout.fileno()), self.errors())

    def stop(self, how: int = signal.SIGINT) -> subprocess.CompletedProcess[str]:
        self.process.send_signal(how)
        return self.finish()


def commit(at: str, *commands: str) -> int:
    """Runs the commands of `rutile txn` in one transaction, and returns its commit timestamp."""
    result = run('txn', at=at, stdin='\n'.join(['begin', *commands, 'commit', '']))
    assert result.returncode == 0, result.stderr
    return int(result.stdout.split()[-1])


def commit_enough_for_an_sst(at: str, prefix: str) -> int:
    """Commits so much that a restore imports it. It would write less than 512 KiB in a region as transactions."""
    return commit(at, *(f'put {prefix}{i:03} {"v" * 4000}' for i in range(150)))


def total(accounts: dict[str, str]) -> int:
    return sum(int(value.split(':')[0]) for value in accounts.values())


class Bank:
    """Moves money between accounts from two threads, which conflict with each other and outlast failures.

    A transfer overwrites the three accounts of a group, which are far apart, with balances that keep their sum.
    A value is BALANCE:TRANSFER, so each one is written once.
    """
    TOTAL = GROUPS * GROUP_BALANCE

    def __init__(self, test: unittest.TestCase, at: str) -> None:
        self._at = at
        self.acknowledged: list[tuple[int, dict[str, str]]] = []  # The commit timestamps and the writes.
        self.crashes: list[str] = []  # The commands that ended with a signal or an undocumented exit code.
        self.opening = {account: f'{GROUP_BALANCE // 3}:opening' for account in ACCOUNTS}
        self.opened_at = commit(at, *(f'put {key} {value}' for key, value in self.opening.items()))
        self._stopped = threading.Event()
        self._threads = [threading.Thread(target=self._transfer, args=(seed,)) for seed in range(2)]
        for thread in self._threads:
            thread.start()
        test.addCleanup(self.stop)

    def _transfer(self, seed: int) -> None:
        chance = random.Random(seed)
        while not self._stopped.wait(0.1):
            transfers, script = [], ''
            for _ in range(10):
                first, second, name = chance.randrange(150), chance.randrange(150), chance.randbytes(8).hex()
                values = [f'{balance}:{name}' for balance in (first, second, GROUP_BALANCE - first - second)]
                transfers.append(dict(zip(ACCOUNTS[chance.randrange(GROUPS)::GROUPS], values)))
                script += 'begin\n' + ''.join(f'put {key} {value}\n' for key, value in transfers[-1].items())
                script += 'commit\n'
            result = run('txn', at=self._at, stdin=script)
            if result.returncode not in range(4):
                self.crashes.append(f'exit code {result.returncode}: {result.stderr}')
            self.acknowledged += zip(map(int, re.findall(r'committed at (\d+)', result.stdout)), transfers)

    def await_transfers(self, count: int = 20) -> None:
        wanted = len(self.acknowledged) + count
        wait_until('more transfers', lambda: len(self.acknowledged) >= wanted)

    def stop(self) -> None:
        self._stopped.set()
        for thread in self._threads:
            thread.join()


def region_of(at: str, key: str) -> dict:
    """Returns the region of a transactional key, as `region show --json` prints it."""
    shown = wait_until('a route', lambda: run('region', 'show', '--txn', '--key', key, '--json', at=at).stdout)
    return dict(json.loads(shown))


def split_accounts(at: str) -> None:
    """Puts the accounts of each group into three regions."""
    for key in ACCOUNTS[GROUPS::GROUPS]:
        wait_until('a split', lambda: region_of(at, key)['start_key'] == key or
                   run('region', 'split', str(region_of(at, key)['region']), '--txn', '--at', key,
                       at=at).returncode == 0)


def destroy_range(node: harness.Node, start: str, end: str) -> None:
    """Deletes a range of transactional keys as TiDB's GC does, without leaving versions."""
    request = protos.encode('kvrpcpb.UnsafeDestroyRangeRequest',
                            {'context': {'api_version': 2 if has_keyspaces() else 0},
                             'start_key': full_key(start.encode()), 'end_key': full_key(end.encode())})
    response = wire.call(node.address, '/tikvpb.Tikv/UnsafeDestroyRange', request)
    assert response == b'', response
