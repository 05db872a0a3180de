"""Nodes join a cluster that runs, are drained and removed, and restart one after the other under load."""
import json
import os
import pathlib
import signal
import socket
import subprocess
import time

import harness
from features import without
from harness import ClusterTest, endpoints, run, wait_until
from test_statistics import request
from wire import call, fields, message

AHEAD_SECONDS = 3600


class Join(ClusterTest):
    def start(self, *flags):
        self.nodes = self.cluster(*flags)
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.await_serving()
        self.at = endpoints(self.nodes)
        self.rows = ''.join(f'row{i:04}\t{i}\n' for i in range(500))
        self.assert_ok(run('batch-put', '-', at=self.at, stdin=self.rows))
        for key in ('row0100', 'row0200', 'row0300'):
            self.assert_ok(run('region', 'split', '2', '--at', key, at=self.at))

    def joining(self, name, *flags, **named):
        """A new node that knows one of the others, not started yet."""
        return self.node(name, '--join', self.nodes[1].address, *flags, name=name, **named)

    def listed(self, at=None):
        """{name: what the cluster says of the node}"""
        return {node['name']: node for node in self.described(at or self.at)['nodes']}

    def moves(self, at):
        return self.described(at)['moves_under_way']

    def described(self, at):
        answer = run('node', 'list', '--json', at=at)
        self.assertIn(answer.returncode, (0, 4), answer.stderr)
        return json.loads(answer.stdout)

    def assert_all_there(self, at):
        self.assert_ok(run('scan', 'row', 'rox', '--limit', '1000', at=at), self.rows)

    def test_a_new_machine_takes_the_place_of_an_old_one(self):
        self.start()
        new = self.joining('n4').start().await_listening()
        self.assertIn('n4', self.listed(at=new.address))
        # With the directory alone: the flag is for the first start.
        new.stop()
        new.flags = ()
        new.start().await_listening()
        self.assert_all_there(new.address)

        old = self.nodes[0]
        self.assert_ok(run('node', 'drain', old.name, at=self.at))
        self.assertEqual(self.listed()[old.name]['leaders'], 0)
        removed = self.assert_ok(run('node', 'replace', old.name, 'n4', at=self.at))
        self.assertRegex(removed.stdout, r'n1: \d+ regions with .* left')
        self.assertEqual(set(self.listed()), {'n2', 'n3', 'n4'})
        wait_until('n4 to have all regions', lambda: self.listed()['n4']['regions'] == 4)
        self.assert_all_there(new.address)

        # It stops by itself, and stays out.
        wait_until('n1 to stop', lambda: not old.running())
        self.assertIn('was removed from the cluster', old.output())
        old.start()
        self.assertEqual(old.process.wait(timeout=harness.PATIENCE_SECONDS), 1)
        self.assertIn('was removed from cluster', old.output())
        # Clients that know only addresses of those who have gone and one that was there find the others.
        self.assert_all_there(f'{old.address},{self.nodes[2].address}')
        # Its name and its machine are free again, in a new directory.
        again = self.joining('n1', port=old.port)
        again.directory += '-again'
        again.start().await_listening()
        self.assertEqual(set(self.listed()), {'n1', 'n2', 'n3', 'n4'})

    def refusal(self, *flags, data='other'):
        """What a node is told that must not join."""
        return self.refused('--join', self.nodes[0].address, *flags, data=data)

    @without('keyspaces')
    def test_who_cannot_join_is_told_why(self):
        self.start()
        self.assert_error(self.refusal('--name', 'n2'), 1, 'the cluster has a node n2', '--name')
        taken = self.nodes[1].address
        self.assert_error(self.refusal('--name', 'n9', '--advertise', taken), 1, taken, '--listen')
        self.assert_error(self.refusal('--name', 'n9', '--api-version', 'v2'), 1, 'API version', 'v1')
        other = self.serving('elsewhere')
        other.stop()
        self.assert_error(self.refusal(data='elsewhere'), 1, 'belongs to cluster')
        # Nothing of it has stayed.
        self.assertEqual(set(self.listed()), {'n1', 'n2', 'n3'})

    def test_one_working_address_is_enough(self):
        first = self.serving('first')
        port = harness.free_port()
        # A socket that is never read behaves like a frozen node.
        with socket.create_server(('127.0.0.1', 0)) as frozen:
            useless = [f'127.0.0.1:{one}' for one in (port, frozen.getsockname()[1], harness.free_port())]
            new = self.node('new', '--join', ','.join([*useless, first.address]), name='n2', port=port)
            new.start().await_serving()
        self.assertIn('n2', self.listed(at=first.address))
        self.assert_error(self.refused('--join', f'{first.address},,{new.address}'), 2, '--join')

    def test_a_node_that_joined_gets_no_made_up_identity(self):
        first = self.serving('first')
        self.serving('data', '--join', first.address, name='n2').kill()
        os.remove(self.path('data/IDENTITY'))
        self.assert_error(self.refused('--name', 'n2', '--restore-identity'), 1, 'one of several nodes', 'node remove')

    @without('encryption')
    def test_a_node_without_the_state_of_placement_serves_no_keys(self):
        self.start()
        for node in self.nodes:
            node.kill()
        # A reset engine lacks that state for as long as the other nodes are down, unlike a node that joins.
        reset = self.nodes[2]
        for manifest in pathlib.Path(reset.directory).glob('kv/MANIFEST-*'):
            manifest.write_bytes(b'damaged' * 100)
        reset.start().await_log('waiting for the placement snapshot')
        self.assertEqual(call(reset.address, '/tikvpb.Tikv/RawGet', b''), b'')
        self.assertNotEqual(request(reset, 'GET', '/pd/api/v1/stores')[0], 401)
        for node in self.nodes[:2]:
            node.start()
        wait_until('a response', lambda: call(reset.address, '/tikvpb.Tikv/RawGet', b''))
        self.assert_all_there(self.at)

    def test_a_clock_that_is_off_is_told(self):
        self.start()
        wall_ms = int((time.time() + AHEAD_SECONDS) * 1000)
        request = message((1, b'n9'), (2, b'127.0.0.1:1'), (4, 1000), (5, wall_ms))
        answer = fields(call(self.nodes[0].address, '/rutile.Node/Join', request))
        self.assertNotIn(1, answer)
        self.assertRegex(answer[8][0].decode(), r'the clock of this node is 3\d\d\d s ahead')

    def test_what_the_others_could_not_bear_is_refused(self):
        self.start()
        self.assert_error(run('node', 'remove', 'n1', at=self.at), 1, 'replicas', 'join')
        self.assert_error(run('node', 'remove', 'n7', at=self.at), 1, 'there is no node n7')
        self.assert_ok(run('node', 'drain', 'n1', at=self.at))
        self.assert_ok(run('node', 'drain', 'n2', at=self.at))
        wait_until('n3 to lead all regions',
                   lambda: [self.listed()[name]['leaders'] for name in ('n1', 'n2', 'n3')] == [0, 0, 4])
        self.assert_error(run('node', 'drain', 'n3', at=self.at), 1, 'no other node')
        self.assert_ok(run('node', 'resume', 'n1', at=self.at))
        wait_until('n1 to serve', lambda: self.listed()['n1']['state'] == 'serving')

    def test_a_node_on_its_own_becomes_a_cluster(self):
        first = self.serving('first', name='a')
        self.assert_ok(run('put', 'hello', 'world', at=first.address))
        nodes = [first]
        for name in ('b', 'c'):
            nodes.append(self.node(name, '--join', first.address, name=name).start().await_listening())
        wait_until('all to have the data', lambda: self.moves(at=first.address) == 0 and all(
            node['regions'] == 1 for node in self.listed(at=first.address).values()))
        wait_until('placement to have three members', lambda: all(
            node['is_placement_member'] for node in self.listed(at=first.address).values()))

        def voters(node):
            return [sum(member['role'] == 'voter' for member in replica['members'])
                    for replica in node.status()['replicas']]
        # Placement counts a replica while it is still a learner.
        wait_until('all to vote in both regions', lambda: all(voters(node) == [3, 3] for node in nodes))
        first.kill()
        self.assert_ok(run('get', 'hello', at=endpoints(nodes[1:])), 'world\n')

    @without('keyspaces')  # `rutile bench` writes keys of API V1.
    def test_a_rolling_restart_shows_clients_no_error(self):
        self.start()
        load = subprocess.Popen([harness.binary, 'bench', '--endpoint', self.at, '--workload', 'mixed', '--rate', '500',
                                 '--duration', '25', '--json'], stdout=subprocess.PIPE, text=True)
        self.addCleanup(lambda: load.poll() is None and load.kill())
        for node in self.nodes:
            time.sleep(2)  # Of undisturbed load.
            self.assertEqual(node.stop(), 0)
            node.start().await_listening()
        result = json.loads(load.communicate(timeout=harness.PATIENCE_SECONDS)[0])
        self.assertEqual(result['errors'], 0, result)
        self.assertGreater(result['operations'], 5000)


class Together(ClusterTest):
    def join_together(self, founders, names):
        """Starts all nodes at once. The cluster chooses the names that are None."""
        nodes = [self.node(f'new{number}', '--join', founders[number % len(founders)].address, name=name)
                 for number, name in enumerate(names)]
        # The requests queue up, so they overlap however slowly the processes start.
        for founder in founders:
            founder.process.send_signal(signal.SIGSTOP)
        for node in nodes:
            node.start()
        wait_until('the nodes to start', lambda: all(os.path.exists(node.directory) for node in nodes))
        for founder in founders:
            founder.process.send_signal(signal.SIGCONT)
        for node in nodes:
            node.await_serving()
        wait_until('a healthy cluster', lambda: run('status', at=endpoints(founders)).returncode == 0)
        listed = json.loads(run('node', 'list', '--json', at=endpoints(founders)).stdout)['nodes']
        self.assertCountEqual([one['address'] for one in listed], [node.address for node in founders + nodes])
        self.assertEqual(len({one['name'] for one in listed}), len(listed))

    def test_nodes_that_join_at_once_get_different_names(self):
        self.join_together([self.serving()], [None] * 3)

    def test_eighteen_nodes_join_three(self):
        self.join_together(self.serving_cluster(), [None] * 18)

    def test_eighteen_named_nodes_join_one(self):
        self.join_together([self.serving()], [f'm{number}' for number in range(18)])

    def test_a_node_follows_a_placement_leader_that_joined_after_it(self):
        first = self.serving()
        early = self.serving('n2', '--join', first.address, name='n2')
        early.kill()
        for name in 'n3', 'n4':
            self.serving(name, '--join', first.address, name=name)
        first.kill()  # This drops the messages that it has queued for n2.
        first.start().await_serving()
        wait_until('n3 to lead placement', lambda: request(first, 'POST', '/pd/api/v1/leader/transfer/n3')[0] == 200)
        early.start()
        wait_until('n2 to know the leader', lambda: (early.status() or {}).get('placement_leader'))
