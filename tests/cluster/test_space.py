"""A node whose disk has less left than is kept in reserve, and what clients may still do there."""
import time

import wire
from features import without
from harness import ClusterTest, wait_until

REGION = 2
DISK_FULL, NOT_ALLOWED, ALLOWED = 15, 0, 1  # Of errorpb.Error; of kvrpcpb.DiskFullOpt.
DELETE = 1


@without('keyspaces')  # It builds API V1 requests by hand.
class FullDisk(ClusterTest):
    def ask(self, method, *fields, allowed=NOT_ALLOWED):
        """Why the region refuses the call: fields of errorpb.Error, without its message."""
        context = wire.message((1, REGION), (19, allowed))
        answer = wire.fields(wire.call(self.at, '/tikvpb.Tikv/' + method, wire.message((1, context), *fields)))
        return set(wire.fields(answer[1][0])) - {1} if 1 in answer else set()

    def prewrite(self, mutation, allowed):
        return self.ask('KvPrewrite', (2, mutation), (3, b'k'), (4, int(time.time() * 1000) << 18), (5, 3000),
                        allowed=allowed)

    def test_what_ends_a_transaction_has_room(self):
        self.at = self.serving('data', '--disk-reserve-bytes', str(10**15)).address
        put, delete = wire.message((2, b'k'), (3, b'v')), wire.message((1, DELETE), (2, b'k'))
        wait_until('a leader', lambda: not self.ask('RawGet', (2, b'k')))
        self.assertEqual(self.prewrite(put, NOT_ALLOWED), {DISK_FULL})
        self.assertEqual(self.prewrite(delete, NOT_ALLOWED), {DISK_FULL})
        self.assertEqual(self.prewrite(delete, ALLOWED), set())
        self.assertEqual(self.ask('KvBatchRollback', (2, 1 << 18), (3, b'other')), set())
