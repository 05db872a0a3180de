#!/usr/bin/env python3
"""The steps that end every run with features on: a snapshot of several MiB, a restart, and a scrub pass.

    tests/cluster/drill.py BINARY snapshot    then kill and restart the nodes, and then
    tests/cluster/drill.py BINARY verify

The cluster is the one in RUTILE_ENDPOINTS, with the credentials and RUTILE_TEST_FEATURES of the environment.
"""
import json
import os
import random
import subprocess
import sys

import features
from harness import PATIENCE_SECONDS, wait_until

KEY = '~drill'
# A single incompressible value keeps its region this large, however small the other regions are.
VALUE = random.Random(0).randbytes(4 << 20).hex()


class Drill:
    def __init__(self, binary, endpoints):
        self._binary, self._endpoints = binary, endpoints
        self._keyspace = features.keyspace_flags(features.selected())

    def snapshot(self):
        """Writes a large value and rebuilds a follower of its region, which then needs a snapshot."""
        self._must('batch-put', '-', '--format', 'hex', *self._keyspace, stdin=f'{KEY.encode().hex()}\t{VALUE}\n')
        wait_until('a follower to be rebuilt from a snapshot', self._rebuild_follower)

    def verify(self):
        """Checks the restarted nodes: each scrubs all its SSTs and finds no damage, and the value is intact."""
        def scrubbed():
            statuses = self._statuses()
            return statuses and all(status['engine']['scrub_passes'] for status in statuses)
        wait_until('a scrub pass on every node', scrubbed)
        damage = [line for status in self._statuses() for line in status['disk'].get('damage', [])]
        assert not damage, damage
        wait_until('a healthy cluster', lambda: self._run('status').returncode == 0)
        value = self._must('get', KEY.encode().hex(), '--format', 'hex', *self._keyspace).strip()
        assert value.lower() == VALUE, f'the value of {KEY} has changed'

    def _rebuild_follower(self):
        """Returns whether it succeeded. A split or an election can get in the way."""
        region = self._region_of_key()
        followers = [replica['peer'] for status in self._statuses() for replica in status['replicas']
                     if replica['region'] == region and replica['role'] == 'follower']
        return (followers and self._run('region', 'rebuild-peer', str(region), str(followers[0])).returncode == 0
                and self._region_of_key() == region)

    def _region_of_key(self):
        rows = map(str.split, self._run('status', '--key', KEY, *self._keyspace).stdout.splitlines())
        return next((int(row[0]) for row in rows if row[1:2] == ['keys']), None)

    def _statuses(self):
        """Returns each node's status, or an empty list while a node does not answer."""
        output = self._run('status', '--json').stdout
        statuses = [node['status'] for node in json.loads(output)['nodes']] if output.startswith('{') else []
        return statuses if all(statuses) else []

    def _run(self, *words, stdin=''):
        return subprocess.run([self._binary, *words, '--endpoints', self._endpoints, '--timeout-ms', '30000'],
                              input=stdin, capture_output=True, text=True, timeout=PATIENCE_SECONDS)

    def _must(self, *words, stdin=''):
        result = self._run(*words, stdin=stdin)
        assert result.returncode == 0, f'rutile {words[0]}: {result.stderr}'
        return result.stdout


if __name__ == '__main__':
    if len(sys.argv) != 3 or sys.argv[2] not in ('snapshot', 'verify'):
        sys.exit(__doc__)
    getattr(Drill(sys.argv[1], os.environ['RUTILE_ENDPOINTS']), sys.argv[2])()
