"""One node of a cluster is below its disk reserve."""
import json

from harness import ClusterTest, endpoints, run, wait_until

NO_SPACE = ('--disk-reserve-bytes', str(10**15))


class OneFullNode(ClusterTest):
    def setUp(self):
        super().setUp()
        self.nodes = self.cluster()
        self.nodes[2].flags += NO_SPACE
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.await_listening()
        self.at = endpoints(self.nodes)
        wait_until('every node to know of the full disk',
                   lambda: all(self.listed('n3', node.address).get('disk') == 'almost full' for node in self.nodes))

    def listed(self, name, at=None):
        result = run('node', 'list', '--json', at=at or self.at)
        nodes = json.loads(result.stdout)['nodes'] if result.stdout.startswith('{') else []
        return next((node for node in nodes if node['name'] == name), {})

    def test_a_drain_avoids_the_full_node_and_says_why_it_is_stuck(self):
        wait_until('a write', lambda: run('put', 'k', 'v', at=self.at).returncode == 0)
        wait_until('the drain of n1', lambda: run('node', 'drain', 'n1', at=self.at).returncode == 0)
        wait_until('n2 to lead', lambda: self.listed('n2').get('leaders') == 1)
        self.assert_ok(run('put', 'k', 'w', at=self.at))

        def stuck_drain():
            result = run('node', 'drain', 'n2', '--wait-seconds', '2', at=self.at)
            return result if 'does not move' in result.stdout else None

        result = wait_until('the drain of n2 to be stuck', stuck_drain)
        self.assertNotEqual(result.returncode, 0)
        reason = 'no other node can lead it: n1 is draining, the disk of n3 is almost full'
        self.assertIn(reason, result.stdout)
        self.assertIn(reason, result.stderr)
        self.assertIn(reason, run('node', 'list', at=self.at).stdout)
        self.assert_ok(run('get', 'k', at=self.at), 'w\n')
