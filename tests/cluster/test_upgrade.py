"""A cluster goes from a released program to this one and back, node by node, while it serves."""
import shutil
import threading

import releases
from features import without
from harness import NEWEST_VERSION, ClusterTest, endpoints, run, wait_until

BATCH = 20


class Writer(threading.Thread):
    """Writes batch after batch, and keeps count of what was acknowledged."""

    def __init__(self, at):
        super().__init__()
        self.at = at
        self.ended = threading.Event()
        self.failed = None
        self.batches = 0

    def run(self):
        while not self.ended.is_set():
            written = run('batch-put', '-', at=self.at, stdin=self.rows(self.batches))
            if written.returncode:
                self.failed = written.stderr
                return
            self.batches += 1

    @staticmethod
    def rows(batch):
        return ''.join(f'row{batch:06}-{i:02}\tvalue {batch}\n' for i in range(BATCH))

    def end(self):
        self.ended.set()
        self.join()


class Upgrade(ClusterTest):
    def start_release(self, commit):
        self.released = releases.binary(commit)
        self.nodes = self.cluster()
        self.flags = self.nodes[0].flags
        for node in self.nodes:
            node.program = self.released
            node.start()
        for node in self.nodes:
            node.await_listening()

    def replace(self, program, *flags):
        """Each node by itself goes on with another program."""
        for node in self.nodes:
            node.stop()
            node.program, node.flags = program, (*self.flags, *flags)
            node.start().await_listening()
            wait_until(f'{node.name} to have all that the others have', lambda at=node: self.is_whole(at))

    def is_whole(self, node):
        """Whether it follows or leads in all regions, with all that was committed."""
        status = node.status()
        return bool(status and status['replicas']) and all(
            replica['leader'] and replica['applied'] + 50 > replica['committed'] > 0 for replica in status['replicas'])

    @without('encryption', 'access', 'tiny-regions')  # The first release lacks these.
    def test_there_and_back_under_load(self):
        self.start_release(releases.FIRST)
        at = endpoints(self.nodes)
        writer = Writer(at)
        writer.start()
        self.addCleanup(writer.end)

        self.replace(None, '--cluster-version', '1')
        self.assertEqual(self.nodes[0].status()['cluster_version'], 1)
        self.assert_error(run('region', 'split', '2', at=at), 1, 'held at version 1 by node n')

        self.replace(self.released)
        self.replace(None, '--region-bytes', '20000')
        wait_until('the version to rise', lambda: self.nodes[0].status()['cluster_version'] > 1)
        wait_until('the region to be cut by itself', lambda: len(self.nodes[0].status()['replicas']) > 2)
        writer.end()
        self.assertIsNone(writer.failed)
        self.assertGreater(writer.batches, 0)
        written = ''.join(Writer.rows(batch) for batch in range(writer.batches))
        self.assert_ok(run('scan', 'row', 'rox', '--limit', str(len(written)), at=at), written)

    def test_a_hold_keeps_an_upgrade_reversible_under_load_until_it_is_finalized(self):
        self.start_release(releases.LAST)
        at = endpoints(self.nodes)
        for node in self.nodes:
            wait_until('version 7', lambda: (node.status() or {}).get('cluster_version') == 7)
        writer = Writer(at)
        writer.start()
        self.addCleanup(writer.end)
        self.assertIn('version 7, held', self.assert_ok(run('upgrade', 'hold', at=at)).stdout)
        for program in (None, self.released, None):
            self.replace(program)
            self.assertIn('version 7, held', self.assert_ok(run('upgrade', 'show', at=at)).stdout)
        wait_until('all nodes to count', lambda: 'all nodes' in run('upgrade', 'show', at=at).stdout)
        self.assertIn(f'version {NEWEST_VERSION}', self.assert_ok(run('upgrade', 'finalize', at=at)).stdout)
        writer.end()
        self.assertIsNone(writer.failed)
        written = ''.join(Writer.rows(batch) for batch in range(writer.batches))
        self.assert_ok(run('scan', 'row', 'rox', at=at), written)

    def test_a_cluster_of_version_5_keeps_its_id_and_then_survives_a_wiped_node(self):
        self.start_release(releases.PREVIOUS)
        at = endpoints(self.nodes)
        self.assert_ok(run('put', 'k', 'v', at=at))
        cluster = self.nodes[0].status()['cluster_id']
        self.replace(None, '--cluster-version', '5')
        self.replace(self.released)
        self.replace(None)
        wait_until('a healthy cluster', lambda: run('status', at=at).returncode == 0)

        wiped = self.nodes[0]
        wiped.kill()
        shutil.rmtree(wiped.directory)
        wiped.start().await_listening()
        wait_until('a healthy cluster', lambda: run('status', at=at).returncode == 0)
        self.assertEqual(wiped.status()['cluster_id'], cluster)
        self.assert_ok(run('get', 'k', at=at), 'v\n')


class Rollback(ClusterTest):
    def await_version(self, node, version=NEWEST_VERSION):
        wait_until(f'version {version}', lambda: (node.status() or {}).get('cluster_version') == version)

    def assert_refuses(self, node, reason, commit=releases.LAST_UNGUARDED):
        node.program = releases.binary(commit)
        node.start()
        wait_until('the release to exit', lambda: not node.running())
        self.assertNotEqual(node.process.returncode, 0)
        self.assertRegex(node.output(), reason)
        node.program = None

    def test_is_possible_until_the_version_rises_and_then_refused(self):
        node = self.serving('data', '--cluster-version', '6')
        self.await_version(node, 6)
        node.stop()
        node.program, node.flags = releases.binary(releases.LAST_UNGUARDED), ()
        self.assert_ok(run('put', 'k', 'v', at=node.start().await_listening().address))
        node.stop()
        node.program = None
        self.await_version(node.start())
        node.kill()
        for commit in (releases.LAST_UNGUARDED, releases.PREVIOUS):
            self.assert_refuses(node, 'has format 4', commit)
        self.assert_ok(run('get', 'k', at=node.start().await_listening().address), 'v\n')
        self.assert_refuses(self.node('joiner', '--join', node.address, name='n2'), 'run a newer binary')

    def test_is_refused_on_a_node_that_was_down_while_the_version_rose(self):
        leader, pinned, absent = self.cluster()
        pinned.flags += ('--cluster-version', '6')
        for node in [node.start() for node in (leader, pinned, absent)]:
            self.await_version(node, 6)
        absent.stop()
        pinned.stop()
        pinned.flags = leader.flags
        pinned.start().await_listening()
        peer = next(one['peer'] for one in leader.status()['replicas'] if one['region'] == 1)

        def has_risen():
            # Only the node that kept running knows which version the absent one supports.
            run('region', 'transfer-leader', '1', str(peer), at=leader.address)
            return leader.status()['cluster_version'] == NEWEST_VERSION
        wait_until('the version to rise', has_risen)
        # The release stops at whatever it cannot read first, which may be an entry of any region.
        self.assert_refuses(absent, 'unknown kind 17|unknown mutation|required-cluster-version')
        self.await_version(absent.start())
