"""A node stays within its memory limit while clients ask for much more."""
import base64
import itertools
import os
import pathlib
import random
import resource
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import harness
import protos
import wire
from features import without
from harness import await_ingestion, run, wait_until
from streams import Connection, framed
from test_br_backup import V1TTL, files_of
from test_br_calls import IMPORT, OK, RestoreTest
from test_query_memory import ALL_ROWS, ANALYZE, COLUMN_INFO, SELECT, TABLE, TableQueries, projection

MIB = 1 << 20
PAIRS = ('--keys', '10000', '--value-bytes', '2000')
SECONDS = 15
DOWNLOADED_COPIES = 16
RESIDENT = 'resident memory'


def peak_bytes(node):
    with open(f'/proc/{node.process.pid}/status', encoding='ascii') as status:
        return int(status.read().split('VmHWM:')[1].split()[0]) * 1024


def has_keys(node):
    return any(one['kind'] == 'keys' and one['applied'] for one in (node.status() or {}).get('replicas', ()))


# With access control, the cluster stores a setting after the start. A node then computes its budget again, when
# start_with_limit() has already lifted a limit of the kind RESIDENT.
lifts_the_limit = without('access')


@without('keyspaces', 'tiny-regions')  # It builds API V1 requests by hand, for one region.
class MemoryLimit(TableQueries, RestoreTest):
    needs_disk = True

    def setUp(self):
        super().setUp()
        self.folder = pathlib.Path(self.path('br'))
        self.folder.mkdir()

    def start_with_limit(self, kind, limit, name, *flags):
        with open(harness.binary, 'rb') as program:
            start = program.read(4 * MIB)
        if b'__asan_init' in start or b'__tsan_init' in start:
            self.skipTest('a sanitizer cannot run under a memory limit')
        node = self.node(name, '--processors', '2', '--region-bytes', str(2**32),
                         '--external-storage', str(self.folder), *flags, name=name)
        if kind != RESIDENT:
            node.before_exec = lambda: resource.setrlimit(kind, (limit, limit))
            return node.start()
        # The node gets the budget and the allocator that it would have in a cgroup, which only root could create.
        node.before_exec = lambda: resource.setrlimit(resource.RLIMIT_DATA, (limit * 4 // 3, resource.RLIM_INFINITY))
        with mock.patch.dict(os.environ, MALLOC_CONF='retain:true,narenas:8'):
            node.start().await_listening()
        resource.prlimit(node.process.pid, resource.RLIMIT_DATA, (resource.RLIM_INFINITY,) * 2)
        return node

    def begin_br_downloads(self, files):
        """Downloads many copies of the table at once."""
        region, = self.regions()
        for number, file in itertools.product(range(DOWNLOADED_COPIES), files):
            rule = {'old_key_prefix': TABLE, 'new_key_prefix': b'u%02d' % number}
            request = protos.encode('import_sstpb.DownloadRequest', self.download_request(file, region, rule))
            connection = self.enterContext(Connection(self.at))
            yield connection, connection.begin(IMPORT + 'Download', framed(request))

    def spawn(self, *words, stdin=None):
        process = self.enterContext(subprocess.Popen(harness.command(*words, '--endpoint', self.at), stdin=stdin,
                                                     stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(process.kill)

    def start_loads(self):
        bench = ('bench', '--warmup', '0', '--duration', str(SECONDS))
        for api in ('unary', 'batch'):
            self.spawn(*bench, *PAIRS, '--api', api, '--workload', 'scan', '--scan-limit', '10000',
                       '--connections', '8')
        self.spawn(*bench, '--keys', '1000', '--key-bytes', '8', '--value-bytes', str(MIB // 2), '--concurrency', '256')
        self.spawn('watch', '--txn', 't')
        value = base64.b64encode(random.Random(1).randbytes(30_000)).decode()
        for number in range(3):
            rows = ''.join(f'put t{number}-{row} {value}\n' for row in range(1000))
            self.spawn('txn', stdin=self.enterContext(open(self.file(f'txn{number}', f'begin\n{rows}commit\n'))))
        self.spawn('backup', 'restore', self.path('backup'), '--keys', 'raw', '--overwrite')

    def assert_peak_is_below(self, kind, limit):
        self.nodes = nodes = [self.start_with_limit(kind, limit, 'n1').await_listening().await_serving()]
        await_ingestion(nodes)
        self.create_table(nodes[0].address)
        self.assert_ok(run('bench', *PAIRS, '--preload', '--warmup', '0', '--duration', '0.1', at=self.at))
        self.assert_ok(run('backup', 'create', self.path('backup'), '--keys', 'raw', at=self.at))
        queries = [framed(wire.message((1, wire.message((1, 2))), (2, SELECT), (3, projection(copies)),
                                       (7, self.now()), ALL_ROWS)) for copies in (1, 2, 20)]
        files = files_of(self.back_up([(TABLE, TABLE + b'\xff')], end_version=self.now()))
        self.start_loads()
        # Each download has a reader from the start, because the node closes a connection that ignores its pings.
        readers = self.enterContext(ThreadPoolExecutor(DOWNLOADED_COPIES * len(files)))
        replies = [readers.submit(connection.reply, stream) for connection, stream in self.begin_br_downloads(files)]
        # The new nodes get their replicas by snapshots.
        nodes += [self.start_with_limit(kind, limit, name, '--join', self.at).await_listening()
                  for name in ('n2', 'n3')]
        scan = framed(wire.message((1, wire.message((1, 2))), (2, b'0'), (3, 10_000)))
        for number in range(4 * SECONDS):  # These clients never read their responses.
            self.enterContext(Connection(self.at)).begin('/tikvpb.Tikv/RawScan', scan)
            self.enterContext(Connection(self.at)).begin('/tikvpb.Tikv/Coprocessor', queries[number % len(queries)])
            time.sleep(0.25)
        self.assertEqual({reply.result().status for reply in replies}, {0})
        wait_until('the snapshots', lambda: all(map(has_keys, nodes)))
        self.assert_ok(run('txn', at=self.at, stdin='begin\nrollback\n'))
        self.assertEqual([node.output()[-500:] for node in nodes if not node.running()], [])
        peak = max(map(peak_bytes, nodes))
        print(f'peak memory: {peak // MIB} of {limit // MIB} MiB')
        self.assertLess(peak, limit)

    def response_bytes(self, method, *parts):
        with Connection(self.at) as connection:
            request = framed(wire.message((1, wire.message(*self.region)), *parts))
            return connection.reply(connection.accept_responses().begin(method, request)).size

    @lifts_the_limit
    def test_a_request_that_exceeds_its_share_uses_idle_memory(self):
        """Queries have 19 MiB, imports 16 MiB and long reads 32 MiB."""
        node = self.start_with_limit(RESIDENT, 512 * MIB, 'n1').await_listening().await_serving()
        self.nodes = [node]
        await_ingestion(self.nodes)
        self.create_table(node.address)

        def analyze(columns):
            return wire.message((1, 5), (6, wire.message((2, 110_000), *[(4, COLUMN_INFO)] * columns)))
        self.assertIn(b'ANALYZE', self.query(ANALYZE, analyze(4), ALL_ROWS)[4][0])
        self.assertGreater(self.response_bytes('/tikvpb.Tikv/Coprocessor', (2, ANALYZE), (3, analyze(1)),
                                               (7, self.now()), ALL_ROWS), 20_000_000)

        # An import with a TTL stays in memory.
        region, = self.regions()
        meta = {'uuid': os.urandom(16), **region.names, 'api_version': V1TTL}
        batches = [{'batch': {'ttl': 100_000, 'pairs': [{'key': b'k%03d' % i, 'value': bytes(MIB // 4)}]}}
                   for i in range(160)]
        self.assertEqual(self.send(node, IMPORT + 'RawWrite', {'meta': meta}, *batches).status, OK)
        wait_until('the ingestion', lambda: not self.ingest(region, [meta]))
        self.assertGreater(self.response_bytes('/tikvpb.Tikv/RawScan', (2, b'k'), (3, 1000), (7, b'l')), 40 * MIB)
        self.assertLess(peak_bytes(node), 512 * MIB)

    @lifts_the_limit
    def test_half_a_gibibyte(self):
        self.assert_peak_is_below(RESIDENT, 512 * MIB)

    def test_limited_data(self):
        self.assert_peak_is_below(resource.RLIMIT_DATA, 512 * MIB)

    def test_limited_address_space(self):
        self.assert_peak_is_below(resource.RLIMIT_AS, (512 + 96) * MIB)

    @lifts_the_limit
    def test_four_gibibytes(self):
        self.assert_peak_is_below(RESIDENT, 4096 * MIB)

    def test_a_limit_without_room_for_the_stacks_is_refused(self):
        node = self.start_with_limit(resource.RLIMIT_DATA, 64 * MIB, 'n1')
        self.assertEqual(node.process.wait(60), 1)
        self.assertIn('leaves 16 MiB for stacks', node.output())
