"""Clients that do nothing, and more clients than a node has files for."""
import resource
import socket
import urllib.request

from features import without
from harness import ClusterTest, free_port, run, wait_until

GREETING = b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n' + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])


@without('tls', 'access')  # The idle clients are plain sockets.
class Connections(ClusterTest):
    def hold(self, node, count):
        """So many clients that have said hello and nothing since."""
        held = []
        self.addCleanup(lambda: [connection.close() for connection in held])
        for _ in range(count):
            connection = socket.create_connection(('127.0.0.1', node.port), timeout=20)
            held.append(connection)
            connection.sendall(GREETING)
        return held

    def test_thousands_of_idle_clients_cost_the_others_nothing(self):
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        self.addCleanup(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
        count = min(10_000, limits[1] - 1000)
        node = self.serving('data')
        self.assert_ok(run('put', 'before', 'v', at=node.address))
        before = node.memory_kib()
        self.hold(node, count)
        # The last one has been taken up when a later one is served.
        self.assert_ok(run('get', 'before', at=node.address), 'v\n')
        self.assertLess((node.memory_kib() - before) / count, 64, 'KiB for each')
        pairs = ''.join(f'k{i:05}\tv\n' for i in range(10_000))
        self.assert_ok(run('batch-put', at=node.address, stdin=pairs), '10000 pairs written\n')
        self.assertEqual(run('scan', 'k', 'l', at=node.address).stdout, pairs)

    def test_clients_take_no_files_that_the_node_needs(self):
        status = f'127.0.0.1:{free_port()}'
        node = self.node('data', '--status-listen', status)
        node.most_files = 400
        node.start().await_listening()
        self.assert_ok(run('put', 'before', 'v', at=node.address))
        held = []
        self.addCleanup(lambda: [connection.close() for connection in held])
        for _ in range(400):
            connection = socket.create_connection(('127.0.0.1', node.port), timeout=20)
            held.append(connection)
            try:
                connection.sendall(GREETING)
            except OSError:
                pass  # Refused.
        wait_until('a line that says so', lambda: 'connections are refused' in node.output())
        # Who looks after the node still reaches it, and monitors see what is wrong.
        wait_until('room for `rutile status`', node.status)
        with urllib.request.urlopen(f'http://{status}/metrics', timeout=20) as metrics:
            self.assertNotIn(b'\nrutile_server_refused_connections_total 0\n', metrics.read())
        # Where even the places of nodes are taken, a connection is closed without a word.
        wait_until('a client to be told why', lambda: 'ulimit -n' in run(
            'get', 'before', '--timeout-ms', '1000', at=node.address).stderr)
        self.assertTrue(node.running(), node.output())
        for connection in held:
            connection.close()
        wait_until('clients to be served again', lambda: run(
            'put', 'after', 'v', '--timeout-ms', '2000', at=node.address).returncode == 0)
