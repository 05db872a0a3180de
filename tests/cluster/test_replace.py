"""An empty node replaces the store that had its name or address, and never one that is running or needed."""
import json
import os
import shutil
import signal

import releases
from harness import PATIENCE_SECONDS, ClusterTest, endpoints, run, wait_until

ROWS = ''.join(f'row{i:03}\t{i}\n' for i in range(100))


class Replace(ClusterTest):
    def start(self, *flags):
        self.nodes = self.serving_cluster(*flags)
        self.at = endpoints(self.nodes)
        self.assert_ok(run('batch-put', '-', '--timeout-ms', '60000', at=self.at, stdin=ROWS))
        wait_until('a healthy cluster', lambda: run('status', at=self.at).returncode == 0)
        # Joining needs cluster version 3, and a leader raises the version only after it has heard from every node.
        wait_until('the cluster version',
                   lambda: all((node.status() or {}).get('cluster_version', 0) >= 3 for node in self.nodes))

    def stores(self):
        """Returns {name: node} as `node list` has it."""
        listed = run('node', 'list', '--json', at=self.at).stdout
        return {node['name']: node for node in json.loads(listed)['nodes']} if listed else {}

    def successor(self, old, name):
        """Returns an empty node at the address of `old`, not started yet."""
        return self.node('new', '--join', self.nodes[0].address, name=name, port=old.port)

    def assert_has_rows(self, at):
        self.assert_ok(run('scan', 'row', 'rox', '--timeout-ms', '60000', at=at), ROWS)

    def assert_exits(self, node, *words):
        self.assertEqual(node.start().process.wait(timeout=PATIENCE_SECONDS), 1, node.output())
        for word in words:
            self.assertIn(word, node.output())

    def test_a_founder_with_a_new_disk_is_replaced_by_its_usual_start_command(self):
        self.start()
        first, _, third = self.nodes
        self.assert_ok(run('node', 'label', 'n3', 'disk=ssd', at=self.at))
        third.kill()
        self.assert_error(run('node', 'remove', 'n3', at=self.at), 1, 'rutile serve --name n3 --join')
        os.rename(third.directory, self.path('old-disk'))
        third.start().await_serving()
        self.assertIn('replaces a store', third.output())
        self.assertNotIn('clock', third.output())
        report = json.loads(run('status', '--json', at=self.at).stdout)
        for problem in report['problems']:
            if 'has its address now' in problem['what']:
                self.assertIn('wait until its replicas are replaced', problem['do'])
        answers = [node['status'] for node in report['nodes']]
        stores = [status['store_id'] for status in answers if status]
        self.assertEqual(len(stores), len(set(stores)), 'the successor is also shown as the old store')
        wait_until('the old store to be removed', lambda: set(self.stores()) == {'n1', 'n2', 'n3'})
        self.assertGreaterEqual(self.stores()['n3']['store_id'], 1000)
        self.assertEqual(self.stores()['n3']['labels'], {'disk': 'ssd'})
        wait_until('health', lambda: run('status', at=self.at).returncode == 0)

        third.kill()
        self.assert_exits(self.node('old-disk', *third.flags, name='n3', port=third.port), 'was removed from cluster')
        # The new store restarts with the founders' list, and votes in placement and in the region.
        third.start().await_listening()
        first.kill()
        self.assert_ok(run('put', 'k', 'v', '--timeout-ms', '60000', at=self.at))
        self.assert_has_rows(self.at)

    def test_a_dead_node_is_replaced_by_one_with_another_name_and_address(self):
        self.start()
        self.nodes[2].kill()
        self.assert_error(run('node', 'remove', 'n3', at=self.at), 1, 'rutile node replace n3')
        new = self.node('new', '--join', self.nodes[0].address, name='n4').start().await_listening()
        self.assert_ok(run('node', 'replace', 'n3', 'n4', at=self.at))
        self.assert_has_rows(new.address)
        self.assert_exits(self.nodes[2], 'was removed from cluster')

    def test_a_disk_is_replaced_during_a_rolling_upgrade(self):
        previous = releases.binary()
        first, _, third = self.nodes = self.cluster()
        for node in self.nodes:
            node.program = previous
            node.start()
        self.at = endpoints([node.await_listening() for node in self.nodes])
        self.assert_ok(run('batch-put', '-', '--timeout-ms', '60000', at=self.at, stdin=ROWS))
        wait_until('the cluster version', lambda: (first.status() or {}).get('cluster_version') == 5)
        first.stop()
        first.program = None
        # Its queries at the start must not change what the old nodes know about it.
        first.start().await_listening()
        third.kill()
        self.successor(third, 'n3').start().await_listening()
        wait_until('the new store to vote', lambda: self.stores()['n3']['is_placement_member'])
        self.assert_has_rows(self.at)

    def test_a_node_whose_process_exists_is_not_replaced(self):
        self.start()
        third = self.nodes[2]
        join = ('--join', self.nodes[0].address)
        self.assert_error(self.refused(*join, '--name', 'n3'), 1, 'the cluster has a node n3', 'is running')
        self.assert_error(self.refused(*join, '--name', 'n4', listen=third.address), 1, 'is running')
        third.process.send_signal(signal.SIGSTOP)
        self.addCleanup(third.process.send_signal, signal.SIGCONT)
        self.assert_error(self.refused(*join, '--name', 'n3'), 1, 'without answering')
        self.at = self.nodes[0].address
        self.assertEqual({name: node['state'] for name, node in self.stores().items()},
                         dict.fromkeys(('n1', 'n2', 'n3'), 'serving'))

    def test_the_only_copy_is_not_given_up_and_its_disk_can_come_back(self):
        self.start('--replicas', '1')
        holder = self.nodes.pop(0)
        wait_until('the route', lambda: self.stores()['n1']['leaders'] > 0)
        holder.kill()
        self.assert_exits(self.successor(holder, 'n4'), 'still needed', 'region 2', 'rutile recover n1')
        self.assert_has_rows(holder.start().await_listening().address)
        self.assertEqual(set(self.stores()), {'n1', 'n2', 'n3'})

    def test_a_replacement_waits_for_a_majority_without_the_old_store(self):
        self.start()
        _, second, third = self.nodes
        second.kill()
        third.kill()
        shutil.rmtree(third.directory)
        new = self.successor(third, 'n4').start()
        wait_until('the explanation', lambda: 'or start n2' in new.output())
        self.assertIn('rutile recover n3 n2', new.output())
        wait_until('the node to tell callers', lambda: 'rutile recover' in run('status', at=new.address).stderr)
        second.start()
        new.await_listening()
        self.assertEqual(self.stores()['n3']['state'], 'leaving')
        self.assert_has_rows(self.at)
