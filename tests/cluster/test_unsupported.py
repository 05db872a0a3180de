"""Calls that Rutile does not support: their callers stop, and operators see them."""
import json

import protos
from harness import ClusterTest, await_ingestion, free_port, page, run, wait_until
from streams import Connection, framed
from wire import call, fields, message


def dig(encoded, *numbers):
    """The first value at this path of field numbers."""
    for number in numbers:
        encoded = fields(encoded)[number][0]
    return encoded


class Unsupported(ClusterTest):
    def test_an_unknown_command_in_a_batch_is_refused_with_an_error_that_is_not_retried(self):
        node = self.serving()
        answer = call(node.address, '/tikvpb.Tikv/BatchCommands', message((1, message((77, b''))), (2, 1)))
        region_error = fields(dig(answer, 1, 77, 1))
        self.assertIn(b'command 77', region_error[1][0])
        self.assertIn(9, region_error, 'raft_entry_too_large')
        self.assertIn('call=/tikvpb.Tikv/BatchCommands/77', self.stopped_log(node))

    def test_each_method_is_logged_once_and_counted(self):
        port = free_port()
        node = self.serving('data', '--status-listen', f'127.0.0.1:{port}')
        methods = ('/debugpb.Debug/Get', '/tikvpb.Tikv/NoSuchCall')
        for method in 3 * methods:
            call(node.address, method, b'')
        metrics = page(port, '/metrics').decode()
        log = self.stopped_log(node)
        for method in methods:
            self.assertIn(f'rutile_unsupported_calls_total{{protocol="grpc",call="{method}"}} 3\n', metrics)
            self.assertEqual(log.count(f'[protocol=grpc] [call={method}]'), 1)

    def test_status_lists_them_and_stays_healthy(self):
        node = self.serving()
        for method in ('/debugpb.Debug/Get', '/debugpb.Debug/Get', '/a"b/c'):
            call(node.address, method, b'')
        wait_until('health', lambda: run('status', at=node.address).returncode == 0)
        text = self.assert_ok(run('status', at=node.address)).stdout
        self.assertIn('- unsupported call /debugpb.Debug/Get was refused 2 times\n', text)
        status = json.loads(self.assert_ok(run('status', '--json', at=node.address)).stdout)
        self.assertIn('unsupported call /a"b/c was refused once', status['warnings'])
        self.assertIn({'protocol': 'grpc', 'call': '/debugpb.Debug/Get', 'count': 2},
                      status['nodes'][0]['status']['unsupported_calls'])

    def stopped_log(self, node):
        self.assertEqual(node.stop(), 0)
        return node.output()


class GlobalConfig(ClusterTest):
    """TiDB stores these after SET GLOBAL has returned, so they cannot be refused."""

    def test_items_are_stored_loaded_and_deleted(self):
        at = self.serving().address
        self.assert_ok(run('put', 'k', 'v', at=at))

        def load(*names):
            answer = call(at, '/pdpb.PD/LoadGlobalConfig', message(*[(1, name) for name in names]))
            return [fields(item) for item in fields(answer).get(1, [])]
        call(at, '/pdpb.PD/StoreGlobalConfig', message((1, message((1, b'source_id'), (2, b'7')))))
        self.assertEqual(load(b'source_id'), [{1: [b'source_id'], 5: [b'7']}])
        self.assertEqual(load(), [{1: [b'/global/config/source_id'], 5: [b'7']}])
        call(at, '/pdpb.PD/StoreGlobalConfig', message((1, message((1, b'source_id'), (4, 1)))))
        self.assertEqual(dig(load(b'source_id')[0][3][0], 1), 7, 'GLOBAL_CONFIG_NOT_FOUND')

    def test_a_watch_reports_the_changes_below_its_path_until_they_are_compacted(self):
        node = self.serving()
        await_ingestion([node])
        connection = self.enterContext(Connection(node.address))

        def store(path=b'', **item):
            call(node.address, '/pdpb.PD/StoreGlobalConfig',
                 protos.encode('pdpb.StoreGlobalConfigRequest', {'changes': item, 'config_path': path}))

        def watch(revision):
            stream = connection.begin('/pdpb.PD/WatchGlobalConfig', framed(message((2, revision))))
            connection.sync()
            return stream

        def response(stream):
            return protos.decode('pdpb.WatchGlobalConfigResponse', connection.next_message(stream))

        def changes(answer):
            return [(item.name, item.kind, item.payload) for item in answer.changes]
        store(name=b'earlier', value=b'1')
        stream = watch(0)
        store(b'/elsewhere', name=b'a', value=b'2')
        store(name=b'a', value=b'3')
        put = response(stream)
        self.assertEqual(changes(put), [(b'/global/config/a', 0, b'3')])
        store(name=b'a', kind=1)
        deletion = response(stream)
        self.assertEqual(changes(deletion), [(b'/global/config/a', 1, b'3')])
        self.assertEqual(changes(response(watch(put.revision))), changes(put) + changes(deletion))

        call(node.address, '/etcdserverpb.KV/Compact', message((1, deletion.revision)))
        stream = watch(1)
        self.assertEqual(response(stream).header.error.type, 11, 'DATA_COMPACTED')
        self.assertNotEqual(connection.reply(stream).status, 0)
