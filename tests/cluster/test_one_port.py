"""What TiDB and its tools ask on the clients' port beside transactions. tests/tidb has TiDB itself."""
import json
import os
import shutil
import socket
import subprocess
import unittest

import wire
from certificates import TlsTest
from features import without
from harness import PATIENCE_SECONDS, page, run, wait_until


def exchange(port, *parts):
    """All that comes back for a request that is sent in these parts."""
    with socket.create_connection(('127.0.0.1', port), timeout=PATIENCE_SECONDS) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for part in parts:
            connection.sendall(part)
        return connection.makefile('rb').read()


def post(port, route, body):
    data = json.dumps(body).encode()
    return exchange(port, b'P', f'OST /pd/api/v1/{route} HTTP/1.1\r\ncontent-LENGTH: {len(data)}\r\n\r\n'.encode(), data)


class OnePort(TlsTest):
    @without('tls', 'access')  # It uses plain sockets.
    def test_it_speaks_grpc_and_http(self):
        node = self.serving()
        self.assert_ok(run('put', 'k', 'v', at=node.address))
        self.assertEqual(json.loads(page(node.port, '/pd/api/v1/status'))['kernel_type'], 'Classic')
        wait_until('a resolved timestamp',
                   lambda: json.loads(page(node.port, '/pd/api/v1/min-resolved-ts'))['min_resolved_ts'])
        self.assertEqual(json.loads(page(node.port, '/pd/api/v1/config/rules/group/tiflash')), [])
        wait_until('the store', lambda: json.loads(page(node.port, '/pd/api/v1/stores'))['count'] == 1)
        self.assertRegex(exchange(node.port, b'GET /metrics HTTP/1.1\r\n\r\n'), b'(?s)^HTTP/1.1 404.*does not serve GET /metrics')

    @without('tls', 'access')  # It uses plain sockets.
    def test_a_request_may_arrive_in_pieces(self):
        port = self.serving().port
        self.assertIn(b' 200 ', post(port, 'config/placement-rule?partial=true', [{'group_id': 'TiDB_DDL_1', 'rules': None}]))
        self.assertIn(b' 400 ', post(port, 'config/placement-rule', 7))

    @without('tls', 'access')  # It uses plain sockets.
    def test_what_is_no_request_is_refused(self):
        node = self.serving()
        self.assertIn(b' 400 ', exchange(node.port, b'GEnerous nonsense\r\n\r\n'))
        self.assertIn(b' 413 ', exchange(node.port, b'POST / HTTP/1.1\r\nContent-Length: 2000000\r\n\r\n'))
        self.assertIn(b' 413 ', exchange(node.port, b'GET /'.ljust(16 << 10, b'x')))
        self.assertIn(b' 404 ', exchange(node.port, b'GET /%ff HTTP/1.1\r\n\r\n'))
        self.assertIn(b' 400 ', exchange(node.port, b'GET /pd/api/v1/stores?state=%ff HTTP/1.1\r\n\r\n'))
        self.assertIn(b' 200 ', exchange(node.port, b'GET /pd/api/v1/status HTTP/1.1\r\nRange: bytes=0-,0-\r\n\r\n'))
        deep = b'[' * 400_000 + b']' * 400_000
        for route, body in ((b'config/placement-rule', b'[{"rules":%s}]' % deep),
                            (b'schedulers', b'{"store_id":1,"name":%s}' % deep)):
            head = b'POST /pd/api/v1/%s HTTP/1.1\r\nContent-Length: %d\r\n\r\n' % (route, len(body))
            self.assertIn(b' 400 ', exchange(node.port, head, body))
        self.assert_ok(run('put', 'k', 'v', at=node.address))

    @unittest.skipUnless(shutil.which('curl'), 'there is no curl')
    @without('tls', 'access')
    def test_with_tls_and_access_control_it_is_for_users_in_both_versions_of_http(self):
        ca = self.authority('ours')
        root = ('--token-file', self.file('secret', 'the-secret-of-this-cluster\n'))
        node = self.serving('data', *self.certificate('node', 'ours'), '--tls-ca', ca, '--access-control', 'on',
                            '--secret-file', root[1])
        ada = self.certificate('ada', 'ours')

        def ask(version, *flags):
            return subprocess.check_output(
                ['curl', '-s', '--noproxy', '*', f'--http{version}', '--cacert', ca, '--cert', ada[1], '--key', ada[3], *flags,
                 '-w', ' %{http_version} %{http_code}', f'https://{node.address}/pd/api/v1/version'],
                text=True, env={'PATH': os.environ['PATH']})
        for version in ('1.1', '2'):
            self.assertRegex(ask(version), f"(?s)certificate for 'ada'.* {version} 401$")
            self.assertRegex(ask(version, '-H', 'Authorization: Bearer the-secret-of-this-cluster'), f' {version} 200$')
        self.assert_ok(run('access', 'add-user', 'ada', *root, *ada, '--tls-ca', ca, at=node.address))
        for version in ('1.1', '2'):
            wait_until('ada to be known', lambda: ask(version) == f'{{\n  "version": "v8.5.0"\n}}\n {version} 200')

    def test_a_store_reports_its_disk_and_its_transport_load(self):
        address = self.serving().address

        def stats():
            store = wire.fields(wire.fields(wire.call(address, '/pdpb.PD/GetAllStores', b''))[2][0])[1][0]
            return wire.fields(wire.fields(wire.call(address, '/pdpb.PD/GetStore', wire.message((2, store))))[3][0])
        wait_until('capacity, free space, regions and start time', lambda: stats().keys() >= {2, 3, 4, 7})
        empty_commands = wire.message((1, wire.message((255, b''))), (2, 1)) * 5000

        def has_load():
            # The load is in whole percent of a CPU, and a single call can round to none.
            answers = [wire.call(address, '/tikvpb.Tikv/BatchCommands', empty_commands) for _ in range(10)]
            return 3 in wire.fields(answers[-1])
        wait_until('a load', has_load)

    def test_garbage_is_left_to_a_tidb_that_has_run_here(self):
        flags = ('--gc-interval-ms', '100', '--gc-life-ms', '1000')
        alone, with_tidb = self.serving('alone', *flags), self.serving('with-tidb', '--gc-interval-ms', '0')
        self.assert_ok(run('put', 'k', 'v', at=with_tidb.address))
        wait_until('placement', lambda: wire.call(with_tidb.address, '/etcdserverpb.KV/Put',
                                                  wire.message((1, b'/tidb/ddl/global_schema_version'), (2, b'1'))))
        self.assertEqual(with_tidb.stop(), 0)
        with_tidb = self.serving('with-tidb', *flags)
        self.assert_ok(run('put', 'k', 'v', at=with_tidb.address))

        def safe_point(node):
            return wire.fields(wire.call(node.address, '/pdpb.PD/GetGCSafePoint', b'')).get(2, [0])[0]
        for _ in range(10):
            before = safe_point(alone)
            wait_until('another round', lambda: safe_point(alone) > before)
        self.assert_error(run('gc', at=with_tidb.address), 1, 'tidb_gc_life_time', '--life-ms')
        self.assertEqual(safe_point(with_tidb), 0)
        self.assert_ok(run('gc', '--life-ms', '1000', at=with_tidb.address))
        self.assertGreater(safe_point(with_tidb), 0)

    def test_the_playground_refuses_a_tidb_that_it_cannot_run(self):
        self.assert_error(run('playground', '--tidb', self.path('none')), 2, 'no such program', 'docs/start/tidb.md')
        self.assert_error(run('playground', '--tidb', 'true', '--api-version', 'v2'), 2, '--api-version v1')
        self.assert_error(run('playground', '--nodes', '1', '--dir', self.scratch, '--tidb', 'false'), 3, 'TiDB has ended',
                          'tidb.log')

    def test_tidb_sql_only_removes_blacklist_entries(self):
        printed = run('tidb-sql').stdout
        self.assertEqual([line for line in printed.splitlines() if not line.startswith('--')],
                         ["DELETE FROM mysql.expr_pushdown_blacklist WHERE reason = 'Rutile';",
                          'ADMIN RELOAD expr_pushdown_blacklist;'])
        self.assert_ok(run('tidb-sql', '--any-collation'), printed)
        self.assertIn('upper UpperUTF8\n', run('tidb-sql', '--served').stdout)
