"""Timestamps that clients choose cannot hide other clients' commits."""
import wire
from features import without
from harness import ClusterTest, wait_until

CONTEXT = (1, wire.message((1, 2)))  # The first region of users' keys.
DAY = 86_400_000 << 18
ABORT = 3  # The field of kvrpcpb.KeyError.


@without('keyspaces')  # It builds API V1 requests by hand.
class ClientTimestamps(ClusterTest):
    def setUp(self):
        super().setUp()
        self.at = self.serving().address

    def call(self, method, *fields):
        return wire.fields(wire.call(self.at, '/tikvpb.Tikv/' + method, wire.message(CONTEXT, *fields)))

    def now(self):
        answer = wait_until('a timestamp', lambda: wire.fields(
            wire.call(self.at, '/pdpb.PD/Tso', wire.message((2, 1)))).get(3))
        timestamp = wire.fields(answer[0])
        return timestamp[1][0] << 18 | timestamp.get(2, [0])[0]

    def commit_in_one_phase(self, prefix):
        """Returns the key. Like client-rust, it sends no max_commit_ts. A new leader needs two phases at first."""
        def attempt():
            start = self.now()
            key = prefix + str(start).encode()
            answer = self.call('KvPrewrite', (2, wire.message((2, key), (3, b'v'))), (3, key), (4, start), (5, 3000),
                               (13, 1))
            return key if 4 in answer else None
        return wait_until('a commit in one phase', attempt)

    def test_a_request_from_the_future_is_rejected_and_later_commits_are_visible(self):
        self.commit_in_one_phase(b'before')
        future = self.now() + DAY
        for method, error_field, fields in (('KvGet', 2, [(2, b'k'), (3, future)]),
                                            ('KvBatchGet', 5, [(3, future)]),
                                            ('KvScanLock', 2, [(2, 1 << 63)]),
                                            ('KvCheckTxnStatus', 2, [(2, b'k'), (3, 1), (5, future)])):
            with self.subTest(method=method):
                error = wire.fields(self.call(method, *fields)[error_field][0])
                self.assertIn(b'ahead of the timestamp oracle', error[ABORT][0])
                key = self.commit_in_one_phase(method.encode())
                self.assertEqual(self.call('KvGet', (2, key), (3, self.now())).get(3), [b'v'])

    def test_the_latest_timestamp_and_a_small_drift_are_served(self):
        key = self.commit_in_one_phase(b'k')
        for timestamp in (2**64 - 1, self.now() + (30_000 << 18)):
            self.assertEqual(self.call('KvGet', (2, key), (3, timestamp)).get(3), [b'v'])
