"""Every kind of read at once, on nodes with the threads of 32 CPUs whose data is on a slow disk.

It is also meant for binaries that were built with a sanitizer.
"""
import hashlib
import mmap
import pathlib
import random
import struct
from concurrent.futures import ThreadPoolExecutor

import harness
from features import without
from followers import Background
from harness import ClusterTest, endpoints, wait_until
from protos import decode, encode, request_types
from sanitizers import fail_on_reports
from streams import Connection, framed
from test_query_cache import row_key
from test_query_memory import COUNT, SELECT
from wire import fields, memcomparable, split_at

# Sanitizers slow a node down several times, which must not cause elections.
FLAGS = ('--cpus', '32', '--block-cache-bytes', '65536', '--election-timeout-ms', '3000')
BLOCKS, BLOCK_KEYS = 4, 200  # Regions split only between blocks.
ROUNDS = 12
BLOB_KEYS = [b'blob%d' % i for i in range(4)]
DISK_CONTROL = struct.Struct('<6q')  # See Control in bench/fault/disk_model.cc.


def value_of(key):
    """Returns a table row that does not compress."""
    text = hashlib.shake_128(key).digest(300_000 if key in BLOB_KEYS else 1000)
    return b'\x80\1' + struct.pack('<HHII', 1, 0, 1, len(text)) + text


def rows_of(block):
    return [row_key(block * 1000 + i) for i in range(BLOCK_KEYS)]


RAW_KEYS = [b'raw%04d' % i for i in range(BLOCK_KEYS)]


def pairs_of(keys):
    return [{'key': key, 'value': value_of(key)} for key in keys]


@without('keyspaces', 'tiny-regions')
class ColdReads(ClusterTest):
    needs_disk = True

    def setUp(self):
        super().setUp()
        library = pathlib.Path(harness.binary).resolve().parents[2] / 'bench/librutile_disk_model.so'
        if not library.exists():
            self.skipTest(f'{library} is not built')
        fail_on_reports(self)
        self.nodes = self.serving_cluster(*FLAGS)
        self.addresses = {store: node.address for store, node in enumerate(self.nodes, 1)}
        for block in range(BLOCKS):
            self.write(rows_of(block))
        self.ask_region('RawBatchPut', b'raw', pairs=pairs_of(RAW_KEYS))
        for key in BLOB_KEYS:
            self.ask_region('RawBatchPut', key, pairs=pairs_of([key]))
        control = pathlib.Path(self.path('disk'))
        control.write_bytes(bytes(DISK_CONTROL.size))
        with open(control, 'r+b') as file:
            self.disk = self.enterContext(mmap.mmap(file.fileno(), 0))
        self.stop_nodes()  # This empties the memtables and the caches.
        for node in self.nodes:
            node.environment = {'LD_PRELOAD': str(library), 'RUTILE_DISK_MODEL': str(control)}
            node.start()
        for node in self.nodes:
            node.await_serving()
        DISK_CONTROL.pack_into(self.disk, 0, 1000, 1000, 500 << 20, 0, 0, 0)

    def stop_nodes(self):
        for node in self.nodes:
            self.assertEqual(node.stop(), 0, node.output()[-2000:])

    def ask(self, method, at=None, **request):
        name = request_types()[method]
        with Connection(at or self.nodes[0].address) as connection:
            reply = connection.reply(connection.accept_responses().begin(method, framed(encode(name, request))))
        return decode(name.replace('Request', 'Response'), reply.head) if reply.status == 0 else None

    def route(self, key, to_follower=False):
        """Returns an address and a context for the region of `key`."""
        def find():
            found = self.ask('/pdpb.PD/GetRegion', region_key=memcomparable(key))
            return found if found and found.leader and found.leader.store_id else None

        found = wait_until('a route', find)
        store = found.leader.store_id % len(self.nodes) + 1 if to_follower else found.leader.store_id
        return self.addresses[store], {'region_id': found.region.id, 'region_epoch': vars(found.region.region_epoch),
                                       'replica_read': int(to_follower)}

    def ask_region(self, method, of, to_follower=False, **request):
        """Repeats a call to the region of the key `of` until it gets no region error."""
        def attempt():
            address, context = self.route(of, to_follower)
            response = self.ask(f'/tikvpb.Tikv/{method}', address, context=context, **request)
            return None if response is None or response.region_error else response

        return wait_until(method, attempt)

    def now(self):
        def from_leader():
            responses = (self.ask('/pdpb.PD/Tso', node.address, count=1) for node in self.nodes)
            return next((one.timestamp for one in responses if one and one.timestamp), None)

        timestamp = wait_until('a timestamp', from_leader)
        return timestamp.physical << 18 | timestamp.logical

    def write(self, keys):
        start = self.now()
        locked = self.ask_region('KvPrewrite', keys[0], mutations=pairs_of(keys), primary_lock=keys[0],
                                 start_version=start, lock_ttl=60_000)
        self.assertEqual(locked.errors, [])
        committed = self.ask_region('KvCommit', keys[0], keys=keys, start_version=start, commit_version=self.now())
        self.assertIsNone(committed.error)

    def assert_pairs(self, pairs, keys):
        self.assertEqual([pair.key for pair in pairs], keys)
        self.assertTrue(all(pair.value == value_of(pair.key) for pair in pairs))

    # Each of these does one round. `at` is below the locks of all later writes.

    def read_rows(self, chance, at):
        keys, to_follower = rows_of(chance.randrange(BLOCKS)), chance.random() < 0.5
        some = sorted(chance.sample(keys, 40))
        self.assertEqual(self.ask_region('KvGet', some[0], to_follower, key=some[0], version=at).value,
                         value_of(some[0]))
        self.assert_pairs(self.ask_region('KvBatchGet', some[0], to_follower, keys=some, version=at).pairs, some)

    def scan_rows(self, chance, at):
        keys = rows_of(chance.randrange(BLOCKS))
        end = keys[-1] + b'\0'
        self.assert_pairs(
            self.ask_region('KvScan', keys[0], start_key=keys[0], end_key=end, limit=1000, version=at).pairs, keys)
        counted = self.ask_region('Coprocessor', keys[0], tp=SELECT, data=COUNT, start_ts=at,
                                  ranges={'start': keys[0], 'end': keys[50]})
        self.assertEqual(fields(fields(counted.data)[3][0])[3], [bytes([8, 2 * 50])])

    def get_in_one_message(self, chance, at):
        keys = chance.sample(rows_of(chance.randrange(BLOCKS)), 32)

        def attempt():
            address, context = self.route(keys[0])
            request = encode('tikvpb.BatchCommandsRequest', {
                'requests': [{'Get': {'context': context, 'key': key, 'version': at}} for key in keys],
                'request_ids': list(range(len(keys)))})
            gets = {}
            with Connection(address) as connection:
                stream = connection.accept_responses().begin('/tikvpb.Tikv/BatchCommands', framed(request), end=False)
                while len(gets) < len(keys):
                    batch = decode('tikvpb.BatchCommandsResponse', connection.next_message(stream))
                    gets |= {keys[number]: one.Get for number, one in zip(batch.request_ids, batch.responses)}
            return not any(get.region_error for get in gets.values()) and gets

        self.assertTrue(all(get.value == value_of(key) for key, get in wait_until('the gets', attempt).items()))

    def read_raw(self, chance, _):
        some, blob = sorted(chance.sample(RAW_KEYS, 40)), chance.choice(BLOB_KEYS)
        self.assert_pairs(self.ask_region('RawBatchGet', b'raw', keys=some).pairs, some)
        scanned = self.ask_region('RawScan', b'raw', start_key=b'raw', end_key=b'rax', limit=1000)
        self.assert_pairs(scanned.kvs, RAW_KEYS)
        self.assertTrue(self.ask_region('RawGet', blob, key=blob).value == value_of(blob))

    def swap_raw(self, chance, _):
        key = chance.choice(RAW_KEYS)
        self.assertTrue(self.ask_region('RawCompareAndSwap', key, key=key, value=value_of(key),
                                        previous_value=value_of(key)).succeed)

    def rewrite_rows(self, chance, _):
        self.write(chance.sample(rows_of(chance.randrange(BLOCKS)), 10))

    def test_all_reads_are_right_while_regions_split(self):
        at = self.now()
        feed = Background(self, 'watch', '--endpoint', endpoints(self.nodes), '--txn', '--all', '--old', '--json',
                          f'--since={at}')

        def repeat(seed, work):
            chance = random.Random(seed)
            for _ in range(ROUNDS):
                work(chance, at)

        # Only one thread writes rows, so that no prewrite has a conflict.
        works = [self.rewrite_rows, *2 * [self.read_rows, self.scan_rows, self.get_in_one_message, self.read_raw,
                                          self.swap_raw]]
        with ThreadPoolExecutor(len(works)) as pool:
            running = [pool.submit(repeat, *one) for one in enumerate(works)]
            for block in range(1, BLOCKS):
                split_at(self.nodes[0].address, [rows_of(block)[0]], memcomparable)
            for one in running:
                one.result()
        wait_until('the changes', lambda: sum(line.count('"key') for line in feed.lines()) >= 10 * ROUNDS)
        self.assert_ok(feed.stop())
        self.assertGreater(DISK_CONTROL.unpack(self.disk)[3], 1000, 'too few reads have reached the disk')
        self.stop_nodes()
