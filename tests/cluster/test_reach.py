"""Any node's address is enough, and one that is silent costs a command little of its time."""
import signal

from features import without
from harness import ClusterTest, await_leader, endpoints, run, wait_until


class Reach(ClusterTest):
    def start(self, *flags):
        nodes = self.cluster(*flags)
        for node in nodes:
            node.start()
        for node in nodes:
            node.await_serving()
        return nodes

    def start_with_a_key(self):
        nodes = self.start()
        self.assert_ok(run('put', 'k', 'v', '--timeout-ms', '30000', at=endpoints(nodes)))
        return nodes

    @without('keyspaces')
    def test_the_address_of_any_one_node_does_for_everything(self):
        nodes = self.start('--api-version', 'v2')
        self.assert_ok(run('keyspace', 'create', 'k1', '--timeout-ms', '30000', at=endpoints(nodes)))
        wait_until('all nodes to be ready', lambda: run('status', at=endpoints(nodes)).returncode == 0)
        for node in nodes:
            at = node.address
            self.assert_ok(run('txn', '--keyspace', 'k1', at=at, stdin='put k v\nget k\n'))
            self.assert_ok(run('put', 'r', 'v', '--keyspace', 'k1', at=at))
            self.assertIn('k1', run('keyspace', 'list', at=at).stdout)
            self.assert_ok(run('gc', '--api-version', 'v2', at=at))
            self.assert_ok(run('gc', '--life-ms', '1s', at=at))
            wait_until('health', lambda: run('status', at=at).returncode == 0)

    def test_a_frozen_node_does_not_eat_the_time_of_the_others(self):
        nodes = self.start_with_a_key()
        self.addCleanup(lambda: nodes[0].process.send_signal(signal.SIGCONT))
        nodes[0].process.send_signal(signal.SIGSTOP)
        # The others may have to elect leaders.
        self.assert_ok(run('put', 'k', 'w', '--timeout-ms', '30000', at=endpoints(nodes[1:])))
        self.assert_ok(run('txn', '--timeout-ms', '30000', at=endpoints(nodes[1:]), stdin='put t v\n'))
        for command in (['get', 'k'], ['txn']):
            # A command that waits for the frozen node until the limit fails.
            self.assert_ok(run(*command, '--timeout-ms', '30000', at=endpoints(nodes), stdin='get t\n'))
        # `status` is about the frozen node, too, and waits for it.
        self.assertEqual(run('status', '--timeout-ms', '3000', at=endpoints(nodes)).returncode, 4)

    def test_the_time_limit_holds_when_nobody_answers(self):
        nodes = self.start_with_a_key()
        for node in nodes:
            node.process.send_signal(signal.SIGSTOP)
            self.addCleanup(node.process.send_signal, signal.SIGCONT)
        for command in (['get', 'k'], ['txn'], ['cas', 'k', 'w', '--expect', 'v']):
            result = run(*command, '--timeout-ms', '2000', at=endpoints(nodes), stdin='get t\n')
            self.assertNotEqual(result.returncode, 0)
            self.assertRegex(result.stderr, 'after [0-9]+ ms|in time', command)

    def test_a_swap_goes_on_when_the_leader_is_gone(self):
        nodes = self.start_with_a_key()
        await_leader(nodes).kill()
        # Nobody has taken it up there: it is no question what became of it.
        self.assert_ok(run('cas', 'k', 'w', '--expect', 'v', '--timeout-ms', '30000', at=endpoints(nodes)),
                       'swapped\n')
