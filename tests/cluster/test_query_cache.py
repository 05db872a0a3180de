"""What a node with RocksDB tells TiDB about a read: whether a cached result is valid, and the engine's counters."""
import re
import struct

from features import without
from harness import ClusterTest, free_port, page, wait_until
from protos import decode, encode, request_types
from test_query_memory import COUNT, SELECT, TABLE
from wire import call, fields, memcomparable, split_at

ROW = b'\x80\1' + struct.pack('<HHII', 1, 0, 1, 1) + b'x'


def row_key(handle):
    return TABLE + (handle | 1 << 63).to_bytes(8, 'big')


@without('keyspaces', 'tiny-regions')
class QueryCache(ClusterTest):
    def setUp(self):
        super().setUp()
        self.server = self.node('data')
        self.server.status_port = free_port()
        self.server.start().await_listening()
        self.version = 0
        self.write(range(20))

    def ask(self, method, **request):
        name = request_types()[method]
        return decode(name.replace('Request', 'Response'), call(self.server.address, method, encode(name, request)))

    def ask_region(self, method, **request):
        """Repeats a call to the region of the first row until it gets no region error."""
        def attempt():
            route = self.ask('/pdpb.PD/GetRegion', region_key=memcomparable(row_key(0)))
            if not route.leader:
                return None
            context = {'region_id': route.region.id, 'region_epoch': vars(route.region.region_epoch)}
            response = self.ask(f'/tikvpb.Tikv/{method}', context=context, **request)
            return None if response.region_error else response

        return wait_until(method, attempt)

    def now(self):
        timestamp = wait_until('a timestamp', lambda: self.ask('/pdpb.PD/Tso', count=1).timestamp)
        return timestamp.physical << 18 | timestamp.logical

    def write(self, handles):
        keys, start = [row_key(handle) for handle in handles], self.now()
        self.ask_region('KvPrewrite', mutations=[{'key': key, 'value': ROW} for key in keys], primary_lock=keys[0],
                        start_version=start, lock_ttl=3000)
        self.assertIsNone(self.ask_region('KvCommit', keys=keys, start_version=start, commit_version=self.now()).error)

    def count(self):
        response = self.ask_region('Coprocessor', tp=SELECT, data=COUNT, start_ts=self.now(), is_cache_enabled=1,
                                   ranges={'start': row_key(0), 'end': row_key(50)},
                                   cache_if_match_version=self.version)
        if response.can_be_cached:
            self.version = response.cache_last_version
        return response

    def assert_misses_and_then_hits(self, rows):
        response = self.count()
        self.assertFalse(response.is_cache_hit)
        self.assertEqual(fields(fields(response.data)[3][0])[3], [bytes([8, 2 * rows])])
        # The node writes entries of its own, such as a safe point.
        wait_until('a hit', lambda: self.count().is_cache_hit)

    def test_a_result_hits_until_a_write_a_range_deletion_or_a_split(self):
        self.assert_misses_and_then_hits(20)
        self.write([20])
        self.assert_misses_and_then_hits(21)
        self.ask('/tikvpb.Tikv/UnsafeDestroyRange', start_key=row_key(0), end_key=row_key(5))
        self.assert_misses_and_then_hits(16)
        split_at(self.server.address, [row_key(50)], memcomparable)
        self.assert_misses_and_then_hits(16)

    def test_a_scan_of_several_time_slices_is_cached_to_its_end(self):
        # This client has no flow control, so its requests and responses must be small.
        for first in range(100, 5100, 500):
            self.write(range(first, first + 500))
            pairs = [{'key': b'r%04d' % i, 'value': b'v'} for i in range(first, first + 500)]
            self.ask_region('RawBatchPut', pairs=pairs)

        def cached():
            return float(re.search(rb'name="read_cache_bytes"\S* (\S+)', page(self.server.status_port, '/metrics'))[1])

        for method, step, request in (
                ('KvScan', 100, {'start_key': row_key(0), 'version': self.now(), 'sample_step': 100}),
                ('RawScan', 1, {'start_key': b'r', 'key_only': True})):
            def growth(keys):
                before = cached()
                self.ask_region(method, limit=keys // step, **request)
                return cached() - before

            first_slice = growth(1100)
            self.assertGreater(growth(5000), 2 * first_slice, method)

    def test_reads_report_the_counters_of_rocksdb(self):
        self.write(range(20, 25))
        self.ask_region('KvDeleteRange', start_key=row_key(20), end_key=row_key(25))
        self.assertEqual(self.count().exec_details_v2.scan_detail_v2.rocksdb_delete_skipped_count, 5)
        self.server.stop()
        self.server.start().await_serving()
        scan = self.count().exec_details_v2.scan_detail_v2
        self.assertGreaterEqual(scan.rocksdb_key_skipped_count, 20)
        self.assertGreater(scan.rocksdb_block_read_count + scan.rocksdb_block_cache_hit_count, 0)
        self.assertGreater(scan.read_pool_schedule_wait_nanos, 0)
        for method, keys in (('KvGet', {'key': row_key(1)}), ('KvBatchGet', {'keys': [row_key(2)]})):
            self.write([30])  # Until the next write, a reused iterator still holds the block.
            response = self.ask_region(method, version=self.now(), **keys)
            self.assertGreater(response.exec_details_v2.scan_detail_v2.rocksdb_block_cache_hit_count, 0)
