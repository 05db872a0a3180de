"""No response has a form at which the Rust or Python client panics. tests/clients/README.md lists those forms."""
import os
from unittest import mock

import protos
from change_feed import Client, boundary, full_key, has_keyspaces
from features import without
from harness import ClusterTest, run, wait_until
from streams import Connection, framed

FAILED_PRECONDITION, UNAVAILABLE = 9, 14
UNKNOWN_ID = 987654


def call(node, method, response_type, **values):
    """Returns the gRPC status, and the response if it is OK."""
    request = protos.encode(protos.request_types()[method], values)
    with Connection(node.address) as connection:
        reply = connection.reply(connection.begin(method, framed(request)))
    return reply.status, protos.decode(response_type, reply.head) if reply.status == 0 else None


def members(node):
    return call(node, '/pdpb.PD/GetMembers', 'pdpb.GetMembersResponse')


def context_of(region, peer, **more):
    return {'region_id': region.id, 'region_epoch': vars(region.region_epoch),
            'peer': {'id': peer.id, 'store_id': peer.store_id}, 'api_version': 2 if has_keyspaces() else 0} | more


class Responses(ClusterTest):
    def placement_answers(self, node, store_ids=()):
        """Makes the clients' calls to PD, checks what they unwrap, and returns the names of those that succeed."""
        succeeded = set()

        def ask(name, response_type=None, service='pdpb.PD', /, **values):
            response = call(node, f'/{service}/{name}', response_type or f'pdpb.{name}Response', **values)[1]
            if response:
                self.assertIsNotNone(response.header, name)
                succeeded.add(name)
            return response

        if response := ask('GetMembers'):
            self.assertTrue(response.leader and response.leader.client_urls)
            self.assertIsNone(response.header.error)
        key = boundary(b'k')
        if (response := ask('GetRegion', region_key=key)) and (region := response.region):
            self.assertIsNotNone(region.region_epoch)
            self.assertTrue(region.start_key <= key and (not region.end_key or key < region.end_key))
        if response := ask('GetRegionByID', 'pdpb.GetRegionResponse', region_id=UNKNOWN_ID):
            self.assertIsNone(response.region)
        stores = response.stores if (response := ask('GetAllStores')) else []
        self.assertLessEqual({store.state for store in stores}, {0, 1, 2})
        for store_id in {0, UNKNOWN_ID, *store_ids, *(store.id for store in stores)}:
            if response := ask('GetStore', store_id=store_id):
                self.assertEqual(response.store.id, store_id)
        if response := ask('Tso', count=3):
            self.assertEqual(response.count, 3)
            self.assertTrue(response.timestamp.logical >= 2 and 0 < response.timestamp.physical < 1 << 45)
        ask('UpdateGCSafePoint', safe_point=1)
        ask('LoadKeyspace', 'keyspacepb.LoadKeyspaceResponse', 'keyspacepb.Keyspace', name=b'absent')
        return succeeded

    def test_without_a_quorum_only_own_commands_get_members(self):
        first, *others = nodes = self.serving_cluster()
        region = Client(*(node.address for node in nodes)).region_of(b'k')
        for node in nodes:
            wait_until('a leader', lambda: 'GetMembers' in self.placement_answers(node))
        for node in others:
            node.kill()
        wait_until('the loss of the leader', lambda: members(first)[0] == UNAVAILABLE)
        self.assertEqual(self.placement_answers(first) & {'GetMembers', 'GetRegion', 'Tso'}, {'GetRegion'})

        own = call(first, '/pdpb.PD/GetMembers', 'pdpb.GetMembersResponse', header={'caller_id': b'rutile'})[1]
        self.assertEqual((len(own.members), own.leader), (3, None))
        status = run('status', at=first.address)
        self.assertIn('n2', status.stdout, status.stderr)
        peer = next(one for one in region.peers if one.store_id == own.members[0].member_id)
        wait_until('a region error', lambda: call(
            first, '/tikvpb.Tikv/RawGet', 'kvrpcpb.RawGetResponse', context=context_of(region, peer),
            key=full_key(b'k', b'r'))[1].region_error)

    def test_the_first_calls_after_a_restart_of_all_nodes_get_leaders(self):
        nodes = self.serving_cluster()
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        with Connection(nodes[0].await_serving().address) as connection:
            streams = {name: connection.begin('/pdpb.PD/' + name, framed(b'')) for name in ('GetMembers', 'GetRegion')}
            for name, stream in streams.items():
                reply = connection.reply(stream)
                self.assertEqual(reply.status, 0, name)
                self.assertIsNotNone(protos.decode(f'pdpb.{name}Response', reply.head).leader, name)

    def test_a_node_that_has_no_cluster_yet(self):
        node = self.cluster()[0].start().await_listening()
        self.assertNotIn('GetMembers', self.placement_answers(node))

    def test_a_removed_store(self):
        first = self.serving('n1', '--replicas', '1')
        second = self.serving('n2', '--join', first.address, '--replicas', '1', name='n2')
        client = Client(first.address)
        removed = wait_until('the store', lambda: next(
            (one.id for one in client.pd('GetAllStores').stores if one.address.decode() == second.address), None))
        self.assert_ok(run('node', 'remove', 'n2', at=first.address))
        wait_until('a tombstone', lambda: client.pd('GetStore', store_id=removed).store.state == 2)
        self.assertIn('GetStore', self.placement_answers(first, [removed]))

    @without('tls', 'access')
    def test_denied_calls_fail(self):
        node = self.serving('data', '--access-control', 'on', '--secret-file', self.file('secret', 's' * 32 + '\n'))
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=self.file('token', 'wrong\n')):
            self.assertEqual(self.placement_answers(node.await_serving()), set())
            self.assertIsNone(call(node, '/tikvpb.Tikv/RawScan', 'kvrpcpb.RawScanResponse', limit=1)[1])

    def test_the_regions_in_an_epoch_error_have_epochs(self):
        node = self.serving()
        client = Client(node.address)
        region, leader, _ = client.route(b'k')
        client.split(b'k')
        error = call(node, '/tikvpb.Tikv/KvGet', 'kvrpcpb.GetResponse', context=context_of(region, leader),
                     key=full_key(b'k'), version=client.timestamp())[1].region_error
        self.assertEqual({bool(one.region_epoch) for one in error.epoch_not_match.current_regions}, {True})

    @without('keyspaces')
    def test_a_failed_raw_scan_in_a_keyspace_has_no_pair_without_a_key(self):
        node = self.serving('data', '--api-version', 'v2')
        client = Client(node.address)
        region, leader, _ = client.route(b'k')

        def scan(**more):
            return call(node, '/tikvpb.Tikv/RawScan', 'kvrpcpb.RawScanResponse', limit=1, cf=b'write',
                        context=context_of(region, leader, api_version=2, **more),
                        start_key=b'r\0\0\0', end_key=b'r\0\0\1')
        self.assertEqual(scan(), (FAILED_PRECONDITION, None))
        # Rutile's own client sends the cluster id, and reads the error from the pair.
        self.assertIn(b'column family', scan(cluster_id=client.cluster_id)[1].kvs[0].error.abort)
