"""TiKV-CDC, unmodified, replicates raw keys between two clusters. TIKV_CDC names its binary, or it is on PATH."""
import json
import os
import re
import shutil
import signal
import subprocess
import unittest
from unittest import mock

import wire
from features import without
from harness import PATIENCE_SECONDS, ClusterTest, await_ingestion, endpoints, free_port, run, wait_until

TIKV_CDC = os.environ.get('TIKV_CDC') or shutil.which('tikv-cdc')
KEYSPACE = ('--keyspace', 'DEFAULT')
LOG_LINE = re.compile(r'^\[\d{4}/.*\n', re.MULTILINE)


@unittest.skipUnless(TIKV_CDC, 'no TiKV-CDC: set TIKV_CDC or put tikv-cdc on PATH')
@without('access', 'keyspaces')  # TiKV-CDC cannot send a token, and it always needs API V2.
class Replication(ClusterTest):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.dict(os.environ, RUTILE_API_VERSION='v2'))
        self.nodes = self.serving_cluster('--api-version', 'v2', '--raw-history', 'on')
        self.source = endpoints(self.nodes)
        self.destination = self.serving('destination', '--api-version', 'v2').address
        await_ingestion(self.nodes)
        self.tls = {name: os.environ[f'RUTILE_TLS_{name.upper()}'] for name in ('ca', 'cert', 'key')
                    if 'RUTILE_TLS_CA' in os.environ}
        self.pd_flags = ['--pd', ','.join(f'{"https" if self.tls else "http"}://{node.address}' for node in self.nodes),
                         *(f'--{name}={path}' for name, path in self.tls.items())]
        self.expected = {}

    def start_server(self):
        address = f'127.0.0.1:{free_port()}'
        with open(self.path('cdc.log'), 'ab') as log:
            server = subprocess.Popen([TIKV_CDC, 'server', *self.pd_flags, '--addr', address, '--data-dir',
                                       self.path('cdc')], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)

        def is_owner():
            self.assertIsNone(server.poll(), self.log())
            captures = json.loads(self.assert_ok(self.cli('capture', 'list')).stdout)
            return any(capture['is-owner'] and capture['address'] == address for capture in captures)
        wait_until('TiKV-CDC to elect itself', is_owner)
        return server

    def log(self):
        with open(self.path('cdc.log'), encoding='utf-8', errors='replace') as log:
            return log.read()

    def cli(self, *words):
        """Runs a command, and moves its log lines from stdout to stderr. With the log level `fatal`, which would
        suppress them, TiKV-CDC exits at gRPC's first informational message."""
        result = subprocess.run([TIKV_CDC, 'cli', *words, *self.pd_flags], capture_output=True, text=True,
                                stdin=subprocess.DEVNULL, timeout=PATIENCE_SECONDS)
        result.stderr += ''.join(LOG_LINE.findall(result.stdout))
        result.stdout = LOG_LINE.sub('', result.stdout)
        return result

    def create_changefeed(self, *flags):
        query = '&'.join(f'{name}-path={path}' for name, path in self.tls.items())
        self.assert_ok(self.cli('changefeed', 'create', '--changefeed-id=test', '--no-confirm',
                                f'--sink-uri=tikv://{self.destination}/?{query}', *flags))

    def changefeed(self):
        return json.loads(self.assert_ok(self.cli('changefeed', 'query', '--simple', '--changefeed-id=test')).stdout)

    def now(self):
        return int(self.assert_ok(self.cli('tso', 'query')).stdout)

    def change(self, *words, stdin=''):
        return self.assert_ok(run(*words, *KEYSPACE, at=self.source, stdin=stdin))

    def write_round(self, number):
        """Inserts, overwrites and deletes keys all over the range, singly and in bulk."""
        pairs = {f'k{i:03}': f'{number}.' * (1 + i % 3 * 200) for i in range(number % 2, 400, 2)}
        self.change('batch-put', stdin=''.join(f'{key}\t{value}\n' for key, value in pairs.items()))
        self.expected.update(pairs)
        deleted, overwritten, *_ = pairs
        self.change('delete', deleted)
        del self.expected[deleted]
        self.change('put', overwritten, 'again')
        self.expected[overwritten] = 'again'
        start, end = f'k{number + 10}0', f'k{number + 11}5'
        self.change('delete-range', start, end)
        self.expected = {key: value for key, value in self.expected.items() if not start <= key < end}

    def scan(self, at):
        return dict(line.split('\t') for line in self.assert_ok(run('scan', *KEYSPACE, at=at)).stdout.splitlines())

    def assert_replicated(self):
        """Checks that the destination is complete as soon as the changefeed's checkpoint says so."""
        now = self.now()

        def has_passed():
            state = self.changefeed()
            self.assertIsNone(state['error'], self.log()[-5000:])
            return state['tso'] >= now
        wait_until('the checkpoint', has_passed)
        self.assertEqual(self.scan(self.destination), self.expected)
        # TiKV-CDC only logs a row that comes after its resolved timestamp.
        self.assertEqual(re.findall('.*CommitTs must be greater.*', self.log()), [])

    def test_follows_splits_and_restarts_of_nodes_and_resumes_after_its_own(self):
        server = self.start_server()
        self.change('put', 'earlier', 'not replicated')
        start_ts = self.now()
        self.write_round(0)
        self.create_changefeed(f'--start-ts={start_ts}')
        self.assert_replicated()

        self.write_round(1)
        self.change('put', 'expiring', 'v', '--ttl', '3600')
        self.expected['expiring'] = 'v'
        wire.split_at(self.nodes[0].address, ['k100', 'k125', 'k300'])
        self.write_round(2)
        self.assert_replicated()
        line = self.assert_ok(run('scan', 'expiring', '--limit=1', '--ttl', *KEYSPACE, at=self.destination)).stdout
        self.assertIn(int(line.split()[-1]), range(3000, 3602))

        for number, node in enumerate(self.nodes, 3):
            node.stop(signal.SIGKILL if number == 3 else signal.SIGTERM)
            self.write_round(number)
            node.start().await_listening()
        self.assert_replicated()

        server.terminate()
        server.wait(PATIENCE_SECONDS)
        self.write_round(6)
        self.start_server()
        self.assert_replicated()
        self.assertEqual(self.scan(self.source), {**self.expected, 'earlier': 'not replicated'})

        self.assertEqual([node.status()['unsupported_calls'] for node in self.nodes], [[], [], []])
