"""The cluster id and the column family of a request, on a real node."""
import protos
from features import without
from harness import ClusterTest, run, wait_until
from streams import Connection, framed
from wire import split_and_await_routes

INVALID_ARGUMENT = 3


def send(node, name, **values):
    method = '/tikvpb.Tikv/' + name
    request = protos.encode(protos.request_types()[method], {'context': {'region_id': 2}, **values})
    with Connection(node.address) as connection:
        return connection.reply(connection.accept_responses().begin(method, framed(request)))


@without('keyspaces', 'tiny-regions')  # Requests have keys without a prefix, and name the first region.
class RequestContext(ClusterTest):
    def test_a_call_for_another_cluster_fails(self):
        node = self.serving()
        self.assert_ok(run('put', 'k', 'v', at=node.address))
        for name in ('RawPut', 'KvGet', 'KvResolveLock', 'Coprocessor', 'CoprocessorStream', 'GetHealthFeedback'):
            self.assertEqual(send(node, name, context={'cluster_id': 99}).status, INVALID_ARGUMENT, name)

    def test_raw_column_families_survive_a_split_and_a_restart(self):
        node = self.serving()
        for cf in (b'lock', b'write'):
            wait_until('a put', lambda: not send(node, 'RawPut', key=b'k', value=b'in ' + cf, cf=cf).head)
        split_and_await_routes(node.address, ['b'])
        node.kill()
        node.start().await_listening()
        for cf in (b'lock', b'write'):
            wait_until('the value', lambda: b'in ' + cf in send(node, 'RawGet', key=b'k', cf=cf).head)
        self.assertEqual(self.assert_ok(run('scan', at=node.address)).stdout, '')
        backup = self.assert_ok(run('backup', 'create', self.path('backup'), at=node.address))
        self.assertIn('omits the raw keys in the column families lock and write', backup.stderr)
