"""What TiDB's cluster tables read: statistics of regions, settings and diagnostics. tests/tidb has TiDB itself."""
import http.client
import json
import signal
import time

import wire
from features import without
from harness import PATIENCE_SECONDS, ClusterTest, endpoints, run, wait_until
from streams import Connection, framed
from wire import fields, message

KEYS, VALUE = 200, 'v' * 1000  # Enough for one pass to make a region hot.
DIAGNOSTICS = '/diagnosticspb.Diagnostics/'


def request(node, method, path, body=None):
    """Returns the status and the JSON body of a response from the client port."""
    connection = http.client.HTTPConnection(node.address)
    connection.sock = wire.connect(node.address, PATIENCE_SECONDS, protocol='http/1.1')
    with connection.sock:
        connection.request(method, path, body, headers=dict(wire.credentials()))
        response = connection.getresponse()
        return response.status, json.loads(response.read() or 'null')


def pd(node, route):
    return request(node, 'GET', '/pd/api/v1/' + route)[1]


class Statistics(ClusterTest):
    @without('tiny-regions')  # It follows one region.
    def test_every_node_reports_a_regions_keys_and_traffic(self):
        nodes = self.serving_cluster()
        pairs = ''.join(f'k{i} {VALUE}\n' for i in range(KEYS))

        def region(node):
            return max(pd(node, 'regions')['regions'], key=lambda found: found['approximate_keys'])

        def is_hot(kind):
            return any(store['statistics'] for store in pd(nodes[0], f'hotspot/regions/{kind}')['as_leader'].values())

        def use():
            self.assert_ok(run('batch-put', '--timeout-ms', '100000', at=endpoints(nodes), stdin=pairs))
            self.assert_ok(run('scan', '--limit', str(KEYS), '--timeout-ms', '100000', at=endpoints(nodes)))
            time.sleep(0.5)

        def use_until_hot():
            use()
            return is_hot('write') and is_hot('read')
        wait_until('a hot region', use_until_hot)

        def complete_region(node):
            """A store that answers late is left out, and traffic is reported only for a minute."""
            found = region(node)
            traffic = min(found['written_bytes'], found['read_bytes'])
            if found['approximate_size'] and found['approximate_keys'] == KEYS and traffic > KEYS * len(VALUE):
                return found
            use()
            return None

        for node in nodes:
            found = wait_until('the size, the keys and the traffic', lambda: complete_region(node))
        history = [hot for node in nodes for hot in pd(node, 'hotspot/regions/history')['history_hot_region']]
        self.assertLessEqual({(found['id'], 'read'), (found['id'], 'write')},
                             {(hot['region_id'], hot['hot_region_type']) for hot in history})

        # A leader that does not respond costs a query one timeout. Then another replica counts the keys.
        leader = nodes.pop(found['leader']['store_id'] - 1)
        leader.process.send_signal(signal.SIGSTOP)
        self.assertIn(region(nodes[0])['approximate_keys'], (0, KEYS))
        wait_until('the keys', lambda: pd(nodes[0], 'stats/region')['storage_keys'] == KEYS)
        down, = wait_until('a down peer', lambda: region(nodes[0]).get('down_peers'))
        self.assertEqual(down['peer'], found['leader'])
        self.assertGreaterEqual(down['down_seconds'], 20)

    def test_the_client_port_serves_the_settings_without_secrets(self):
        before = int(time.time())
        node = self.serving('data', '--cluster-token', 'sesame', '--max-key-bytes', '5000')
        store = wait_until('the store', lambda: [store['store'] for store in pd(node, 'stores')['stores']
                                                 if store['store']['status_address']])[0]
        self.assertEqual(store['status_address'], node.address)
        self.assertTrue(before <= store['start_timestamp'] <= time.time())

        config = request(node, 'GET', '/config')[1]
        self.assertEqual(config['storage']['max-key-size'], 5000)
        self.assertNotIn('sesame', json.dumps(config))
        self.assertEqual(request(node, 'POST', '/config')[0], 400)
        self.assert_ok(run('config', 'set', 'slow-request-ms', '1234', at=node.address))
        wait_until('the change', lambda: request(node, 'GET', '/config')[1]['slow-log-threshold'] == '1234ms')

    def test_the_diagnostics_service_describes_the_machine_and_searches_the_log(self):
        node = self.serving()
        with Connection(node.address) as connection:  # The response may exceed the first flow control window.
            stream = connection.accept_responses().begin(DIAGNOSTICS + 'server_info', framed(b''))
            items = fields(connection.reply(stream).head)[1]
        self.assertLessEqual({(b'cpu', b'usage'), (b'memory', b'memory'), (b'system', b'sysctl')},
                             {(fields(item)[1][0], fields(item)[2][0]) for item in items})
        lines = fields(wire.call(node.address, DIAGNOSTICS + 'search_log', message((4, b'node is s.rving'))))[1]
        self.assertEqual(len(lines), 1)
        wait_until('the line in the log', lambda: fields(lines[0])[3][0].decode() in node.output())
