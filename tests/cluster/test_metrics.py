"""Each metric of calls, transactions and regions moves when its cause is staged."""
import re
import shutil
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor

import protos
from features import without
from harness import ClusterTest, endpoints, free_port, page, run, wait_until
from streams import Connection, framed
from wire import call, fields

CONTEXT = {'region_id': 2}
PESSIMISTIC_LOCK = 5
TABLE = b't\x80\0\0\0\0\0\0\7_r'
# A DAG that scans one column of a table.
TABLE_SCAN = {'executors': {'tbl_scan': {'columns': {'column_id': 1, 'tp': 253, 'collation': 63}}}, 'output_offsets': 0}


def total(port, name, **labels):
    """Returns the sum of the series of `name` that have these labels."""
    series = re.findall(rf'(?m)^{name}(\{{.*\}})? (\S+)$', page(port, '/metrics').decode())
    return sum(float(value) for own, value in series if all(f'{k}="{v}"' in own for k, v in labels.items()))


# The requests name region 2 and have keys without a keyspace.
@without('keyspaces', 'tiny-regions')
class OneNode(ClusterTest):
    def setUp(self):
        super().setUp()
        self.port = free_port()
        self.address = self.serving('data', '--status-listen', f'127.0.0.1:{self.port}').address
        self.assert_ok(run('put', 'k', 'v', at=self.address))
        self.now = self.timestamp()

    def total(self, name, **labels):
        return total(self.port, name, **labels)

    def call(self, method, **values):
        return fields(call(self.address, method, protos.encode(protos.request_types()[method], values)))

    def stream(self, method, **values):
        with Connection(self.address) as connection:
            request = protos.encode(protos.request_types()[method], values)
            return connection.reply(connection.begin(method, framed(request)))

    def timestamp(self):
        reply = wait_until('a timestamp', lambda: self.stream('/pdpb.PD/Tso', count=1).head)
        stamp = fields(fields(reply)[3][0])
        return stamp[1][0] << 18 | stamp.get(2, [0])[0]

    def kv(self, method, **values):
        """Makes a call of TiKV's protocol, and repeats it while it gets a region error."""
        error_field = 2 if method == 'Coprocessor' else 1

        def attempt():
            response = self.call(f'/tikvpb.Tikv/{method}', context=CONTEXT, **values)
            return error_field not in response and [response]
        return wait_until(method, attempt)[0]

    def prewrite(self, key, start):
        return self.kv('KvPrewrite', mutations={'key': key, 'value': b'v'}, primary_lock=key, start_version=start,
                       lock_ttl=600_000)

    def lock(self, key, start, wait_ms=1000):
        return self.kv('KvPessimisticLock', mutations={'op': PESSIMISTIC_LOCK, 'key': key}, primary_lock=key,
                       start_version=start, for_update_ts=start, lock_ttl=600_000, wait_timeout=wait_ms)

    def test_unary_calls_and_batched_commands_share_their_series(self):
        self.assertEqual(self.total('tikv_grpc_msg_duration_seconds_count', type='raw_get'), 0)
        self.call('/tikvpb.Tikv/RawGet', context=CONTEXT, key=b'k')
        absent = {'region_id': 999}
        commands = [{'RawGet': {'context': CONTEXT, 'key': b'k'}}, {'RawGet': {'context': absent, 'key': b'k'}},
                    {'RawScan': {'context': CONTEXT, 'limit': 5}}, {'RawScan': {'context': absent, 'limit': 5}},
                    {'RawScan': {'context': CONTEXT, 'cf': b'none'}}, {'GC': {}}]
        self.stream('/tikvpb.Tikv/BatchCommands', requests=commands, request_ids=list(range(len(commands))))
        for kind, errors in (('raw_get', [1, 0]), ('raw_scan', [1, 1])):
            self.assertEqual(self.total('tikv_grpc_msg_duration_seconds_count', type=kind), 3)
            self.assertGreater(self.total('tikv_grpc_msg_duration_seconds_sum', type=kind), 0)
            self.assertEqual([self.total('rutile_grpc_msg_errors_total', type=kind, error=error)
                              for error in ('region', 'other')], errors)
        self.assertEqual(self.total('rutile_region_errors_total', kind='region_not_found'), 2)
        self.assertEqual(self.total('tikv_grpc_msg_fail_total', type='kv_gc'), 1)
        call(self.address, '/tikvpb.Tikv/RawGet', b'\xff')
        self.assertEqual(self.total('tikv_grpc_msg_fail_total', type='raw_get'), 1)

    def test_calls_of_pd_and_etcd_are_counted_by_result(self):
        self.call('/etcdserverpb.KV/Put', key=b'a', value=b'b')
        self.assertEqual(self.total('grpc_server_handling_seconds_count', grpc_service='etcdserverpb.KV'), 1)
        self.call('/pdpb.PD/GetOperator', region_id=999)
        self.assertEqual(self.total('rutile_grpc_response_errors_total', grpc_method='GetOperator'), 1)
        self.call('/pdpb.PD/GetStore', header={'cluster_id': 1})
        self.assertEqual(self.total('grpc_server_handled_total', grpc_code='FailedPrecondition'), 1)
        self.assertGreater(self.total('pd_server_handle_tso_duration_seconds_count'), 0)
        self.assertGreater(self.total('grpc_server_msg_received_total', grpc_method='Tso'), 0)
        wait_until('the end of a stream', lambda: self.total('grpc_server_handled_total', grpc_method='Tso'))

    def test_locks_and_write_conflicts_are_counted(self):
        self.prewrite(b'a', self.now - 5)
        self.kv('KvGet', key=b'a', version=self.now - 4)
        self.assertEqual(self.total('rutile_key_errors_total', kind='locked'), 1)
        self.assertEqual(self.total('rutile_grpc_msg_errors_total', type='kv_get', error='key'), 1)
        self.kv('KvCommit', keys=b'a', start_version=self.now - 5, commit_version=self.now)
        self.prewrite(b'a', self.now - 3)
        self.assertEqual(self.total('tikv_storage_mvcc_conflict_counter', type='prewrite_write_conflict'), 1)

    def test_lock_waits_and_deadlocks_are_counted(self):
        first, second = self.now - 2, self.now - 1
        self.lock(b'a', first)
        self.lock(b'b', second)

        def deadlocks():  # A wait lasts at most a second, so a slow machine can miss it.
            with ThreadPoolExecutor() as pool:
                wait = pool.submit(self.lock, b'b', first)
                while not wait.done():
                    if self.total('tikv_lock_wait_queue_entries_gauge_vec', type='waiters'):
                        self.lock(b'a', second)
            return self.total('tikv_lock_manager_error_counter', type='deadlock')
        wait_until('a deadlock', deadlocks)
        self.assertGreater(self.total('tikv_lock_manager_waiter_lifetime_duration_sum'), 0)
        self.assertEqual(self.total('tikv_lock_wait_queue_entries_gauge_vec'), 0)

    def test_coprocessor_tasks_are_counted(self):
        row = TABLE + struct.pack('>Q', 1 << 63)
        query = {'tp': 103, 'data': protos.encode('tipb.DAGRequest', TABLE_SCAN), 'start_ts': self.now,
                 'ranges': {'start': TABLE, 'end': TABLE[:-1] + b's'}}
        self.kv('KvPrewrite', mutations={'key': row, 'value': b'\x08\x02\x02\x02v'}, primary_lock=row,
                start_version=self.now - 2, lock_ttl=600_000)
        self.kv('Coprocessor', **query)
        self.assertEqual(self.total('tikv_coprocessor_request_error', reason='meet_lock'), 1)
        self.kv('KvCommit', keys=row, start_version=self.now - 2, commit_version=self.now - 1)
        self.kv('Coprocessor', **query)
        self.assertEqual(self.total('tikv_coprocessor_scan_keys_sum', kind='processed_keys'), 1)
        for name in ('request_duration_seconds_sum', 'request_wait_seconds_sum', 'request_handle_seconds_sum',
                     'response_bytes'):
            self.assertGreater(self.total(f'tikv_coprocessor_{name}'), 0, name)

    def test_a_slow_batched_query_is_logged_with_its_name(self):
        node = self.serving('slow', '--slow-request-ms', '1')
        self.address = node.address
        ranges = [{'start': TABLE + struct.pack('>Q', i), 'end': TABLE + struct.pack('>Q', i + 1)} for i in range(9000)]
        query = {'context': CONTEXT, 'tp': 103, 'data': protos.encode('tipb.DAGRequest', TABLE_SCAN),
                 'start_ts': self.timestamp(), 'ranges': ranges}

        def is_logged():
            self.stream('/tikvpb.Tikv/BatchCommands', requests={'Coprocessor': query}, request_ids=1)
            return '[call=Coprocessor]' in node.output()
        wait_until('the slow query', is_logged)

    def test_prometheus_can_parse_the_page(self):
        if not shutil.which('promtool'):
            self.skipTest('no promtool: scripts/install-deps --monitoring')
        checked = subprocess.run(['promtool', 'check', 'metrics'], input=page(self.port, '/metrics'),
                                 capture_output=True)
        # It exits with 3 if it only dislikes names, and TiKV's are older than its rules.
        self.assertIn(checked.returncode, (0, 3), checked.stderr)


class ThreeNodes(ClusterTest):
    def test_losing_nodes_causes_elections_then_under_replication_then_unavailability(self):
        nodes, ports = self.monitored_cluster()
        self.assert_ok(run('put', 'k', 'v', '--timeout-ms', '60000', at=endpoints(nodes)))
        wait_until('a healthy cluster', lambda: all(total(port, 'rutile_healthy') for port in ports))
        self.assertEqual(total(ports[0], 'rutile_regions_under_replicated'), 0)
        self.assertEqual(total(ports[0], 'rutile_regions_unavailable'), 0)

        leader = wait_until('a leader', lambda: [
            port for port in ports if total(port, 'tikv_raftstore_region_count', type='leader')])[0]
        others = [port for port in ports if port != leader]

        def elections():
            return sum(total(port, 'rutile_events_total', kind='election') for port in others)
        before = elections()
        nodes[ports.index(leader)].kill()
        wait_until('an election', lambda: elections() > before)
        wait_until('under-replication', lambda: total(others[0], 'rutile_regions_under_replicated'))
        nodes[ports.index(others[1])].kill()
        wait_until('unavailability', lambda: total(others[0], 'rutile_regions_unavailable')
                   and not total(others[0], 'rutile_regions_under_replicated'))
