"""A default node stores what a default TiKV does, and max-entry-bytes alone admits TiDB's largest row."""
import pathlib
import random
import struct
import subprocess
import sys

import protos
import releases
from change_feed import Client, Feed, full_key
from features import without
from harness import NEWEST_VERSION, PATIENCE_SECONDS, await_leader, command, endpoints, run, wait_until
from streams import Connection, framed
from test_br_calls import IMPORT, RestoreTest
from test_copy_command import CopyTest
from test_query_memory import FIRST_OUTPUT, SCAN, SELECT, TABLE
from test_statistics import request as http_request
from wire import message

MIB = 1 << 20
RAISED = ('--max-entry-bytes', '128MiB')
# The defaults of these follow the machine. Feeds get less than one row.
MEMORY = ('--block-cache-bytes', '64MiB', '--feed-memory-bytes', '4MiB')
PATIENT = ('--timeout', f'{PATIENCE_SECONDS}s')


class RowsTest(RestoreTest):
    ROW_BYTES = 20 * MIB

    def setUp(self):
        super().setUp()
        # LZ4 cannot compress it, and commands print it as it is.
        self.row = random.Random(0).randbytes(self.ROW_BYTES // 2).hex().encode()

    def start_three(self, *flags):
        self.start(*MEMORY, *flags, names=('n1', 'n2', 'n3'))
        self.await_version()
        self.client = Client(*(node.address for node in self.nodes))

    def await_version(self):
        for node in self.nodes:
            wait_until('the version', lambda: (node.status() or {}).get('cluster_version') == NEWEST_VERSION)

    def cli(self, *words, stdin=b'', at=None):
        result = subprocess.run(command(*words, '--endpoints', at or self.at, *PATIENT), input=stdin,
                                capture_output=True, timeout=4 * PATIENCE_SECONDS)
        self.assertEqual(result.returncode, 0, result.stderr[:2000])
        return result.stdout

    def put(self, key, value):
        return run('put', key, '--value-file', '-', *PATIENT, at=self.at, stdin=value.decode())

    def assert_rows(self, output, count=1):
        """The output holds the row that often, and little else."""
        self.assertEqual(len(output) // len(self.row), count, output[:200])
        at = 0
        for _ in range(count):
            at = output.index(self.row[:64], at) + len(self.row)
            self.assertTrue(output.startswith(self.row, at - len(self.row)))

    def replicas(self):
        return [one for node in self.nodes for one in wait_until('a status', node.status)['replicas']]

    def await_replicated(self):
        def is_replicated():
            applied = {(one['region'], one['applied']) for one in self.replicas() if one['kind'] == 'keys'}
            return len(applied) == len(dict(applied))
        wait_until('all replicas to apply', is_replicated)

    def pause_balancer(self):
        wait_until('a pause', lambda: http_request(self.nodes[0].await_serving(), 'POST', '/pd/api/v1/schedulers/all',
                                                   '{"delay": 3600}')[0] == 200)

    def hold_leaders(self):
        """Stops the balancer from moving leaders, and remembers the terms."""
        self.pause_balancer()
        self.assert_ok(self.put('a', b'small'))
        self.await_replicated()

        def agreed_terms():
            replicas = self.replicas()
            terms = {one['region']: one['term'] for one in replicas if one['role'] == 'leader'}
            return all(one['term'] == terms.get(one['region']) for one in replicas) and terms
        self.terms = wait_until('all replicas to follow their leaders', agreed_terms)

    def assert_undisturbed(self):
        """There was no election, and memory stayed within what the manual states."""
        self.await_replicated()
        self.assertEqual([one for one in self.replicas() if one['term'] > self.terms.get(one['region'], 2**64)], [])
        peaks = [int(pathlib.Path(f'/proc/{node.process.pid}/status').read_text().split('VmHWM:')[1].split()[0]) >> 10
                 for node in self.nodes]
        print(f'peak RSS in MiB: {peaks}', file=sys.stderr)
        self.assertLess(max(peaks), 1024 + 16 * self.ROW_BYTES // MIB)

    def rebuild_follower(self):
        """Has a follower of the key `raw` take a snapshot, and returns it."""
        rows = map(bytes.split, self.cli('status', '--key', 'raw').splitlines())
        region = next(int(row[0]) for row in rows if row[1:2] == [b'keys'])
        before = [one for one in self.replicas() if one['region'] == region]
        at = next(i for i, one in enumerate(before) if one['role'] == 'follower')
        self.cli('region', 'rebuild-peer', str(region), str(before[at]['peer']))
        return [one for one in self.replicas() if one['region'] == region][at]

    def batch(self, name, routed_by, **values):
        """Sends one command through BatchCommands, and returns its response."""
        def answer():
            region, _, address = self.client.route(routed_by)
            context = {'region_id': region.id, 'region_epoch': vars(region.region_epoch), 'api_version': 2 * self.is_v2}
            request = protos.encode('tikvpb.BatchCommandsRequest',
                                    {'requests': [{name: {'context': context, **values}}], 'request_ids': [1]})
            with Connection(address, kept_bytes=1 << 30) as connection:
                reply = connection.reply(connection.accept_responses().begin('/tikvpb.Tikv/BatchCommands',
                                                                             framed(request)))
            response = getattr(protos.decode('tikvpb.BatchCommandsResponse', reply.head).responses[0], name)
            return not response.region_error and response
        return wait_until(name, answer)

    def write(self, key, value):
        start_ts = self.client.timestamp()
        self.assertFalse(self.batch('Prewrite', key, mutations=[{'key': full_key(key), 'value': value}],
                                    primary_lock=full_key(key), start_version=start_ts, lock_ttl=600_000).errors)
        return self.client.commit([key], start_ts)


class Defaults(RowsTest):
    ROW_BYTES = 7 * MIB

    def test_only_the_entry_limit_applies_to_a_value(self):
        self.at = self.serving().address
        self.assert_ok(self.put('raw', self.row))
        self.assert_rows(self.cli('get', 'raw'))
        self.assert_rows(self.cli('txn', stdin=b'put txn ' + self.row + b'\nget txn\n'))
        self.assert_error(self.put('raw', b'x' * 8 * MIB), 2, 'max-entry-bytes')


class Large(RowsTest):
    def test_a_row_outlives_a_kill_and_the_setting_and_moves_in_a_snapshot(self):
        self.start_three(*RAISED)
        self.hold_leaders()
        self.assert_ok(self.put('raw', self.row))
        self.assert_rows(self.cli('scan', 'r', 's'))
        self.assert_undisturbed()
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.flags = tuple(flag for flag in node.flags if flag not in RAISED)
            node.start()
        self.assert_rows(self.cli('get', 'raw'))
        self.hold_leaders()
        self.assert_error(self.put('raw', self.row), 2, 'max-entry-bytes')
        rebuilt = self.rebuild_follower()
        self.assert_undisturbed()
        self.cli('region', 'transfer-leader', str(rebuilt['region']), str(rebuilt['peer']))
        self.assert_rows(self.cli('get', 'raw'))


class Largest(Large, CopyTest):
    ROW_BYTES = 120 * MIB

    def test_transactions_and_feeds_carry_a_row_and_its_old_value(self):
        self.start_three(*RAISED)
        self.hold_leaders()
        since = self.client.timestamp()
        self.cli('txn', stdin=b'put txn ' + self.row + b'\n')
        until = self.write(b'txn', self.row)
        self.assert_rows(self.batch('Get', b'txn', key=full_key(b'txn'), version=until).value)
        self.assert_rows(self.cli('txn', stdin=b'scan t u\n'))
        self.assert_rows(self.cli('watch', '--txn', 'txn', '--old', f'--since={since}', f'--until={until}'), 3)
        self.assert_undisturbed()

    # The coprocessor does not serve keyspaces, and a split would end the registration.
    @without('keyspaces', 'tiny-regions')
    def test_a_table_row_reaches_a_live_feed_and_the_coprocessor(self):
        self.start_three(*RAISED)
        self.hold_leaders()
        key = TABLE + b'\x80' + bytes(7)
        region, _, address = self.client.route(key)
        with Feed(self.client, address) as feed:
            registration = feed.register(region, self.client.timestamp())
            feed.await_initialized(registration)
            ts = self.write(key, b'\x80\1' + struct.pack('<HHII', 1, 0, 1, len(self.row)) + self.row)
            feed.await_resolved(ts, registration)
            self.assert_rows(registration.changes()[0][1])
        response = self.batch('Coprocessor', key, tp=SELECT, data=message(SCAN, FIRST_OUTPUT), start_ts=ts,
                              ranges=[{'start': TABLE, 'end': TABLE + b'\xff'}])
        self.assert_rows(response.other_error or response.data)
        self.assert_undisturbed()

    def test_rows_are_backed_up_restored_and_copied(self):
        self.start_three(*RAISED)
        self.hold_leaders()
        self.write(b'old/txn', self.row)
        self.assert_ok(self.put('raw', self.row))
        self.cli('backup', 'create', self.path('ours'))
        files = self.back_up_table()
        copied = self.serving('copied', *MEMORY, *RAISED)
        wait_until('the version', lambda: (copied.status() or {}).get('cluster_version') == NEWEST_VERSION)
        self.source, self.destination = self.at, copied.address
        self.assert_ok(run(*self.arguments(keys='txn')))
        self.assert_rows(self.cli('txn', stdin=b'get old/txn\n', at=copied.address))
        copied.kill()
        self.assert_undisturbed()

        self.move_to(*MEMORY, *RAISED)
        self.cli('backup', 'restore', self.path('ours'))
        self.restore(files, rule=self.rule(b'old/', b'new/'), api_version=2 * self.is_v2)
        self.assert_rows(self.cli('get', 'raw'))
        self.cli('txn', stdin=b'put one-more ' + self.row + b'\n')  # Three rows exceed one response.
        self.assert_rows(self.cli('txn', stdin=b'scan n p\n'), 3)

    @without('keyspaces')  # The import names no keyspace.
    def test_a_row_is_imported(self):
        self.start_three(*RAISED)
        self.hold_leaders()
        region, = self.regions()
        meta = {'uuid': b'uuid', **region.names}
        batch = {'commit_ts': self.client.timestamp(), 'pairs': [{'key': b'txn', 'value': self.row}]}
        for node in self.nodes:
            self.assertEqual(self.send(node, IMPORT + 'Write', {'meta': meta}, {'batch': batch}).status, 0)
        self.assertEqual(self.ingest(region, [meta]), b'')
        self.assert_rows(self.cli('txn', stdin=b'get txn\n'))
        self.assert_undisturbed()


@without('tiny-regions')  # One node must lead all keys.
class Mixed(RowsTest):
    def lead_on_first(self):
        def leads():
            for one in (self.nodes[0].status() or {}).get('replicas', ()):
                if one['kind'] == 'keys' and one['role'] != 'leader':
                    run('region', 'transfer-leader', str(one['region']), str(one['peer']), at=self.at)
                    return False
            return await_leader(self.nodes) is self.nodes[0]
        self.pause_balancer()
        wait_until('the first node to lead', leads)

    def test_large_rows_wait_for_the_upgrade_and_then_need_only_the_setting_of_the_leader(self):
        # A busy machine must not move the leader off the only node that has the setting.
        self.nodes = self.cluster(*MEMORY, '--late-log-ms', '0')
        self.at = endpoints(self.nodes)
        first = self.nodes[0]
        for node in self.nodes:
            node.program = releases.binary(releases.LAST_UNGUARDED)
            node.start()
        self.assert_ok(self.put('a', b'small'))

        def upgrade(node, *flags):
            node.await_serving().stop()
            node.program, node.flags = None, (*node.flags, *flags)
            node.start().await_serving()
        upgrade(first, '--max-entry-bytes', '32MiB', '--max-value-bytes', '24MiB')
        self.lead_on_first()
        self.assert_error(self.put('raw', self.row), 2, f'the limit is {16 * MIB}')
        self.assert_ok(self.put('raw', self.row[:15 * MIB]))
        self.await_replicated()
        for node in self.nodes[1:]:
            upgrade(node)
        self.await_version()
        self.lead_on_first()
        self.hold_leaders()
        self.assert_ok(self.put('raw', self.row))
        self.assert_undisturbed()
        first.kill()
        self.assert_rows(self.cli('get', 'raw'))
