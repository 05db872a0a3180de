"""Transfers between accounts through `rutile txn`, followed by one `rutile watch`."""
import contextlib
import functools
import itertools
import json
import random
import subprocess

import harness
import history
from workload import Command, Loops, succeed

BALANCES = {f'account/{number:03}': 1000 for number in range(200)}


class Teller:
    """A client of the bank. Its shell ends at any error, such as a write conflict, and is then started again."""

    def __init__(self, cluster, is_pessimistic, seed):
        self.transfers = []
        self._is_pessimistic, self._chance = is_pessimistic, random.Random(seed)
        self._log = open(f'{cluster.launcher.directory}/tellers.log', 'ab')
        self._start_shell = functools.partial(
            subprocess.Popen, [cluster.binary, 'txn', '--endpoint', cluster.net.endpoints()], text=True, bufsize=1,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._log)
        self._shell = self._start_shell()

    def transfer(self):
        try:
            transfer = history.Transfer(self._ask('begin pessimistic' if self._is_pessimistic else 'begin'))
            self.transfers.append(transfer)
            amount = self._chance.randrange(1, 50)
            for key, change in zip(self._chance.sample(list(BALANCES), 2), (-amount, amount)):
                transfer.reads[key] = self._ask(f'get {key}')
                balance = self._ask(f'lock {key}') if self._is_pessimistic else transfer.reads[key]
                transfer.writes[key] = balance + change
            puts = ''.join(f'put {key} {balance}\n' for key, balance in transfer.writes.items())
            transfer.commit_ts = self._ask(puts + 'commit')
        except (EOFError, BrokenPipeError):
            self.close()
            self._shell = self._start_shell()

    def close(self):
        with contextlib.suppress(BrokenPipeError), self._shell:
            self._shell.kill()

    def _ask(self, commands):
        """Returns the number with which the answer ends."""
        self._shell.stdin.write(commands + '\n')
        if not (line := self._shell.stdout.readline()):
            raise EOFError
        return int(line.split()[-1])


class Bank:
    def __init__(self, cluster, seed, cleanup):
        self._cluster = cluster
        puts = ''.join(f'put {key} {balance}\n' for key, balance in BALANCES.items())
        opened_at = succeed(cluster, 'txn', stdin=f'begin\n{puts}commit\n').split()[-1]
        self.watch = Command(cluster, 'watch', 'watch', '--txn', 'account/', '--old', '--json', '--since', opened_at)
        cleanup.callback(self.watch.stop)
        self._tellers = [Teller(cluster, number % 2 == 1, seed + number) for number in range(4)]
        for teller in self._tellers:
            cleanup.callback(teller.close)
        self._loops = Loops(0.2, *(teller.transfer for teller in self._tellers))
        cleanup.callback(self._loops.stop)

    def split(self):
        """Spreads the accounts over regions. Small regions merge again, so this is repeated, and may fail."""
        run = functools.partial(harness.run, at=self._cluster.net.endpoints())
        for key in list(BALANCES)[50::50]:
            if shown := run('region', 'show', '--txn', '--key', key, '--json').stdout:
                run('region', 'split', str(json.loads(shown)['region']), '--txn', '--at', key, '--wait', '10s')

    def commits(self):
        return sum(transfer.commit_ts is not None for teller in self._tellers for transfer in teller.transfers)

    def finish(self):
        """Stops the tellers, and returns what is wrong."""
        problems = self._loops.stop()
        begun, *rows = succeed(self._cluster, 'txn', stdin='begin\nscan account/ account0\n').splitlines()
        final = {key: int(balance) for key, balance in map(str.split, rows)}
        harness.wait_until('the watch to catch up',
                           lambda: int(json.loads(self.watch.lines()[-1])['timestamp']) >= int(begun.split()[-1]))
        transfers = [transfer for teller in self._tellers for transfer in teller.transfers]
        print(f'bank: {self.commits()} of {len(transfers)} transfers were acknowledged')
        violations = history.check(BALANCES, map(json.loads, self.watch.lines()), transfers, final)
        return problems + list(itertools.islice(violations, 5))
