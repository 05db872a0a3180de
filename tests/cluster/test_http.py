"""The HTTP stack of real nodes: the same limits on both ports, and the PD routes that need several nodes."""
import gzip
import json
import os
import socket
import subprocess

import wire
from features import without
from harness import PATIENCE_SECONDS, ClusterTest, free_port, page, run, wait_until

MAX_BODY = 1 << 20
RULES = b'POST /pd/api/v1/config/rules HTTP/1.1\r\n'
PING = b'GET /pd/api/v1/ping HTTP/1.1\r\n\r\n'
PAUSE = json.dumps({'id': 'load', 'labels': [{'key': 'schedule', 'value': 'deny', 'ttl': '1h0m0s'}],
                    'rule_type': 'key-range', 'data': [{'start_key': '61', 'end_key': '62'}]}).encode()


def connect(port):
    return socket.create_connection(('127.0.0.1', port), timeout=PATIENCE_SECONDS)


def read_response(connection):
    """Returns the status, the header and the body. The server closes the connection after them."""
    with connection.makefile('rb') as stream:
        head, _, body = stream.read().partition(b'\r\n\r\n')
    return int(head.split()[1]), head, body


def exchange(port, request):
    with connect(port) as connection:
        connection.sendall(request)
        return read_response(connection)


def sized(body, head=RULES):
    return head + b'Content-Length: %d\r\n\r\n' % len(body) + body


def chunked(body, head=RULES):
    pieces = [body[at:at + 60_000] for at in range(0, len(body), 60_000)] + [b'']
    return head + b'Transfer-Encoding: chunked\r\n\r\n' + b''.join(b'%x\r\n%s\r\n' % (len(p), p) for p in pieces)


@without('tls', 'access')  # The tests use plain sockets, and send changes to the status port.
class BothPorts(ClusterTest):
    def start(self, *flags):
        status_port = free_port()
        node = self.serving('data', '--status-listen', f'127.0.0.1:{status_port}', *flags)
        return node.port, status_port

    def test_sizes_and_framing_are_limited(self):
        largest = b'[]'.ljust(MAX_BODY)
        compressed = RULES + b'Content-Encoding: gzip\r\n'
        cases = {
            'the largest body': (sized(largest), 200),
            'a larger body': (sized(largest + b' '), 413),
            'the largest chunked body': (chunked(largest), 200),
            'a larger chunked body': (chunked(largest * 3), 413),
            'the largest compressed body': (chunked(gzip.compress(largest), compressed), 200),
            'a larger compressed body': (chunked(gzip.compress(largest + b' '), compressed), 413),
            'a body without length is no body': (RULES + b'\r\n' + largest, 400),
            'two lengths': (chunked(b'[]', RULES + b'Content-Length: 2\r\n'), 400),
            'a long header': (b'GET /pd/health HTTP/1.1\r\nA: ' + b'a' * (16 << 10) + b'\r\n\r\n', 413),
            'an endless chunk extension': (RULES + b'Transfer-Encoding: chunked\r\n\r\n1;' + b'a' * MAX_BODY, 413),
            'deep JSON': (sized(b'[' * 400_000 + b']' * 400_000), 400),
            'many JSON objects': (sized(b'[' + b'{},' * 50_000 + b'{}]'), 400),
        }
        for port in self.start():
            for name, (request, status) in cases.items():
                with self.subTest(name, port=port):
                    self.assertEqual(exchange(port, request)[0], status)

    def test_a_store_state_may_come_as_a_form(self):
        head = b'POST /pd/api/v1/store/99/state HTTP/1.1\r\n'
        for port in self.start():
            # Only a valid state gets as far as looking up the store.
            self.assertIn(b'Up or Offline', exchange(port, sized(b'state=Down', head))[2])
            self.assertIn(b'99', exchange(port, sized(b'state=Up', head))[2])

    def test_asking_for_microservices_is_not_an_unsupported_call(self):
        port, status_port = self.start()
        self.assertEqual(exchange(port, b'GET /pd/api/v2/ms/members/tso HTTP/1.1\r\n\r\n')[0], 404)
        self.assertEqual(exchange(port, b'GET /pd/api/v2/other HTTP/1.1\r\n\r\n')[0], 404)
        metrics = page(status_port, '/metrics')
        self.assertIn(b'/pd/api/v2/other', metrics)
        self.assertNotIn(b'/ms/members', metrics)

    def test_range_pipelining_and_expect(self):
        version = b'GET /pd/api/v1/version HTTP/1.1\r\nRange: bytes=0-' + b',0-' * 2000 + b'\r\n\r\n'
        for port in self.start():
            status, head, body = exchange(port, version * 50)
            self.assertEqual((status, body), (200, b'{\n  "version": "v8.5.0"\n}\n'))
            self.assertIn(b'Connection: close', head)
            with connect(port) as connection:
                connection.sendall(RULES + b'Expect: 100-continue\r\nContent-Length: 2\r\n\r\n')
                self.assertEqual(connection.recv(100), b'HTTP/1.1 100 Continue\r\n\r\n')
                connection.sendall(b'[]')
                self.assertEqual(read_response(connection)[0], 200)

    def test_slow_clients_are_evicted_or_time_out(self):
        newest = []
        for port in self.start():
            for _ in range(200):
                connection = self.enterContext(connect(port))
                connection.sendall(b'GET /pd/')
            newest.append(connection)
            self.assertEqual(exchange(port, PING)[0], 200)
        for connection in newest:
            self.assertEqual(read_response(connection)[0], 408)

    def test_metrics_are_compressed_and_a_profile_does_not_block_health_checks(self):
        _, port = self.start()
        with connect(port) as profile:
            profile.sendall(b'GET /debug/pprof/profile?seconds=300 HTTP/1.1\r\n\r\n')
            self.assertEqual(page(port, '/livez'), b'ok\n')
            body = exchange(port, b'GET /metrics HTTP/1.1\r\nAccept-Encoding: gzip\r\n\r\n')[2]
            self.assertIn(b'# TYPE process_cpu_seconds_total counter', gzip.decompress(body))
        self.assertEqual(exchange(port, b'GET /debug/pprof/profile?seconds=1x HTTP/1.1\r\n\r\n')[0], 400)

    def test_unknown_pd_routes_are_counted(self):
        ports = self.start()
        for port in ports:
            self.assertEqual(exchange(port, b'GET /pd/api/v1/unknown?a=b HTTP/1.1\r\n\r\n')[0], 404)
        self.assertRegex(page(ports[1], '/metrics'), rb'"GET /pd/api/v1/unknown".*} 2\n')

    def test_changes_need_rights_under_access_control(self):
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        port, status_port = self.start('--access-control', 'on', '--secret-file', secret)
        added = run('access', 'add-user', 'ada', '--token', '--token-file', secret, at=f'127.0.0.1:{port}')
        self.assert_ok(added)
        ada = b'Authorization: Bearer %s\r\n' % added.stdout.strip().encode()
        root = b'Authorization: bEARER the-secret-of-this-cluster\r\n'
        wait_until('ada to be known', lambda: exchange(port, sized(b'', PING[:-2] + ada))[0] == 200)
        for route, body in ((b'v1/config/region-label/rule', PAUSE), (b'v2/keyspaces', b'{"name": "a"}')):
            post = b'POST /pd/api/%s HTTP/1.1\r\n' % route
            status, head, _ = exchange(port, sized(body, post))
            self.assertEqual(status, 401)
            self.assertIn(b'WWW-Authenticate: Bearer', head)
            self.assertEqual(exchange(port, sized(body, post + ada))[0], 403)
            self.assertEqual(exchange(status_port, sized(body, post + root))[0], 403)
            self.assertEqual(exchange(port, sized(body, post + root))[0], 200)

    def test_http2_has_the_same_limits(self):
        port, _ = self.start()

        def post(body, *flags, route='rules'):
            return subprocess.run(
                ['curl', '-s', '--noproxy', '*', '--http2-prior-knowledge', '-o', os.devnull, '-w', '%{http_code}',
                 '--data-binary', '@-', *flags, f'http://127.0.0.1:{port}/pd/api/v1/config/{route}'],
                input=body, capture_output=True, timeout=PATIENCE_SECONDS).stdout
        self.assertEqual(post(b'[]'.ljust(MAX_BODY)), b'200')
        self.assertEqual(post(b'[]'.ljust(MAX_BODY + 1)), b'413')
        self.assertEqual(post(b'[]'.ljust(MAX_BODY + 1), route='rules/batch'), b'200')
        self.assertEqual(post(gzip.compress(b'[]'.ljust(MAX_BODY + 1)), '-H', 'Content-Encoding: gzip'), b'413')
        self.assertEqual(post(b'[]', '-H', 'Origin: null'), b'403')


@without('tls', 'access')  # The tests use plain sockets.
class PdRoutes(ClusterTest):
    def test_regions_are_listed_with_limits_and_hex_keys(self):
        node = self.serving()
        self.assert_ok(run('put', 'k', 'v', at=node.address))
        wire.split_at(node.address, [f'k{i:02}' for i in range(19)])

        def get(route):
            return json.loads(page(node.port, '/pd/api/v1/' + route))
        wait_until('the splits', lambda: get('regions')['count'] == 20)
        for query, count in (('', 16), ('limit=3', 3), ('limit=0', 20), ('limit=-1', 20)):
            self.assertEqual(get('regions/key?' + query)['count'], count, query)
        regions = get('regions')['regions']
        start, end = regions[5]['start_key'], regions[7]['end_key']
        self.assertEqual(get(f'region/key/{start}?format=hex')['id'], regions[5]['id'])
        found = get(f'regions/key?key={start}&end_key={end}&format=hex')['regions']
        self.assertEqual([region['id'] for region in found], [region['id'] for region in regions[5:8]])


class AnyFeatures(ClusterTest):
    """These tests use curl, with TLS and a token if those features are on."""

    def curl(self, node, route, *flags, body=None):
        """Returns the status and the body."""
        url = f'http://{node.address}/pd/api/v1/{route}'
        if 'RUTILE_TLS_CA' in os.environ:
            url = url.replace('http', 'https', 1)
            flags += ('--cacert', os.environ['RUTILE_TLS_CA'], '--cert', os.environ['RUTILE_TLS_CERT'],
                      '--key', os.environ['RUTILE_TLS_KEY'])
        for name, value in wire.credentials():
            flags += ('-H', f'{name}: {value}')
        if body is not None:
            flags += ('--data-binary', '@-')
        output = subprocess.run(['curl', '-s', '--noproxy', '*', '-w', '%{http_code}', *flags, url],
                                input=body, capture_output=True, timeout=PATIENCE_SECONDS).stdout
        return int(output[-3:]), output[:-3]

    def test_large_requests_and_responses_pass_over_http1(self):
        node = self.serving()
        rule = json.loads(PAUSE)
        rule['data'][0]['end_key'] = '7' * 400_000
        flags = ('--http1.1', '-H', 'Transfer-Encoding: chunked', '-H', 'Expect: 100-continue')
        body = json.dumps(rule).encode()
        wait_until('the pause', lambda: self.curl(node, 'config/region-label/rule', *flags, body=body)[0] == 200)
        self.assertEqual(json.loads(self.curl(node, 'config/region-label/rules', '--http1.1')[1])[0]['data'],
                         rule['data'])
        self.assertEqual(self.curl(node, 'config/region-label/rule', *flags, body=bytes(2 * MAX_BODY))[0], 413)

    def test_every_node_knows_pauses_and_the_resolved_timestamps_of_all_stores(self):
        nodes = self.serving_cluster()
        self.assert_ok(run('put', 'k', 'v', at=nodes[0].address))
        wait_until('the pause', lambda: self.curl(nodes[0], 'config/region-label/rule', body=PAUSE)[0] == 200)
        for node in nodes:
            rules = json.loads(self.curl(node, 'config/region-label/rules')[1])
            self.assertEqual([rule['id'] for rule in rules], ['load'])

        def resolved(after):
            answer = json.loads(self.curl(nodes[1], 'min-resolved-ts?scope=cluster')[1])
            stores = answer['stores_min_resolved_ts']
            return len(stores) == 3 and after < min(stores.values()) and max(stores.values()) < 1 << 63 and answer
        first = wait_until('a resolved timestamp of each store', lambda: resolved(0))
        self.assertEqual(first['min_resolved_ts'], min(first['stores_min_resolved_ts'].values()))
        wait_until('the resolved timestamps to advance', lambda: resolved(first['min_resolved_ts']))
