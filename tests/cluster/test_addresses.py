"""Nodes change their addresses, and loopback addresses are reported where other machines need to connect."""
import json
import os
import pathlib
import subprocess
import sys

import harness
from features import without
from harness import ClusterTest, endpoints, free_port, run, wait_until

# These are reserved for documentation. Only `config check`, which dials nothing, gets them outside a namespace.
REMOTE = 'n1=192.0.2.1:20160,n2=192.0.2.2:20160,n3=192.0.2.3:20160'
UNSHARE = ['unshare', '--map-root-user', '--mount', '--net']


class Move(ClusterTest):
    def start(self, *flags):
        nodes = self.serving_cluster(*flags)
        self.assert_ok(run('put', 'k', 'v', '--timeout-ms', '60000', at=endpoints(nodes)))
        return nodes

    def move(self, nodes, ports):
        for node, port in zip(nodes, ports):
            node.kill()
            node.port, node.listen = port, f'127.0.0.1:{port}'

    def restart_and_check(self, nodes):
        for node in nodes:
            if not node.running():
                node.start()

        def hears_all_at_their_addresses(node):
            members = (node.status() or {}).get('members', [])
            return {(one['name'], one['address']) for one in members if one['silent_seconds'] is not None} == {
                (one.name, one.address) for one in nodes}
        for node in nodes:
            node.await_listening()
            wait_until(f'{node.name} to find the others', lambda: hears_all_at_their_addresses(node))
        self.assert_ok(run('put', 'other', 'w', '--timeout-ms', '60000', at=endpoints(nodes)))
        self.assert_ok(run('get', 'k', '--timeout-ms', '60000', at=nodes[-1].address), 'v\n')

    def test_all_nodes_move_with_a_new_list(self):
        token = ('--cluster-token', 'production')
        nodes = self.start(*token)
        # New addresses, then the same ones again, then each node takes the address of the next.
        fresh = [free_port() for _ in nodes]
        for ports in (fresh, fresh, fresh[1:] + fresh[:1]):
            self.move(nodes, ports)
            for node in nodes:
                node.flags = ('--cluster', ','.join(f'{one.name}={one.address}' for one in nodes), *token)
            self.restart_and_check(nodes)

    def test_one_known_address_is_enough_also_for_nodes_that_joined_later(self):
        nodes = self.start()
        nodes.append(self.serving('n4', '--join', nodes[0].address, name='n4'))
        self.restart_and_check(nodes)
        self.move(nodes, [free_port() for _ in nodes])
        nodes[0].flags = ()
        for before, node in zip(nodes, nodes[1:]):
            node.flags = ('--join', before.address)
        self.restart_and_check(nodes)

    def test_a_majority_moves_while_the_last_node_keeps_its_old_list(self):
        nodes = self.start()
        self.move(nodes[1:], [free_port(), free_port()])
        nodes[1].flags = nodes[2].flags = ()
        self.restart_and_check(nodes)

    def test_the_address_of_a_proxy_is_kept_when_the_node_listens_elsewhere(self):
        first = self.serving('first')
        port = free_port()
        second = self.serving('second', '--join', first.address, '--advertise', f'localhost:{port}',
                              name='n2', port=port)
        second.kill()
        second.flags = ()
        listed = run('node', 'list', '--json', at=second.start().await_listening().address)
        self.assertIn(f'localhost:{port}', [node['address'] for node in json.loads(listed.stdout)['nodes']])


class Loopback(ClusterTest):
    def warnings(self, *flags):
        return self.assert_ok(run('config', 'check', '--data', self.path('unused'), *flags)).stderr

    def test_config_check_warns_where_other_machines_need_to_connect(self):
        mixed = REMOTE.replace('192.0.2.1', 'localhost')
        for flags, words in (
                (('--cluster', REMOTE, '--listen', '127.0.0.1:20160'), 'cannot reach it at 192.0.2.1:20160'),
                (('--cluster', REMOTE, '--listen', '[::1]:20160'), 'listens only on loopback'),
                (('--cluster', mixed), 'n1 advertises the loopback address localhost:20160'),
                (('--cluster', mixed, '--name', 'n2'), 'n1 advertises the loopback address localhost:20160'),
                (('--join', '192.0.2.1:20160', '--listen', '127.0.0.1:20160'), 'listens only on loopback'),
                (('--join', '192.0.2.1:20160', '--advertise', '127.0.0.1:20160'), 'advertises the loopback')):
            with self.subTest(flags=flags):
                self.assertIn(words, self.warnings(*flags))

    def test_one_machine_and_real_addresses_get_no_warning(self):
        for flags in ((), ('--cluster', 'n1=127.0.0.1:1,n2=localhost:2,n3=127.0.1.1:3'), ('--cluster', REMOTE),
                      ('--cluster', REMOTE, '--listen', '0.0.0.0:20160'), ('--join', '127.0.0.1:1')):
            with self.subTest(flags=flags):
                self.assertNotIn('loopback', self.warnings(*flags))

    def run_in_namespaces(self):
        """Runs this test again without a network, and with the machine's name in /etc/hosts as Debian has it."""
        if subprocess.run([*UNSHARE, 'ip', 'link'], capture_output=True).returncode != 0:
            self.skipTest('this user may not make namespaces')
        hosts = self.file('hosts', '127.0.0.1 localhost\n127.0.1.1 alpha\n192.0.2.2 beta\n192.0.2.3 gamma\n')
        self.assert_ok(subprocess.run(
            [*UNSHARE, 'sh', '-ec', 'ip link set lo up; mount --bind "$0" /etc/hosts; exec "$@"', hosts,
             sys.executable, pathlib.Path(__file__).with_name('run.py'), harness.binary, self.id()],
            env={**os.environ, 'RUTILE_TEST_IN_NAMESPACES': '1'}, capture_output=True, text=True))

    @without('tls')  # The certificate does not name these hosts.
    def test_a_start_reports_loopback_and_a_join_refuses_it(self):
        if 'RUTILE_TEST_IN_NAMESPACES' not in os.environ:
            return self.run_in_namespaces()
        self.assert_error(self.refused('--join', 'beta:20160'), 2, 'advertises the loopback address', '--listen')
        members = ('--cluster', 'n1=alpha:20160,n2=beta:20160,n3=gamma:20160')
        self.assertIn('alpha:20160 resolves to 127.0.1.1', self.warnings(*members))
        self.assertNotIn('loopback', self.warnings(*members, '--listen', '0.0.0.0:20160'))
        node = self.node('data', *members, host='alpha', port=20160).start()
        wait_until('the warning', lambda: 'alpha:20160 resolves to 127.0.1.1' in node.output())
