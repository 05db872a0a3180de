"""The Raft log stays within its bound while a peer is down, and is long enough for an ordinary restart."""
import os
import random
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import wire
from features import without
from harness import ClusterTest, wait_until
from routed import Client

MIB = 1 << 20
REGIONS, REGION_KEYS, VALUE_BYTES = 8, 32, 8 << 10
DATA_BYTES = REGIONS * REGION_KEYS * VALUE_BYTES


# The client speaks API v1, and the tests need regions that do not split.
@without('keyspaces', 'tiny-regions')
class LogBound(ClusterTest):
    def start(self, *flags):
        self.nodes = self.serving_cluster(*flags)
        self.client = self.enterContext(Client(self.nodes))
        wire.split_and_await_routes(self.nodes[0].address, [f'{region}/' for region in range(1, REGIONS)])
        self.rounds, self.expected = 0, {}
        self.overwrite()
        # A replica that has missed a split is created from a snapshot.
        for node in self.nodes:
            self.assert_has_all_data(node)
        return self.nodes[2]

    def overwrite(self):
        """Replaces all values with incompressible ones, and adds a key to each region that is never overwritten."""
        keys = [b'%d/%02d' % (region, i) for region in range(REGIONS) for i in range(REGION_KEYS)]
        pairs = {key: random.randbytes(VALUE_BYTES) for key in keys}
        pairs |= {b'%d/round%d' % (region, self.rounds): b'written' for region in range(REGIONS)}
        self.client.put(sorted(pairs.items()))
        self.expected |= pairs
        self.rounds += 1

    def assert_has_all_data(self, node):
        found = dict(self.client.scan(b'0', b'9', store=wait_until('the status', node.status)['store_id']))
        self.assertEqual([key for key in found | self.expected if found.get(key) != self.expected.get(key)], [])

    @staticmethod
    def last_snapshot_time(node):
        """A node receives each snapshot into a file of this directory."""
        return os.stat(os.path.join(node.directory, 'snapshot')).st_mtime_ns

    def test_the_log_stays_bounded_while_a_node_is_stopped_and_snapshots_bring_it_back(self):
        bound = 16 * MIB
        stopped = self.start('--log-disk-bytes', str(bound))
        self.assertEqual(stopped.stop(), 0)
        before = self.last_snapshot_time(stopped)
        for _ in range(6):
            for _ in range(bound // DATA_BYTES):
                self.overwrite()
            # Writes do not wait for the flush that lets the log shrink, so a slow machine may overshoot for a while.
            wait_until('the logs to fit the bound', lambda: all(one.disk_bytes('wal*') <= bound for one in self.nodes))
        self.assert_has_all_data(stopped.start().await_serving())
        self.assertNotEqual(self.last_snapshot_time(stopped), before)
        # The others have given up entries, so they must find everything else in their engines.
        for node in self.nodes[:2]:
            node.kill()
        for node in [node.start() for node in self.nodes[:2]]:
            self.assert_has_all_data(node.await_serving())

    def test_a_restart_under_load_catches_up_without_snapshots(self):
        restarted = self.start()
        before = self.last_snapshot_time(restarted)
        for how in (signal.SIGTERM, signal.SIGKILL):
            restarted.stop(how)
            for _ in range(24 * MIB // DATA_BYTES):  # This is more than a memtable, so the others flush.
                self.overwrite()
            is_ready = threading.Event()
            with ThreadPoolExecutor(1) as pool:
                load = pool.submit(self.overwrite_until, is_ready)
                try:
                    restarted.start().await_log('node is ready')
                finally:
                    is_ready.set()
                load.result()
            self.assert_has_all_data(restarted)
            self.assertEqual(self.last_snapshot_time(restarted), before, f'a snapshot followed {how.name}')

    def overwrite_until(self, event):
        """It stops at a tenth of the default bound, which a slow restart would otherwise exceed."""
        for _ in range(100 * MIB // DATA_BYTES):
            self.overwrite()
            if event.wait(0.05):
                return
