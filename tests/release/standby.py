"""A standby of one node, which follows the cluster from before its upgrade, and finally takes over."""
import json
import time

import contents
import harness
from workload import Loops, await_commit, outside_node, succeed

PREFIX = 'switch/'  # The keys that are written during the switch have this prefix.


class LastWrites:
    """Writes raw and transactional keys to the primary, which rejects them once it is fenced."""

    def __init__(self, cluster):
        self._at, self._next = cluster.net.endpoints(), 0
        self.acknowledged = {'raw': set(), 'transactional': set()}  # These are rows, as in contents.py.

    def commits(self):
        return min(map(len, self.acknowledged.values()))

    def write(self):
        key, self._next = f'{PREFIX}{self._next}', self._next + 1
        results = {'raw': harness.run('put', key, key, at=self._at),
                   'transactional': harness.run('txn', stdin=f'put {key} {key}\n', at=self._at)}
        for kind, result in results.items():
            if result.returncode == 0:
                self.acknowledged[kind].add(f'{key.encode().hex()}\t{key.encode().hex()}')


class Standby:
    def __init__(self, cluster, flags, cleanup):
        self._cluster = cluster
        self.node = outside_node(cluster, 'standby', *flags).start()
        cleanup.callback(self.node.kill)
        self.node.await_serving()
        self._ask('standby', 'start', '--primary', cluster.net.endpoints())
        self.await_time(time.time())

    def await_time(self, seconds):
        """Waits until the standby has the changes up to that Unix time."""
        harness.wait_until('the standby to catch up', lambda: self._job()['checkpoint_ms'] > 1000 * seconds)

    def check_switch(self, expected):
        """Switches while one client writes, and returns what is wrong. All other writers must have stopped."""
        self.await_time(time.time())
        problems = [f'the standby has an error: {error}' for error in self._job()['errors']]
        writes = LastWrites(self._cluster)
        loop = Loops(0, writes.write)
        try:
            await_commit(writes)
            print(self._ask('standby', 'switch').strip())
        finally:
            problems += loop.stop()
        found = contents.read(self._cluster, self.node.address)
        for kind, rows in found.items():
            if lost := writes.acknowledged[kind] - set(rows):
                problems.append(f'the switch has lost {len(lost)} {kind} writes, such as {min(lost)}')
            found[kind] = [row for row in rows if not row.startswith(PREFIX.encode().hex())]
        problems += contents.compare('standby', found, expected)
        self._ask('put', 'after-the-switch', '1')
        harness.wait_until('the old primary to follow the new one',
                           lambda: harness.run('get', 'after-the-switch', at=self._cluster.net.endpoints()).stdout)
        return problems

    def _ask(self, *words):
        assert self.node.running(), f'the standby has exited with {self.node.process.returncode}: {self.node.log}'
        return succeed(self._cluster, *words, at=self.node.address)

    def _job(self):
        return json.loads(self._ask('job', 'list', '--json'))['jobs'][0]
