"""What TiCDC and TiKV-CDC ask of PD besides timestamps and routes. These tests play the clients.

test_unsupported.py covers the global configuration item `source_id`, and test_statistics.py the traffic of regions.
"""
import json
import os
import urllib.parse
from unittest import mock

import wire
from features import without
from harness import ClusterTest, await_ingestion, run, wait_until
from test_statistics import pd, request

RULES = 'config/region-label/rules'
# The ranges of TiDB's schema and of its table of DDL jobs.
META_RANGES = {'ticdc/meta': ('6d00000000000000f8', '6e00000000000000f8'),
               'ticdc/meta_tidb_ddl_job': ('748000fffffffffffffe00000000000000f8',
                                           '748000ffffffffffffff00000000000000f8')}
META_BOUNDARIES = {bytes.fromhex(key) for keys in META_RANGES.values() for key in keys}


def meta_rule(name, *ranges):
    return {'id': name, 'index': 0, 'labels': [{'key': 'data-type', 'value': 'meta'}], 'rule_type': 'key-range',
            'data': [{'start_key': start, 'end_key': end} for start, end in ranges]}


META_RULES = [meta_rule(name, keys) for name, keys in META_RANGES.items()]


def patch(node, **body):
    return request(node, 'PATCH', '/pd/api/v1/' + RULES, json.dumps(body))


class MetaLabel(ClusterTest):
    def test_any_node_sets_lists_and_deletes_it(self):
        nodes = self.serving_cluster()
        await_ingestion(nodes)
        wait_until('the label', lambda: patch(nodes[1], sets=META_RULES)[0] == 200)
        self.assertEqual(pd(nodes[2], RULES), META_RULES)
        self.assertEqual(patch(nodes[1], sets=META_RULES), (200, 'There is nothing to change.'))
        wait_until('the splits', lambda: set(wire.boundaries(nodes[0].address)) == {b'', *META_BOUNDARIES})
        self.assertEqual(patch(nodes[0], deletes=list(META_RANGES))[0], 200)
        self.assertEqual(pd(nodes[2], RULES), [])

    def test_its_ranges_get_their_own_regions_until_it_is_deleted(self):
        # Placement plans nothing until it has led for 20 s, or for the time after which it replaces a node.
        node = self.serving('data', '--merge-after-seconds', '1', '--replace-after-seconds', '2')
        wait_until('the label', lambda: patch(node, sets=META_RULES)[0] == 200)

        def has_boundaries(expected):
            return set(wire.boundaries(node.address)) == {b'', *expected}
        wire.split_and_await_routes(node.address, ['zz'])
        wait_until('a merge of all other regions', lambda: has_boundaries(META_BOUNDARIES))
        self.assertEqual(patch(node, deletes=list(META_RANGES))[0], 200)
        wait_until('a merge of all regions', lambda: has_boundaries(()))

    def test_it_is_refused_with_too_many_ranges_or_an_earlier_cluster_version(self):
        node = self.serving('data', '--cluster-version', '5')
        self.assert_ok(run('put', 'k', 'v', at=node.address))
        status, text = patch(node, sets=[meta_rule('r', *[(f'{i:02x}', f'{i:02x}00') for i in range(33)])])
        self.assertEqual((status, '64 boundaries' in text), (400, True), text)
        wait_until('the refusal', lambda: 'cluster-version' in patch(node, sets=META_RULES)[1])
        self.assertEqual((pd(node, RULES), wire.boundaries(node.address)), ([], [b'']))

    @without('access', 'tls')  # It sets up access control itself.
    def test_it_needs_the_right_to_split(self):
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        node = self.serving('data', '--access-control', 'on', '--secret-file', secret)

        def administer(*words):
            return self.assert_ok(run('access', *words, '--token-file', secret, at=node.address)).stdout
        writer = self.file('token', administer('add-user', 'writer', '--token'))
        administer('grant', 'writer', 'write')
        administer('assign', 'writer', 'writer')
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=writer):
            wait_until('the rights of a writer', lambda: patch(node, deletes=['other'])[0] == 200)
            self.assertEqual(patch(node, sets=META_RULES)[0], 403)
            self.assertEqual(pd(node, RULES), [])
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=secret):
            wait_until('the label', lambda: patch(node, sets=META_RULES)[0] == 200)


class Routes(ClusterTest):
    def setUp(self):
        super().setUp()
        self.at = self.serving()
        self.assert_ok(run('put', 'k', 'v', at=self.at.address))

    def test_the_version_and_health_checks_pass(self):
        self.assertRegex(pd(self.at, 'version')['version'], r'^v8\.\d+\.\d+$')
        self.assertEqual([member['health'] for member in pd(self.at, 'health/')], [True])
        self.assertEqual(request(self.at, 'GET', '/health'), (200, {'health': 'true', 'reason': ''}))
        self.assertEqual(wait_until('the status', self.at.status)['unsupported_calls'], [])

    def test_a_service_safe_point_is_listed_until_it_is_removed(self):
        def update(ttl, safe_point):
            wire.call(self.at.address, '/pdpb.PD/UpdateServiceGCSafePoint',
                      wire.message((2, b'ticdc'), (3, ttl), (4, safe_point)))
            return {point['service_id']: point['safe_point']
                    for point in pd(self.at, 'gc/safepoint')['service_gc_safe_points']}
        self.assertEqual(update(86400, 1 << 62).get('ticdc'), 1 << 62)
        self.assertNotIn('ticdc', update(0, 2**64 - 1))

    def test_a_range_of_regions_has_their_written_bytes_and_keys(self):
        wire.split_and_await_routes(self.at.address, ['a', 'b', 'c'])
        query = urllib.parse.urlencode({'key': wire.stored('a'), 'end_key': wire.stored('c'), 'limit': 1024})

        def with_traffic():
            self.assert_ok(run('put', 'b1', 'v' * 100, at=self.at.address))
            regions = pd(self.at, 'regions/key?' + query)['regions']
            return regions[-1]['written_bytes'] > 100 and regions[-1]['written_keys'] and regions
        idle, busy = wait_until('the traffic', with_traffic)
        self.assertEqual((idle['written_bytes'], busy['start_key']), (0, wire.stored('b').hex().upper()))
