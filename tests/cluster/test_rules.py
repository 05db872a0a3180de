"""Placement rules and table attributes, through `rutile rule` and through requests like those of TiDB and BR."""
import json
import os
import time
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import features
import harness
import wire
from features import without
from harness import ClusterTest, endpoints, run, wait_until
from test_statistics import request

BUNDLES = 'config/placement-rule?partial=true'
LABELS = 'config/region-label/rules'
PARTITIONS = range(1000, 1000 + 8192)


def table_key(table):
    return wire.memcomparable(b't' + (table + (1 << 63)).to_bytes(8, 'big'))


def keys_of(table):
    return {'start_key': table_key(table).hex(), 'end_key': table_key(table + 1).hex()}


def on(key, *values, op='in'):
    return {'label_constraints': [{'key': key, 'op': op, 'values': list(values)}]}


def bundle(table, *rules, partitions=(), index=40):
    """Each of `rules` has the members in which it differs from one voter."""
    group = f'TiDB_DDL_{table}'
    return {'group_id': group, 'group_index': index, 'group_override': True, 'rules': [
        {'group_id': group, 'id': f'partition_rule_{part}_{i}', 'index': index, **keys_of(part), 'role': 'voter',
         'is_witness': False, 'count': 1, **on('engine', 'tiflash', op='notIn'), **rule}
        for part in (table, *partitions) for i, rule in enumerate(rules)]}


def attribute(table, **labels):
    return {'id': f'schema/test/t{table}', 'index': 2, 'rule_type': 'key-range', 'data': [keys_of(table)],
            'labels': [{'key': key, 'value': value} for key, value in labels.items()]}


class RuleTest(ClusterTest):
    def send(self, method, route, body=None, status=200):
        """Repeats the request as PD's client does, because a busy machine can lose a leader at any time."""
        text = body if body is None or isinstance(body, str) else json.dumps(body)
        path = '/pd/api/v1/' + route
        answer = wait_until(route, lambda: (got := request(self.at, method, path, text))[0] < 503 and got)
        self.assertEqual(answer[0], status, answer[1])
        return answer[1]

    def get(self, route):
        return self.send('GET', route)

    def start(self, *flags):
        self.at = self.serving('data', *flags)
        wait_until('the store', lambda: self.get('stores/check?state=Up')['count'])

    def start_zones(self, zones):
        self.nodes = self.cluster('--replicas', '3', names=[f'n{i + 1}' for i in range(len(zones))])
        for node, zone in zip(self.nodes, zones):
            node.flags += ('--zone', zone)
            node.start()
        self.at = [node.await_serving() for node in self.nodes][0]
        self.zones = dict(enumerate(zones, 1))
        wait_until('the labels', lambda: len(self.get('labels')) == len(set(zones)))

    def names(self, route='config/rules'):
        return [f'{rule["group_id"]}/{rule["id"]}' for rule in self.get(route)]

    def region(self, key):
        route = f'regions/key?format=hex&limit=1&key={key.hex()}'
        return wait_until('the region', lambda: self.get(route)['regions'])[0]

    def layout(self, key):
        """Returns the zones of a region's leader, voters and learners."""
        region = self.region(key)
        return (self.zones.get(region['leader'].get('store_id')), *(
            ''.join(sorted(self.zones[peer['store_id']] for peer in region['peers'] if peer['role_name'] == role))
            for role in ('Voter', 'Learner')))

    def state(self, first, last=None):
        start, end = table_key(first), table_key((last or first) + 1)
        return self.get(f'regions/replicated?startKey={start.hex()}&endKey={end.hex()}')

    def rule(self, line):
        extra = features.keyspace_flags(harness.enabled.names) if '--prefix' in line else ()
        return run('rule', *line.split(), *extra, '--timeout-ms', '100000', at=self.at.address)

    def states(self):
        listed = json.loads(self.rule('list --json').stdout or '{}')
        return {group['group_id']: group['state'] for group in listed.get('groups', ())}


class Routes(RuleTest):
    def test_rules_are_kept_as_they_were_sent(self):
        self.start()
        initial = self.get('config/placement-rule')
        self.assertEqual(initial, [{'group_id': 'pd', 'group_index': 0, 'group_override': False, 'rules': [
            {'group_id': 'pd', 'id': 'default', 'start_key': '', 'end_key': '', 'role': 'voter', 'is_witness': False,
             'count': 3, 'location_labels': ['zone']}]}])
        tables = [bundle(table, {'location_labels': ['Rack'], 'isolation_level': 'Rack', 'id': '}"{['})
                  for table in range(100, 108)]
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda one: self.send('POST', BUNDLES, [one]), tables))
        self.at.kill()
        self.at.start().await_listening()
        self.assertEqual(self.get('config/placement-rule'), initial + tables)
        self.assertEqual(self.get(f'config/rules/key/{table_key(100).hex()}'), initial[0]['rules'] + tables[0]['rules'])
        wait_until('the table', lambda: self.state(100) == 'REPLICATED')
        self.assertEqual(self.get(f'config/rules/region/{self.region(table_key(100))["id"]}'), tables[0]['rules'])

        # TiDB deletes a group with an empty bundle.
        self.send('POST', BUNDLES, json.dumps([{'group_id': 'TiDB_DDL_100', 'rules': None}]).ljust(2 << 20))
        self.assertIsNone(self.get('config/placement-rule/TiDB_DDL_100')['rules'])
        self.send('GET', 'config/rule_group/TiDB_DDL_100', status=404)
        # BR copies the default rule for each table of an online restore.
        for table in (7, 8, 9):
            self.send('POST', 'config/rule', self.get('config/rule/pd/default') | keys_of(table)
                      | {'id': f'restore-t{table}', 'index': 100, 'override': True})
        self.send('DELETE', 'config/rule/pd/restore-t7')
        self.send('GET', 'config/rule/pd/restore-t7', status=404)
        self.send('POST', 'config/rules/batch', [
            {'action': 'del', 'group_id': 'pd', 'id': 'restore-', 'delete_by_id_prefix': True},
            {'action': 'add', **self.get('config/rule/pd/restore-t9')}])
        self.assertEqual(self.names('config/rules/group/pd'), ['pd/default', 'pd/restore-t9'])
        self.send('POST', 'config/placement-rule', initial)
        self.assertEqual(self.get('config/placement-rule'), initial)

    def test_a_request_with_a_bad_rule_changes_nothing(self):
        self.start()
        for words, *rules in (
                ('hex', {'start_key': 'zz'}), ('greater', {'end_key': '00'}), ('ID should not be empty', {'id': ''}),
                ('invalid role', {'role': 'boss'}), ('invalid count', {'count': 0}), ('invalid count', {'count': 12}),
                ('invalid op', on('a', op='near')), ('can not match any store', on('disk', 'ssd')),
                ('does not match group', {'group_id': 'other'}), ('witnesses', {'is_witness': True}),
                ('isolation level', {'isolation_level': 'rack'}), ('leader or voter', {'role': 'follower'}),
                ('multiple leader', {'role': 'leader'}, {'role': 'leader'}),
                ('more than 11', {'count': 6}, {'count': 6}),
                ('should be encoded', {'start_key': table_key(2).hex() + 'ff'}),
                ('exceeds', {'id': 'x' * (3 << 20)})):
            with self.subTest(words):
                self.assertIn(words, self.send('POST', BUNDLES, [bundle(1, {}), bundle(2, *rules)], 400))
        for body in ('[{"group_id":"g","rules":[0]}]', '[{"group_id":"g","rules":[{"":9}]}]', '[[[[}]]]', '[{}]', '[]'):
            self.send('POST', 'config/placement-rule', body, 400)
        self.assertEqual(self.names(), ['pd/default'])

    def test_attributes_split_regions_and_share_their_ids_with_pauses(self):
        self.start()
        table = attribute(100, merge_option='deny', owner='sales')
        pause = table | {'labels': [{'key': 'schedule', 'value': 'deny', 'ttl': '1h'}]}
        self.send('POST', 'config/region-label/rule', pause)
        self.send('PATCH', LABELS, {'sets': [table], 'deletes': None})
        self.assertEqual(self.get(LABELS), [table])
        self.assertEqual(self.send('GET', LABELS + '/ids', [table['id'], 'other']), [table])
        wait_until('the split', lambda: {table_key(100), table_key(101)} <= set(wire.boundaries(self.at.address)))
        left, right = (self.region(table_key(one))['id'] for one in (100, 101))
        self.assertEqual(self.get(f'region/id/{left}/labels'), table['labels'])
        self.assertEqual([self.get(f'region/id/{one}/label/owner') for one in (left, right)], ['sales', ''])
        merge = {'name': 'merge-region', 'source_region_id': left, 'target_region_id': right}
        self.assertIn('needs the boundary', self.send('POST', 'operators', merge, 400))
        route = 'config/region-label/rule/schema%2Ftest%2Ft100'
        self.assertEqual(self.get(route), table)
        self.send('DELETE', route)
        self.send('GET', route, status=404)

    def test_groups_of_an_earlier_cluster_version_apply_after_the_upgrade(self):
        self.start('--cluster-version', '6')
        group = {'id': 'early', 'index': 120, 'override': True}
        rule = {'group_id': 'early', 'id': 'r', 'role': 'voter', 'count': 1}
        self.send('POST', 'config/rule_group', group)
        self.send('POST', BUNDLES, [{'group_id': 'TiDB_DDL_1', 'rules': None}])
        self.send('PATCH', LABELS, {'deletes': ['schema/test/t']})
        self.assertIn('cluster-version', self.send('POST', 'config/rule', rule, 400))
        self.at.stop()
        self.at.flags = ()
        self.at.start().await_listening()
        wait_until('the upgrade', lambda: (self.at.status() or {}).get('cluster_version', 0) > 6)
        self.send('POST', 'config/rule', rule)
        self.assertEqual(self.get('config/rule_group/early'), group)
        wait_until('the override', lambda: self.states() == {'pd': 'overridden', 'early': 'satisfied'})
        self.send('DELETE', 'config/rule_group/early')
        self.assertFalse(self.get('config/rule_group/early')['override'])


class Commands(RuleTest):
    def test_replicas_and_leaders_follow_rules(self):
        self.start_zones('abcd')
        self.assert_ok(run('put', 'hot:1', 'v', '--timeout-ms', '100000', at=endpoints(self.nodes)))
        self.assert_ok(self.rule(
            'set hot --prefix hot: --on zone!=a --leader-on zone=d --learners 1 --learners-on zone=a'))
        self.assert_ok(self.rule('set few --prefix hot:few --replicas 1 --on zone=b'))
        self.send('POST', BUNDLES, [bundle(100, {'count': 3, **on('zone', 'c')})])
        wait_until('the states', lambda: self.states() == {
            'pd': 'satisfied', 'hot': 'satisfied', 'few': 'satisfied', 'TiDB_DDL_100': 'unsatisfied'})
        hot, few = wire.stored('hot:1'), wire.stored('hot:few')
        wait_until('the leaders', lambda: (self.layout(hot), self.layout(few)) == (('d', 'bcd', 'a'), ('b', 'b', '')))
        self.assertGreaterEqual(len(self.layout(table_key(100))[1]), 3)
        detail = self.get(f'config/rules/region/{self.region(hot)["id"]}/detail')
        self.assertEqual([sorted(peer['store_id'] for peer in fit['peers']) for fit in detail['rule-fits']],
                         [[4], [2, 3], [1]])
        add = {'name': 'add-peer', 'region_id': self.region(few)['id'], 'store_id': 1}
        self.assertIn('matches no placement rule', self.send('POST', 'operators', add, 400))
        self.assertRegex(self.assert_ok(self.rule('list')).stdout, r'few .*hot:few, .*hot:fex\): 1 voter on zone=b\n')
        self.assert_ok(self.rule('remove few'))
        wait_until('the outer rule', lambda: self.layout(few) == ('d', 'bcd', 'a'))
        self.assert_ok(run('get', 'hot:1', at=endpoints(self.nodes)), 'v\n')
        self.assert_ok(run('node', 'drain', 'n4', '--wait-seconds', '0', '--timeout', '100s', at=self.at.address))
        wait_until('the warning', lambda: 'for its leader are drained' in run('status', at=self.at.address).stdout)
        wait_until('the state', lambda: self.states().get('hot') == 'unsatisfied')

    def test_a_node_that_two_rules_need_together_cannot_be_removed(self):
        self.start_zones('aabc')
        self.send('POST', BUNDLES, [bundle(100, {'role': 'leader', **on('zone', 'a')}, on('zone', 'a'), {})])
        wait_until('the table', lambda: self.state(100) == 'REPLICATED')
        self.assertIn('placement rule TiDB_DDL_100', self.send('DELETE', 'store/1', status=400))
        self.assert_error(self.rule('set r --all --on zone=A,zone=b,dsik!=ssd --dry-run'), 0,
                          'no node has zone=A', 'the nodes with zone=a', 'no node has the label dsik')
        self.assert_ok(run('node', 'remove', 'n4', '--dry-run', '--timeout', '100s', at=self.at.address))
        self.send('DELETE', 'store/4')

    @without('keyspaces')
    def test_mistakes_are_explained(self):
        self.start()
        self.assert_ok(run('txn', stdin='put k v\n', at=self.at.address))
        self.assert_error(self.rule('set raw --prefix a'), 0, 'warning: the prefix is raw')
        self.assert_error(self.rule('set tie --prefix a --dry-run'), 0, 'rule tie overrides rule raw')
        self.assert_ok(self.rule('remove raw'))
        for line, code, words in (
                ('set r', 2, '--prefix'), ('set pd --all', 2, 'name'), ('set r --all --on =a', 2, 'KEY=VALUE'),
                ('set r --keyspace DEFAULT', 2, 'v1'), ('set r --all --on disk', 1, '3 voters on disk'),
                ('set r --all --on disk --dry-run', 1, 'no node is suitable'), ('remove a/b', 1, 'no rule a/b'),
                ('remove r', 1, 'no rule r'), ('remove pd', 2, 'default')):
            with self.subTest(line):
                self.assert_error(self.rule(line), code, words)
        planned = self.assert_ok(self.rule('set r --all --isolate host --dry-run'))
        self.assertIn('across zone,host, at most one per host', planned.stdout)
        self.assertIn('no node has the label host', planned.stderr)
        self.assertEqual(self.names(), ['pd/default'])
        self.assert_ok(self.rule('set r --prefix k --txn'), 'set rule r for [k, l): 3 voters\n')
        wait_until('the split', lambda: wire.memcomparable('l') in wire.boundaries(self.at.address))


class Secured(RuleTest):
    def setUp(self):
        self.enterContext(mock.patch.dict(os.environ, RUTILE_TEST_FEATURES='tls,access,keyspaces'))
        super().setUp()

    def test_only_an_admin_places_a_keyspace(self):
        self.start()
        address = self.at.address
        self.assert_ok(self.rule('set shop --keyspace DEFAULT --replicas 1'),
                       'set rule shop for the keyspace with id 0: 1 voter\n')
        expected = {wire.memcomparable(f'{mode}\0\0{end}') for mode in 'rx' for end in '\0\1'}
        wait_until('the split', lambda: expected <= set(wire.boundaries(address)))
        self.assert_error(run('rule', 'set', 'r', '--prefix', 'k', '--txn', at=address), 2, '--keyspace')
        token = self.assert_ok(run('access', 'add-user', 'ada', '--token', at=address)).stdout
        self.assert_ok(run('access', 'grant', 'writers', 'write', at=address))
        self.assert_ok(run('access', 'assign', 'ada', 'writers', at=address))
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=self.file('ada', token)):
            self.assert_error(self.rule('remove shop'), 1, "'admin'")
            self.send('POST', BUNDLES, [bundle(1, {})], 403)
            self.send('POST', 'config/rule_group', {'id': 'pd', 'index': 9999, 'override': True}, 403)
            self.send('POST', 'config', {'max-replicas': 1}, 403)
            self.send('POST', 'config/schedule', {'replica-schedule-limit': 0}, 403)
            self.send('POST', 'config/rule_group', {'id': 'tiflash', 'index': 120})
            self.assertEqual(set(self.states()), {'pd', 'shop'})


@without('tiny-regions')
class Partitions(RuleTest):
    def timed(self, what, action):
        begin = time.monotonic()
        action()
        print(f'{what}: {time.monotonic() - begin:.1f} s', flush=True)

    @mock.patch.object(harness, 'PATIENCE_SECONDS', 900)
    def test_a_table_of_8192_partitions_is_placed(self):
        self.start_zones('abc')
        rules = [{'role': 'leader', **on('zone', 'c')}, on('zone', 'b'), on('zone', 'a')]
        table = bundle(999, *rules, partitions=PARTITIONS)
        self.timed('one bundle', lambda: self.send('POST', BUNDLES, [table]))
        self.timed('splits and leaders',
                   lambda: wait_until('the table', lambda: self.state(999, PARTITIONS[-1]) == 'REPLICATED'))
        self.assertEqual(self.layout(table_key(5000))[1], 'abc')
        parts = [bundle(part, *rules, index=80) for part in PARTITIONS]
        labels = [attribute(part, merge_option='deny') for part in PARTITIONS]
        self.timed('8,192 bundles', lambda: self.send('POST', BUNDLES, parts))
        self.timed('8,192 attributes', lambda: self.send('PATCH', LABELS, {'sets': labels}))
        self.timed('500 single bundles', lambda: [self.send('POST', BUNDLES, [one]) for one in parts[:500]])
        self.timed('500 single attributes',
                   lambda: [self.send('PATCH', LABELS, {'sets': [one]}) for one in labels[:500]])
        self.timed('rutile rule list', lambda: self.assertEqual(len(self.states()), 2 + len(parts)))
        self.at.kill()
        self.at.start().await_listening()
        self.assertEqual(len(self.names()), 1 + len(table['rules']) + 3 * len(parts))
        self.assertEqual(self.get(LABELS), labels)
