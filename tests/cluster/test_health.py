"""`status`, `node list`, the status port and the metrics agree on health, and /readyz follows the replicas."""
import concurrent.futures
import json
import os
import pathlib
import shutil
import urllib.error

import releases
from features import without
from harness import NEWEST_VERSION, ClusterTest, endpoints, free_port, page, run, wait_until

COMMANDS = (('status',), ('status', '--json'), ('node', 'list'), ('node', 'list', '--json'))


def exit_codes(at):
    return {run(*command, at=at).returncode for command in COMMANDS}


def kinds(at):
    return {problem['kind'] for problem in json.loads(run('status', '--json', at=at).stdout)['problems']}


def is_ready(node):
    try:
        return page(node.status_port, '/readyz') == b'ok\n'
    except (urllib.error.URLError, ConnectionError):
        return False


class Health(ClusterTest):
    def start(self, nodes):
        for node in nodes:
            node.status_port = free_port()
            node.start()
        for node in nodes:
            node.await_listening()
        return nodes

    def await_healthy(self, at):
        wait_until('all commands to say healthy', lambda: exit_codes(at) == {0})

    def test_status_waits_for_health_but_not_forever(self):
        nodes = self.cluster()
        at = endpoints(nodes)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = pool.submit(run, 'status', '--wait', '2m', at=at)
            self.assertEqual(run('status', '--wait', '1s', '--timeout', '1s', at=at).returncode, 3)
            self.start(nodes[:1])
            wait_until('the reason of n1', lambda: 'majority' in run('status', at=at).stderr)
            self.start(nodes[1:])
            self.assertIn('3 of 3 responding', self.assert_ok(waiting.result()).stdout)
        nodes[2].kill()
        self.assertEqual(run('status', '--wait', '1s', at=at).returncode, 4)

    def test_a_single_node_is_healthy_until_more_replicas_are_expected(self):
        first, = self.start([self.node('first')])
        self.await_healthy(first.address)
        wait_until('n1 to be ready', lambda: is_ready(first))
        second, = self.start([self.node('second', '--join', first.address, name='n2')])
        wait_until('only the replicas to be missing', lambda: kinds(first.address) == {'under_replicated'})
        self.assertEqual(exit_codes(first.address), {4})
        self.assertIn('only 1 of 3 replicas', run('node', 'list', at=first.address).stdout)
        wait_until('n2 to be ready', lambda: is_ready(second))
        self.assert_ok(run('node', 'replicas', '1', at=first.address))
        self.await_healthy(first.address)

    def test_a_single_node_that_is_told_to_keep_three_replicas_is_not_healthy(self):
        node = self.serving()
        self.assert_ok(run('node', 'replicas', '3', at=node.address))
        self.assertEqual(exit_codes(node.address), {4})

    def test_files_that_are_deleted_under_a_running_node_are_reported(self):
        patterns = ('wal/*.log', 'kv/MANIFEST-*', 'IDENTITY', 'no such file')
        nodes = self.start([self.node(f'data{i}') for i in range(len(patterns))])
        for node, pattern in zip(nodes, patterns):
            # The node rewrites IDENTITY when the version rises.
            wait_until('the cluster version', lambda: (node.status() or {}).get('cluster_version') == NEWEST_VERSION)
            wait_until('the node to be ready', lambda: is_ready(node))
            for path in pathlib.Path(node.directory).glob(pattern):
                path.unlink()
        for node in nodes[:-1]:
            wait_until('the deleted file to be noticed', lambda: kinds(node.address) == {'files_deleted'})
            self.assertEqual(exit_codes(node.address), {4})
            wait_until('the node not to be ready', lambda: not is_ready(node))
            self.assertIn('cannot restart', run('node', 'can-stop', node.address, at=node.address).stderr)
        self.await_healthy(nodes[-1].address)

    def test_a_node_that_waits_for_the_other_founders_says_so_from_any_endpoint(self):
        nodes = self.cluster()
        nodes[1].start()
        wait_until('the reason', lambda: 'Node n1 does not answer' in run('status', at=endpoints(nodes)).stderr)

    def test_too_few_replicas_and_dead_nodes(self):
        nodes = self.start(self.cluster())
        at = endpoints(nodes)
        self.await_healthy(at)
        wait_until('the metric', lambda: b'\nrutile_healthy 1\n' in page(nodes[0].status_port, '/metrics'))

        self.assert_ok(run('node', 'replicas', '5', at=at))
        wait_until('all commands to report it', lambda: exit_codes(at) == {4})
        self.assertIn('only 3 of 5 replicas', run('status', at=at).stdout)
        for node in nodes:
            wait_until('the metric', lambda: b'rutile_health_problems{kind="under_replicated"} 1\n'
                       in page(node.status_port, '/metrics'))
            self.assertFalse(json.loads(page(node.status_port, '/cluster'))['healthy'])
            self.assertFalse(json.loads(page(node.status_port, '/status'))['health']['healthy'])
        self.assert_ok(run('node', 'replicas', '3', at=at))

        nodes[2].kill()
        self.assertEqual(exit_codes(at), {4})
        wait_until('the replicas to be missed', lambda: 'under_replicated' in kinds(at))
        wait_until('the survivors to be ready', lambda: is_ready(nodes[0]) and is_ready(nodes[1]))

        nodes[1].kill()
        self.assertEqual(exit_codes(nodes[0].address), {4})
        wait_until('the majority to be missed', lambda: {'placement_unavailable', 'region_unavailable'} <= kinds(at))
        wait_until('n1 not to be ready', lambda: not is_ready(nodes[0]))
        self.assertEqual(page(nodes[0].status_port, '/livez'), b'ok\n')
        self.assertEqual(exit_codes(nodes[0].address), {4})

    def test_a_node_with_an_empty_disk_is_ready_only_when_another_may_stop(self):
        nodes = self.start(self.cluster())
        self.await_healthy(endpoints(nodes))
        self.assert_ok(run('put', 'k', 'v', at=endpoints(nodes)))
        nodes[2].kill()
        shutil.rmtree(nodes[2].directory)
        nodes[2].start()
        wait_until('n3 to be ready', lambda: is_ready(nodes[2]))
        nodes[0].kill()
        self.assert_ok(run('put', 'k', 'w', '--timeout-ms', '60000', at=endpoints(nodes[1:])))

    @without('tiny-regions')  # The test chooses its own region size.
    def test_node_list_counts_the_data_of_small_regions(self):
        node = self.serving('data', '--region-bytes', '65536')
        rows = ''.join(f'row{i:04}\t{os.urandom(500).hex()}\n' for i in range(500))
        self.assert_ok(run('batch-put', '-', at=node.address, stdin=rows))
        node.stop()  # This flushes the memtable, whose size RocksDB estimates at random.
        node.start().await_serving()
        wait_until('a size', lambda: json.loads(run('node', 'list', '--json', at=node.address).stdout)
                   ['nodes'][0]['bytes'] > len(rows) / 4)

    def test_a_rolling_upgrade_can_wait_for_health_and_readiness(self):
        previous = releases.binary()
        nodes = self.cluster()
        for node in nodes:
            node.program = previous
        at = endpoints(self.start(nodes))
        self.await_healthy(at)
        for node in nodes:
            node.stop()
            self.assertEqual(exit_codes(at), {4})
            node.program = None
            node.start()
            wait_until(f'{node.name} to be ready', lambda: is_ready(node))
            self.await_healthy(at)
            status = run('status', at=at).stdout
            self.assertEqual('runs an earlier release' in status, node is not nodes[-1])
            self.assertEqual(status.count('  version older\n'), len(nodes) - 1 - nodes.index(node), status)
