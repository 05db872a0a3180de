"""No request kills a node or exhausts its memory: a node with a memory cap gets the worst request of each method.

To add a method, add a line to METHODS. If a small request can make it do much work, add a case to Amplification too.

    RUTILE=PROGRAM tests/cluster/test_request_limits.py      writes FATAL_LOG with a program that dies of the entry
"""
import functools
import pathlib
import re
import resource
import tarfile

import protos
from features import without
from harness import ClusterTest, free_port, page, run, wait_until
from streams import Connection, framed
from wire import fields, message

MIB = 1 << 20
MEMORY_CAP = 3072 * MIB  # This limits address space, of which the allocator keeps more than it uses.
MAX_RESIDENT = 1536 * MIB
MAX_MESSAGE = 16 * MIB
MAX_ELEMENTS = 499_000
LARGE_VALUE = bytes(6 * MIB)
OK, INVALID_ARGUMENT, RESOURCE_EXHAUSTED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE = 0, 3, 8, 12, 13, 14

FATAL_LOG = pathlib.Path(__file__).parent / 'fixtures/fatal-etcd-transaction.tar.xz'
FATAL_LOG_PORT = 14172  # A cluster is known by its address.

TIKV, PD, ETCD, META = '/tikvpb.Tikv/', '/pdpb.PD/', '/etcdserverpb.KV/', '/meta_storagepb.MetaStorage/'
BATCH = TIKV + 'BatchCommands'
WATCHES = ('/etcdserverpb.Watch/Watch', META + 'Watch', PD + 'WatchGlobalConfig')  # These never end by themselves.
FLUSHES = '/logbackup.LogBackup/SubscribeFlushEvent'  # It is silent without a task, but a second request ends it.

KEY, KEYS, RANGE = {'key': b'k'}, {'keys': b'k'}, {'start_key': b'x', 'end_key': b'y'}
LOCK = {'mutations': {'key': b'k'}, 'primary_lock': b'k', 'start_version': 10, 'lock_ttl': 1}

# For each served method, the fields of a small request that gets past its first checks. The region's context is added
# where a request has one. The test then makes each string as long, and each list as full, as a message allows.
METHODS = {
    TIKV + 'KvGet': {**KEY, 'version': 9},
    TIKV + 'KvScan': {'version': 9, 'limit': 2**32 - 1},
    TIKV + 'KvBatchGet': {**KEYS, 'version': 9},
    TIKV + 'KvBufferBatchGet': {**KEYS, 'version': 9},
    TIKV + 'KvPrewrite': {**LOCK, 'use_async_commit': 1},
    TIKV + 'KvFlush': {'mutations': KEY, 'primary_key': b'k', 'start_ts': 10, 'generation': 1},
    TIKV + 'KvPessimisticLock': {**LOCK, 'mutations': {'op': 5, **KEY}, 'for_update_ts': 10, 'wait_timeout': 1},
    TIKV + 'KVPessimisticRollback': {**KEYS, 'start_version': 10, 'for_update_ts': 10},
    TIKV + 'KvCommit': {**KEYS, 'start_version': 10, 'commit_version': 11},
    TIKV + 'KvCleanup': {**KEY, 'start_version': 10},
    TIKV + 'KvBatchRollback': {**KEYS, 'start_version': 10},
    TIKV + 'KvScanLock': {'max_version': 20},
    TIKV + 'KvResolveLock': {'start_version': 10},
    TIKV + 'KvCheckTxnStatus': {'primary_key': b'k', 'lock_ts': 10},
    TIKV + 'KvCheckSecondaryLocks': {**KEYS, 'start_version': 10},
    TIKV + 'KvTxnHeartBeat': {'primary_lock': b'k', 'start_version': 10},
    TIKV + 'KvPrepareFlashbackToVersion': {**RANGE, 'version': 5, 'start_ts': 6},
    TIKV + 'KvFlashbackToVersion': {**RANGE, 'version': 5, 'start_ts': 6, 'commit_ts': 7},
    TIKV + 'KvDeleteRange': RANGE,
    TIKV + 'UnsafeDestroyRange': RANGE,
    TIKV + 'BroadcastTxnStatus': {},
    TIKV + 'GetLockWaitInfo': {},
    TIKV + 'MvccGetByKey': KEY,
    TIKV + 'MvccGetByStartTs': {'start_ts': 10},
    TIKV + 'RawGet': KEY,
    TIKV + 'RawBatchGet': KEYS,
    TIKV + 'RawPut': KEY,
    TIKV + 'RawBatchPut': {'pairs': KEY},
    TIKV + 'RawDelete': KEY,
    TIKV + 'RawBatchDelete': KEYS,
    TIKV + 'RawScan': {'limit': 2**32 - 1},
    TIKV + 'RawBatchScan': {'each_limit': 1},
    TIKV + 'RawDeleteRange': RANGE,
    TIKV + 'RawGetKeyTTL': KEY,
    TIKV + 'RawCompareAndSwap': KEY,
    TIKV + 'RawChecksum': {},
    TIKV + 'RawCoprocessor': {},
    TIKV + 'Coprocessor': {'tp': 105, 'start_ts': 9},
    TIKV + 'CoprocessorStream': {'tp': 103, 'start_ts': 9},
    TIKV + 'SplitRegion': {},
    TIKV + 'GetStoreSafeTS': {},
    TIKV + 'GetHealthFeedback': {},
    BATCH: {},
    '/import_sstpb.ImportSST/SwitchMode': {},
    '/import_sstpb.ImportSST/AddForcePartitionRange': {'range': {'start': b'a', 'end': b'b'}},
    '/import_sstpb.ImportSST/RemoveForcePartitionRange': {},
    '/import_sstpb.ImportSST/Write': {},
    '/import_sstpb.ImportSST/RawWrite': {'meta': {'uuid': b'u'}},
    '/import_sstpb.ImportSST/Download': {'sst': {'uuid': b'u', 'cf_name': b'write'}, 'name': b'1_write.sst',
                                         'storage_backend': {'local': {'path': b'/backups'}}},
    '/import_sstpb.ImportSST/SetDownloadSpeedLimit': {'speed_limit': 2**63, 'ttl_seconds': 2**63},
    '/import_sstpb.ImportSST/Apply': {'meta': {'name': b'1.log', 'length': 2**63},
                                      'storage_backend': {'local': {'path': b'/backups'}}},
    '/import_sstpb.ImportSST/ClearFiles': {},
    '/logbackup.LogBackup/GetLastFlushTSOfRegion': {},
    FLUSHES: {},
    '/logbackup.LogBackup/FlushNow': {},
    '/import_sstpb.ImportSST/DuplicateDetect': {},
    '/import_sstpb.ImportSST/Ingest': {},
    '/import_sstpb.ImportSST/MultiIngest': {},
    **{PD + name: {} for name in '''
        GetClusterInfo GetMembers Bootstrap IsBootstrapped GetStore GetAllStores GetClusterConfig GetRegion
        GetPrevRegion GetRegionByID QueryRegion ScanRegions BatchScanRegions SplitRegions SplitAndScatterRegions
        GetOperator GetGCSafePoint UpdateGCSafePoint AdvanceGCSafePoint AdvanceTxnSafePoint
        DeleteGCBarrier GetGCState GetAllKeyspacesGCStates SetExternalTimestamp GetExternalTimestamp
        GetMinTS'''.split()},
    PD + 'StoreGlobalConfig': {},
    PD + 'LoadGlobalConfig': {},
    PD + 'WatchGlobalConfig': {'config_path': b'watched', 'revision': 1},
    PD + 'ScatterRegion': {'regions_id': 2},
    PD + 'Tso': {'count': 2**32 - 1},
    PD + 'AllocID': {'count': 2**32 - 1},
    PD + 'UpdateServiceGCSafePoint': {'TTL': 100},
    PD + 'SetGCBarrier': {'ttl_seconds': 100},
    ETCD + 'Range': KEY,
    ETCD + 'Put': KEY,
    ETCD + 'DeleteRange': KEY,
    ETCD + 'Txn': {},
    ETCD + 'Compact': {'revision': 2**63 - 1},
    '/etcdserverpb.Watch/Watch': {'create_request': KEY},
    **{'/etcdserverpb.Lease/Lease' + name: {} for name in 'Grant Revoke KeepAlive TimeToLive Leases'.split()},
    '/etcdserverpb.Cluster/MemberList': {},
    META + 'Get': KEY,
    META + 'Put': KEY,
    META + 'Delete': KEY,
    META + 'Watch': {'key': b'\0', 'range_end': b'\0', 'start_revision': 1},
    **{'/keyspacepb.Keyspace/' + name: {}
       for name in 'LoadKeyspace LoadKeyspaceByID UpdateKeyspaceState GetAllKeyspaces'.split()},
    **{'/resource_manager.ResourceManager/' + name: {} for name in '''
        ListResourceGroups GetResourceGroup AddResourceGroup ModifyResourceGroup DeleteResourceGroup
        AcquireTokenBuckets'''.split()},
    '/grpc.health.v1.Health/Check': {},
    '/backup.Backup/backup': {'end_version': 9, 'storage_backend': {'noop': {}}},
    **{'/cdcpb.ChangeData/' + name: {'region_id': 2, 'region_epoch': {'version': 1}, 'checkpoint_ts': 9}
       for name in ('EventFeed', 'EventFeedV2')},
    '/diagnosticspb.Diagnostics/search_log': {},
    '/diagnosticspb.Diagnostics/server_info': {},
    '/rutile.Statistics/GetRegions': {'keys_of': 2},
    '/rutile.Statistics/GetHotRegions': {},
    '/rutile.Consistency/CheckRegion': {'region_id': 2, 'max_records': 2**31},
    '/rutile.Consistency/ListDiverged': {},
    '/rutile.Events/List': {},
    '/rutile.Events/RecordBackup': {'message': b'm', 'reason': b'r'},
    '/rutile.Console/Gather': {'part': 2, 'step_ms': 10000, 'steps': 9},
    '/rutile.Backup/Cut': {},
    '/rutile.Backup/Stage': {'id': b'i', 'is_raw': 1},
    '/rutile.Backup/Ingest': {},
    '/rutile.Backup/ExportState': {},
    '/rutile.Backup/ImportState': {},
    **{'/rutile.Jobs/' + name: {} for name in 'Change Renew AwaitFences CheckLocation'.split()},
    '/rutile.Backup/Export': {'timestamp': 9, 'page_bytes': 2**62},
    **{'/rutile.Operator/' + name: {}
       for name in 'GetSettings CheckSetting SetSetting GetAccess GetLimits SetLimit Diagnose'.split()},
    '/rutile.Operator/ChangeAccess': {'kind': 2, 'role': b'r', 'grant': {}},
    **{'/rutile.Node/' + name: {} for name in 'Status Cluster TransferLeadership GoOnAlone SetNode Peer'.split()},
    '/rutile.Node/ListRegions': {},
    '/rutile.Node/Identify': {'store_id': 2},
    '/rutile.Recovery/Survey': {'detail': 2},
    '/rutile.Recovery/Step': {},
    '/rutile.Node/ChangeMembers': {'region_id': 2},
    '/rutile.Node/SplitRegion': {'region_id': 2, 'key': b''},
    '/rutile.Node/CreateKeyspace': {'name': b'ks'},
    '/rutile.Node/Join': {'cluster_version': 99},
}


@functools.cache
def distinct_items(number, inner):
    """MAX_ELEMENTS items of a list that differ from each other. `inner` is the key's field in a message, or 0."""
    head = message((number, message((inner, bytes(6))) if inner else bytes(6)))[:-6]
    return b''.join([head + b'%06d' % i for i in range(MAX_ELEMENTS)])


def inflations(type_name, depth=2):
    """Yields (description, encoded fields) for the ways to fill a message of this type."""
    for name, field in protos.fields_of(type_name).items():
        nested = protos.resolve(type_name, field.type)
        is_text = field.type in ('bytes', 'string')
        if is_text:
            yield f'a long {name}', message((field.number, b'x' * MAX_MESSAGE))
        if field.is_repeated and (nested or is_text or field.type == 'map'):
            yield f'millions of empty {name}', message((field.number, b'')) * (MAX_MESSAGE // 2)
            key = protos.fields_of(nested).get('key') if nested else None
            if is_text or key:
                yield f'the most {name}', distinct_items(field.number, key.number if key else 0)
            else:
                yield f'the most {name}', message((field.number, b'')) * MAX_ELEMENTS
        elif field.is_repeated:
            yield f'millions of {name}', message((field.number, b'\1' * MAX_MESSAGE))
            yield f'the most {name}', message((field.number, b'\1' * MAX_ELEMENTS))
        # Every TiKV request has the same context, and every PD request the same header.
        if nested and depth > 1 and name not in ('context', 'header'):
            for what, encoded in inflations(nested, depth - 1):
                yield f'{what} in {name}', message((field.number, encoded))


@without('keyspaces', 'tiny-regions')  # Requests have keys without a prefix, and name the first region.
class CappedNodeTest(ClusterTest):
    def start(self, directory='data', is_capped=True, **named):
        self.status_port = free_port()
        self.server = self.node(directory, '--status-listen', f'127.0.0.1:{self.status_port}',
                                '--block-cache-bytes', str(64 * MIB), **named).start()
        if is_capped:
            self.cap_memory(MEMORY_CAP)
        self.server.await_listening()
        self.assert_ok(run('put', 'probe', 'v', '--timeout-ms', '100000', at=self.server.address))

    def cap_memory(self, limit):
        resource.prlimit(self.server.process.pid, resource.RLIMIT_DATA, (limit, resource.RLIM_INFINITY))

    def memory(self, name):
        status = pathlib.Path(f'/proc/{self.server.process.pid}/status').read_text()
        return int(re.search(rf'{name}:\s*(\d+)', status)[1]) * 1024

    def caught_exceptions(self):
        return int(re.search(rb'^rutile_server_exceptions_total (\d+)', page(self.status_port, '/metrics'), re.M)[1])

    def encode(self, method, values):
        type_name = protos.request_types()[method]
        if 'context' in protos.fields_of(type_name):
            values = {'context': {'region_id': 2}, **values}
        return protos.encode(type_name, values)

    def send(self, method, request):
        try:
            with Connection(self.server.address) as connection:
                stream = connection.accept_responses().begin(method, framed(request) * (2 if method == FLUSHES else 1))
                return connection.reply(stream, first_bytes=method in WATCHES)
        except OSError as error:
            raise AssertionError(f'{method}: {error}\n{self.server.output()[-2000:]}') from error

    def call(self, method, **values):
        return self.send(method, self.encode(method, values))

    def assert_healthy(self):
        """The limits have held without the help of the exception boundary, and the node still takes writes."""
        self.assertTrue(self.server.running(), self.server.output()[-2000:])
        self.assertEqual(self.caught_exceptions(), 0, self.server.output()[-2000:])
        self.assertLess(self.memory('VmHWM'), MAX_RESIDENT)
        self.assert_ok(run('put', 'probe', 'v', '--timeout-ms', '100000', at=self.server.address))


class LargestRequests(CappedNodeTest):
    def test_every_served_method_has_an_entry(self):
        self.start()
        self.assertEqual(set(METHODS) - set(protos.request_types()), set(), 'proto/ does not have these methods')
        missing = [method for method in protos.request_types()
                   if method not in METHODS and self.send(method, b'').status != UNIMPLEMENTED]
        self.assertEqual(missing, [], 'add these methods to METHODS')

    def test_every_method_answers_its_largest_requests(self):
        self.start()
        self.call(ETCD + 'Put', key=b'watched')
        for method, values in METHODS.items():
            small = self.encode(method, values)
            self.assertNotIn(self.send(method, small).status, (-1, UNIMPLEMENTED, INTERNAL), method)
            for what, filling in inflations(protos.request_types()[method]):
                reply = self.send(method, small + filling)
                self.assertNotIn(reply.status, (-1, INTERNAL), f'{method} with {what}')
                self.assertLess(self.memory('VmHWM'), MAX_RESIDENT, f'{method} with {what}')
        for what, filling in inflations('kvrpcpb.Context'):
            request = self.encode(TIKV + 'KvGet', METHODS[TIKV + 'KvGet']) + message((1, filling))
            self.assertIn(self.send(TIKV + 'KvGet', request).status, (OK, RESOURCE_EXHAUSTED), what)
        unknown_fields = message((15, b'')) * (MAX_MESSAGE // 2)
        self.assertEqual(self.send(PD + 'GetMembers', unknown_fields).status, RESOURCE_EXHAUSTED)
        self.assert_healthy()


def fatal_transaction():
    """15 KB that read the keys from 'b' on 1,536 times, and then write 'q'."""
    reads = {'success': ({'request_range': {'key': b'b', 'range_end': b'c'}}, 64)}
    return {'success': [({'request_txn': reads}, 24), {'request_put': {'key': b'q', 'value': b'written'}}]}


class Amplification(CappedNodeTest):
    """Small requests that would take gigabytes."""

    def assert_refused(self, words, method, **values):
        self.assertIn(words, self.call(method, **values).head, method)

    def test_etcd_transactions(self):
        self.start()
        for i in range(20):
            self.assertEqual(self.call(ETCD + 'Put', key=b'b%d' % i, value=bytes(MIB)).status, OK)
        everything = {'key': b'b', 'range_end': b'c'}
        read, write = {'request_range': everything}, {'request_put': {'key': b'q'}}
        for values in (fatal_transaction(), {'success': [(read, 127), write]}, {'success': (read, 128)},
                       {'success': [({'request_txn': {'compare': (everything, 64)}}, 63), write]}):
            self.assertEqual(self.call(ETCD + 'Txn', **values).status, INVALID_ARGUMENT)
        self.assertEqual(self.call(ETCD + 'DeleteRange', **everything, prev_kv=1).status, INVALID_ARGUMENT)
        self.assertEqual(self.call(META + 'Delete', **everything, prev_kv=1).status, INVALID_ARGUMENT)
        # What was refused has changed nothing.
        self.assertGreater(self.call(ETCD + 'Range', **everything, sort_target=4).size, 20 * MIB)
        self.assertNotIn(2, fields(self.call(ETCD + 'Range', key=b'q').head))
        self.assert_healthy()

    @without('encryption', 'tls', 'access')  # The directory was written without them.
    def test_a_node_starts_with_a_fatal_transaction_in_its_log(self):
        with tarfile.open(FATAL_LOG) as tar:
            tar.extractall(self.scratch)
        self.start(port=FATAL_LOG_PORT)
        self.assertIn(b'written', self.call(ETCD + 'Range', key=b'q').head)
        self.assert_healthy()

    def test_reads_that_repeat_a_large_value(self):
        self.start()
        self.call(TIKV + 'RawPut', key=b'raw', value=LARGE_VALUE)
        self.assert_refused(b'fewer', TIKV + 'RawBatchGet', keys=(b'raw', 2000))
        self.assert_refused(b'fewer', TIKV + 'RawBatchScan', each_limit=1,
                            ranges=({'start_key': b'raw', 'end_key': b'rax'}, 2000))
        self.call(TIKV + 'KvFlush', mutations={**KEY, 'value': LARGE_VALUE}, primary_key=b'k', start_ts=10,
                  generation=1)
        flushed = self.call(TIKV + 'KvBufferBatchGet', keys=(b'k', 2000), version=10)
        self.assertEqual(flushed.size // len(LARGE_VALUE), 1)
        self.call(TIKV + 'KvCommit', **KEYS, start_version=10, commit_version=12)
        self.assert_refused(b'fewer', TIKV + 'KvBatchGet', keys=(b'k', 2000), version=20)
        self.assert_healthy()

    def test_locks_with_large_primaries(self):
        self.start()
        primary = b'p' * (4 * MIB)
        keys = [{'key': b'%04d' % i} for i in range(2000)]
        self.assert_refused(b'fewer', TIKV + 'KvPrewrite', mutations=keys, primary_lock=primary, start_version=10)
        self.assert_refused(b'fewer', TIKV + 'KvPessimisticLock', mutations=[{'op': 5, **key} for key in keys],
                            primary_lock=primary, start_version=10, for_update_ts=10)
        for key in keys[:17]:
            self.call(TIKV + 'KvPrewrite', mutations=key, primary_lock=primary, start_version=10, lock_ttl=10**9)
        self.assert_refused(b'fewer', TIKV + 'KvBatchGet', keys=(b'0000', 2000), version=20)
        self.assert_refused(b'fewer', TIKV + 'KvPrewrite', mutations=keys, primary_lock=b'0000', start_version=20)
        self.assert_healthy()

    def test_many_small_calls_with_large_responses_that_nobody_reads(self):
        self.start()
        self.call(TIKV + 'RawPut', key=b'raw', value=LARGE_VALUE)
        swap = framed(self.encode(TIKV + 'RawCompareAndSwap', {'key': b'raw', 'previous_not_exist': 1}))
        with Connection(self.server.address) as connection:
            for _ in range(600):
                connection.begin(TIKV + 'RawCompareAndSwap', swap)
            connection.sync()
            self.assert_healthy()

    def test_many_compressed_requests_that_never_end(self):
        self.start()
        unfinished = framed(message((2, bytes(MAX_MESSAGE))), compress=True)[:-8]
        with Connection(self.server.address) as connection:
            streams = [connection.begin(TIKV + 'RawGet', unfinished, end=False) for _ in range(200)]
            self.assertEqual(connection.reply(streams[-1]).status, UNAVAILABLE)
            self.assert_healthy()

    def test_a_compressed_batch_of_millions_of_commands_without_ids(self):
        self.start()
        with Connection(self.server.address) as connection:
            stream = connection.begin(BATCH, framed(message((1, b'')) * 30_000_000, compress=True))
            self.assertEqual(connection.reply(stream).status, RESOURCE_EXHAUSTED)
        self.assert_healthy()

    def test_region_scans_that_repeat_all_regions(self):
        self.start()
        keys = [b'%02d' % i * 30_000 for i in range(20)]
        wait_until('the split', lambda: fields(self.call(PD + 'SplitRegions', split_keys=keys).head).get(2) == [100])
        self.assertEqual(self.call(PD + 'BatchScanRegions', ranges=({}, 100_000)).status, INVALID_ARGUMENT)
        self.assertEqual(self.call(PD + 'ScatterRegion', regions_id=(2, 10_240)).status, OK)
        self.assert_healthy()


class ExceptionBoundary(CappedNodeTest):
    def test_a_failed_allocation_fails_the_call_and_is_logged_and_counted(self):
        self.start(is_capped=False)  # A node that knew of the cap would refuse the request.
        self.call(TIKV + 'RawPut', key=b'raw', value=LARGE_VALUE)
        # There is room for the 240 MiB of values, but not for the response as well.
        self.cap_memory(self.memory('VmData') + 420 * MIB)
        self.assertEqual(self.call(TIKV + 'RawBatchGet', keys=(b'raw', 40)).status, INTERNAL)
        self.cap_memory(MEMORY_CAP)
        wait_until('the exception in the log', lambda: 'std::bad_alloc' in self.server.output())
        self.assertEqual(self.caught_exceptions(), 1)
        self.assertGreater(self.call(TIKV + 'RawBatchGet', keys=(b'raw', 2)).size, 12 * MIB)


def write_fatal_log():
    test = CappedNodeTest()
    test.setUp()
    test.start(port=FATAL_LOG_PORT)
    test.cap_memory(1024 * MIB)
    for i in range(3):
        test.call(ETCD + 'Put', key=b'b%d' % i, value=bytes(MIB))
    with test.assertRaises(AssertionError):
        test.call(ETCD + 'Txn', **fatal_transaction())
    test.server.process.wait()
    FATAL_LOG.parent.mkdir(exist_ok=True)
    with tarfile.open(FATAL_LOG, 'w:xz') as tar:
        tar.add(test.path('data'), 'data')
    test.doCleanups()


if __name__ == '__main__':
    write_fatal_log()
