"""Coprocessor requests that ask for far more memory than their node has are refused, and the node lives."""
import os
import resource
import struct
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import harness
from features import without
from harness import ClusterTest, Node, wait_until
from streams import Connection, framed
from wire import fields, message

MIB = 1 << 20
QUERY_BYTES = 256 * MIB
# The cap only stops a runaway node; the test checks the resident memory.
MEMORY_BYTES = 3072 * MIB
ROWS, VALUE_BYTES = 40, 500_000
TABLE = b't\x80\0\0\0\0\0\0\7_r'
ALL_ROWS = (4, message((1, TABLE), (2, TABLE[:-1] + b's')))
NO_ROWS = (4, message((1, TABLE), (2, TABLE + b'\0')))
SELECT, ANALYZE = 103, 104

COLUMN_INFO = message((1, 1), (2, 253), (3, 63))
SCAN = (2, message((2, message((2, COLUMN_INFO)))))
COLUMN = message((1, 201), (2, b'\x80' + bytes(7)))
FIRST_OUTPUT = (5, 0)


def projection(copies):
    executor = message((1, 11), (13, message(*[(1, COLUMN)] * copies)))
    return message(SCAN, (2, executor), *[(5, i) for i in range(copies)])


def aggregation(*parts):
    return 2, message((1, 3), (5, message(*parts)))


def aggregate(kind, result_type):
    return 2, message((1, kind), (3, COLUMN), (5, message((1, result_type))))


COUNT = message(SCAN, aggregation(aggregate(3001, 8)), FIRST_OUTPUT)
TOO_LARGE = {
    'a wide projection': (SELECT, projection(600)),
    'sort keys': (SELECT, message(SCAN, (2, message((1, 4), (6, message(*[(1, message((1, COLUMN)))] * 2000, (2, 9))))),
                                  FIRST_OUTPUT)),
    'group keys': (SELECT, message(SCAN, aggregation(*[(1, COLUMN)] * 2000), FIRST_OUTPUT)),
    'maximums': (SELECT, message(SCAN, aggregation(*[aggregate(3005, 253)] * 2000), FIRST_OUTPUT)),
    'one column many times': (SELECT, message((2, message((2, message(*[(2, COLUMN_INFO)] * 4000)))), FIRST_OUTPUT)),
    'samples': (ANALYZE, message((1, 5), (6, message((2, 1 << 60), *[(4, COLUMN_INFO)] * 20)))),
}


class CappedNode(Node):
    def _limit_files(self):
        resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES, MEMORY_BYTES))

    def peak_bytes(self):
        with open(f'/proc/{self.process.pid}/status', encoding='ascii') as status:
            return int(status.read().split('VmHWM:')[1].split()[0]) * 1024


class TableQueries:
    """Gives a test a table of large rows to query."""

    def create_table(self, address):
        self.at = address
        found = self.await_field(3, '/pdpb.PD/GetRegion')
        region = fields(found[2][0])
        self.region = ((1, region[1][0]), (2, region[4][0]), (3, found[3][0]))
        row = b'\x80\1' + struct.pack('<HHII', 1, 0, 1, VALUE_BYTES) + b'x' * VALUE_BYTES
        for handle in range(ROWS):
            wait_until('a write', lambda: self.write(TABLE + (handle | 1 << 63).to_bytes(8, 'big'), row))

    def ask(self, method, *parts):
        with Connection(self.at) as connection:
            return fields(connection.reply(connection.accept_responses().begin(method, framed(message(*parts)))).head)

    def await_field(self, number, method, *parts):
        """Repeats a call until its answer has that field."""
        return wait_until(method, lambda: answer if number in (answer := self.ask(method, *parts)) else None)

    def now(self):
        timestamp = fields(self.await_field(3, '/pdpb.PD/Tso', (2, 1))[3][0])
        return timestamp[1][0] << 18 | timestamp.get(2, [0])[0]

    def write(self, key, value):
        """Commits in one phase, and returns whether that worked. A new leader leaves a lock instead."""
        context, start = (1, message(*self.region)), self.now()
        if 4 in self.ask('/tikvpb.Tikv/KvPrewrite', context, (2, message((2, key), (3, value))), (3, key), (4, start),
                         (5, 3000), (13, 1)):
            return True
        self.ask('/tikvpb.Tikv/KvBatchRollback', context, (2, start), (3, key))
        return False

    def query(self, kind, request, *parts):
        return self.ask('/tikvpb.Tikv/Coprocessor', (1, message(*self.region)), (2, kind), (3, request),
                        (7, self.now()), *parts)


# The coprocessor does not serve keyspaces, and the rows must stay in one region.
@without('keyspaces', 'tiny-regions')
class QueryMemory(TableQueries, ClusterTest):
    def setUp(self):
        super().setUp()
        with open(harness.binary, 'rb') as program:
            start = program.read(4 * MIB)
        if b'__asan_init' in start or b'__tsan_init' in start:
            self.skipTest('a sanitizer cannot run under a memory limit')
        # Far below the node's limit, jemalloc keeps freed memory, in amounts that depend on how threads share arenas.
        self.enterContext(mock.patch.dict(os.environ, MALLOC_CONF='dirty_decay_ms:0'))
        self.capped = CappedNode(self.path('data'), '--processors', '2', '--query-memory-bytes', str(QUERY_BYTES))
        self.addCleanup(lambda: self.capped.running() and self.capped.kill())
        self.capped.start().await_listening()
        self.create_table(self.capped.address)

    def assert_busy(self, answer):
        self.assertIn(6, fields(answer[2][0]))

    def test_no_plan_and_no_number_of_tasks_exceeds_the_limit(self):
        before = self.capped.peak_bytes()
        for name, (kind, request) in TOO_LARGE.items():
            with self.subTest(name):
                self.assertIn(b'query-memory-bytes', self.query(kind, request, ALL_ROWS)[4][0])
        with self.subTest('a plan of two million empty expressions'):
            plan = message(SCAN, (2, message((1, 11), (13, message((1, b'')) * 2_000_000))))
            self.assertIn(b'query-memory-bytes', self.query(SELECT, plan, ALL_ROWS)[4][0])
        with self.subTest('batched tasks'):
            tasks = [(11, message(*self.region, ALL_ROWS))] * 100
            answer = self.query(SELECT, message(SCAN, FIRST_OUTPUT), NO_ROWS, *tasks)
            self.assertEqual(len(answer[13]), len(tasks))
            for task in answer[13]:
                self.assert_busy(fields(task))
        with self.subTest('concurrent queries'), ThreadPoolExecutor(12) as pool:
            plan = projection(20)
            for answer in pool.map(lambda _: self.query(SELECT, plan, ALL_ROWS), range(12)):
                if 4 not in answer:
                    self.assert_busy(answer)
        self.assertLess(self.capped.peak_bytes() - before, 1.5 * QUERY_BYTES)
        chunk = fields(fields(self.query(SELECT, COUNT, ALL_ROWS)[1][0])[3][0])
        self.assertEqual(chunk[3], [bytes([8, 2 * ROWS])])

    def test_a_stream_returns_a_result_that_is_too_large_for_one_response(self):
        copies = 8
        self.assertIn(b'query-memory-bytes', self.query(SELECT, projection(copies), ALL_ROWS)[4][0])
        request = message((1, message(*self.region)), (2, SELECT), (3, projection(copies)), (7, self.now()), ALL_ROWS)
        with Connection(self.capped.address) as connection:
            reply = connection.reply(connection.accept_responses().begin('/tikvpb.Tikv/CoprocessorStream',
                                                                         framed(request)))
        self.assertEqual(reply.status, 0)
        self.assertEqual(reply.size // VALUE_BYTES, ROWS * copies)
