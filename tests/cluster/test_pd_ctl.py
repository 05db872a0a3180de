"""pd-ctl's commands. Each step names a command and the HTTP request that pd-ctl's source sends for it.

`Requests` sends the requests. `RealPdCtl` runs the commands with the binary that PD_CTL names or that is on PATH.
"""
import json
import os
import shutil
import signal
import subprocess
import unittest
import urllib.parse
from unittest import mock

import test_statistics
import wire
from features import without
from harness import PATIENCE_SECONDS, ClusterTest, endpoints, run, wait_until

PD_CTL = os.environ.get('PD_CTL') or shutil.which('pd-ctl')
UNLIMITED = 10**8
EVICT = 'evict-leader-scheduler'
CONTROLLER = '/resource-manager/api/v1/config/controller'

# The members of each operator's request, in the order of the command's arguments.
OPERATORS = {
    'transfer-leader': ('region_id', 'to_store_id'), 'transfer-peer': ('region_id', 'from_store_id', 'to_store_id'),
    'add-peer': ('region_id', 'store_id'), 'add-learner': ('region_id', 'store_id'),
    'remove-peer': ('region_id', 'store_id'), 'merge-region': ('source_region_id', 'target_region_id'),
    'scatter-region': ('region_id',),
}

# A command, its request, and what its error must say.
UNSUPPORTED = [
    ('member delete name n1', 'DELETE members/name/n1', 'rutile node remove'),
    ('member leader_priority n1 5', 'POST members/name/n1', 'no priorities'),
    ('hot buckets', 'GET hotspot/buckets', 'rutile status --hot'),
    ('plugin load p.so', 'POST plugin', 'no equivalent'),
    ('unsafe remove-failed-stores 9', 'POST admin/unsafe/remove-failed-stores', 'rutile recover'),
    ('unsafe remove-failed-stores show', 'GET admin/unsafe/remove-failed-stores/show', 'rutile recover'),
    ('scheduler add shuffle-leader-scheduler', 'POST schedulers', 'rutile node drain'),
    ('scheduler remove balance-leader-scheduler', 'DELETE schedulers/balance-leader-scheduler', 'always on'),
    (f'scheduler pause {EVICT} 5', f'POST schedulers/{EVICT}', 'rutile node resume'),
    ('scheduler config balance-leader-scheduler', 'GET scheduler-config/balance-leader-scheduler/list', 'always on'),
    (f'scheduler config {EVICT} set batch 5', f'POST scheduler-config/{EVICT}/config', 'no settings'),
    ('scheduler describe balance-region-scheduler', 'GET schedulers/diagnostic/balance-region-scheduler', 'always on'),
    ('config set cluster-version 9.0.0', 'POST config/cluster-version', 'no equivalent'),
    ('config show server', 'GET config/pd-server', 'rutile config show'),
    ('config show label-property', 'GET config/label-property', 'rutile node drain'),
    ('config show replication-mode', 'GET config/replication-mode', 'no equivalent'),
    ('config show service-middleware', 'GET service-middleware/config', 'rutile limit'),
    ('keyspace update-state a disabled', 'PUT /pd/api/v2/keyspaces/a/state', 'rutile keyspace set-state'),
    ('keyspace-group', 'GET /pd/api/v2/tso/keyspace-groups', 'no equivalent'),
    ('maintenance show', 'GET /pd/api/v2/maintenance', 'rutile node drain'),
    ('meta-service-group list', 'GET /pd/api/v2/meta-service-groups', 'no equivalent'),
    ('microservice tso primary', 'GET //pd/api/v2/ms/primary/tso', 'no equivalent'),
]

# Each item of `config show`, a new value, and an invalid one.
ITEMS = {
    'max-replicas': (5, 0), 'location-labels': ('zone,rack', 'a%'), 'isolation-level': ('zone', 'host'),
    'strictly-match-label': ('true', 'yes'), 'enable-placement-rules': ('false', 0),
    'leader-schedule-limit': (8, 1.5), 'region-schedule-limit': (0, 'none'), 'replica-schedule-limit': (64, 0.5),
    'merge-schedule-limit': (16, 'x'), 'max-merge-region-size': (20, '20MiB'),
    'max-store-down-time': ('1800s', 30), 'split-merge-interval': ('90s', '1d'),
}


def stores_of(region, role='Voter'):
    return {peer['store_id'] for peer in region['peers'] if peer['role_name'] == role}


class Commands:
    """The tests. A subclass provides send(), which returns whether a command has succeeded, and its output."""

    def ctl(self, command, request, body=None):
        """Repeats a command until it succeeds, because a busy machine can lose a leader at any time."""
        outputs = []

        def succeeds():
            is_ok, output = self.send(command, request, body)
            outputs.append(output)
            return is_ok
        try:
            wait_until(command, succeeds)
        except AssertionError:
            self.fail(f'{command}: {outputs[-1]}')
        return outputs[-1]

    def fails(self, command, request, message, body=None):
        """A command must never succeed. It is repeated while a busy machine gives it another reason to fail."""
        def has_message():
            is_ok, output = self.send(command, request, body)
            self.assertFalse(is_ok, command)
            if 'unknown command' in output:  # For example, v8.5.7 has no `meta-service-group`.
                self.skipTest(f'this version of pd-ctl lacks `{command}`')
            if not any(reason in output for reason in ('no leader', 'not leader', 'missed heartbeats')):
                self.assertIn(message, output, command)
            return message in output
        wait_until(f'`{command}` to fail with {message!r}', has_message)

    def start(self, count):
        self.nodes = self.cluster('--replicas', '3', names=[f'n{i + 1}' for i in range(count)])
        for node in self.nodes:
            node.flags += ('--zone', f'zone-{node.name}')
            node.start()
        self.at = [node.await_listening() for node in self.nodes][0]
        self.assert_ok(run('put', 'k', 'v', '--timeout-ms', '100000', at=endpoints(self.nodes)))
        wait_until('all stores', lambda: self.ctl('store check up', 'GET stores/check?state=Up')['count'] == count)

    def leader(self):
        return self.ctl('member leader show', 'GET leader')['name']

    def lead_placement(self, node):
        self.ctl(f'member leader transfer {node.name}', f'POST leader/transfer/{node.name}')

    def region(self, key='k'):
        stored = wire.stored(key)
        return self.ctl(f'region key {stored.hex()}', 'GET region/key/' + urllib.parse.quote_plus(stored))

    def region_ids(self, command, route):
        return [region['id'] for region in self.ctl(command, 'GET ' + route)['regions']]

    def check(self, name):
        return self.region_ids(f'region check {name}', f'regions/check/{name}')

    def operator(self, name, *ids, error=None):
        command = f'operator add {name} ' + ' '.join(map(str, ids))
        body = {'name': name, **dict(zip(OPERATORS[name], ids))}
        if error:
            return self.fails(command, 'POST operators', error, body)
        return self.ctl(command, 'POST operators', body)

    def await_operators(self):
        wait_until('the operators to end', lambda: self.ctl('operator show', 'GET operators') == [])

    def config(self):
        shown = self.ctl('config show', 'GET config')
        return shown['schedule'] | shown['replication']

    def set_config(self, name, value, error=None):
        if error is not None:
            return self.fails(f'config set {name} {value}', 'POST config', error, {name: value})
        return self.ctl(f'config set {name} {value}', 'POST config', {name: value})

    def limits(self):
        shown = self.ctl('store limit', 'GET stores/limit')
        return [(shown[store]['add-peer'], shown[store]['remove-peer']) for store in sorted(shown, key=int)]

    def test_every_shown_item_can_be_set_and_outlasts_a_restart(self):
        self.start(1)
        self.assertCountEqual(self.config(), ITEMS)
        for name, (value, invalid) in ITEMS.items():
            before = self.config()
            self.assertNotEqual(before[name], value)
            self.set_config(name, invalid, error='')
            self.assertEqual(self.config(), before)
            self.set_config(name, value)
            self.assertEqual(self.config(), before | {name: value})
        self.ctl('store limit all 20', 'POST stores/limit', {'rate': 20})
        self.ctl('store weight 1 0.5 2', 'POST store/1/weight', {'leader': 0.5, 'region': 2})
        self.at.kill()
        self.at.start().await_listening()
        schedule = self.ctl('config show schedule', 'GET config/schedule')
        self.assertEqual(schedule, self.ctl('config show', 'GET config')['schedule'])
        self.assertEqual(self.config(), {name: value for name, (value, _) in ITEMS.items()})
        self.assertEqual(self.limits(), [(20, 20)])
        store = self.ctl('store 1', 'GET store/1')
        self.assertEqual((store['status']['leader_weight'], store['status']['region_weight']), (0.5, 2))
        self.assertIn(store['status']['slow_score'], (1, 100))
        wait_until('the path', lambda: os.path.isdir(self.ctl('store 1', 'GET store/1')['store']['deploy_path']))
        self.ctl('log warn', 'POST admin/log', 'warn')
        self.assertEqual(self.ctl('config show all', 'GET config')['log']['level'], 'warn')
        self.ctl('log fatal', 'POST admin/log', 'fatal')
        self.assertEqual(self.ctl('config show all', 'GET config')['log']['level'], 'error')

    def test_disabled_merging_is_not_shown_as_merging_at_once(self):
        self.at = self.serving('data', '--merge-after-seconds', '0')
        self.assertEqual(self.config()['split-merge-interval'], '315360000s')

    def test_a_change_that_would_be_hidden_is_refused_and_leaves_an_event(self):
        self.at = self.serving('data', '--replace-after-seconds', '60')
        name = 'region-schedule-limit'
        self.set_config(name, 7)

        def as_br(seconds):
            path, body = f'/pd/api/v1/config?ttlSecond={seconds}', json.dumps({'schedule.' + name: 40})
            self.assertEqual(test_statistics.request(self.at, 'POST', path, body)[0], 200)
            return self.config()[name]
        self.assertEqual(as_br(300), 40)
        self.set_config(name, 9, error='clean up TTL')
        self.assertEqual(as_br(0), 7)
        self.set_config('max-store-down-time', '1h', error='its own flag')
        self.set_config('low-space-ratio', 0.9, error='not found')
        self.fails('plugin load p.so', 'POST plugin', 'no equivalent', {})
        for text in ('setting changed', 'clean up TTL', 'its own flag', 'low-space-ratio', 'POST /pd/api/v1/plugin'):
            wait_until(text, lambda: text in run('events', '--kind', 'setting', at=self.at.address).stdout)

    def test_strict_labels_store_limits_and_tombstones(self):
        self.start(3)
        self.set_config('strictly-match-label', 'true')
        self.fails('store label 1 rack=a', 'POST store/1/label', 'strictly-match-label', {'rack': 'a'})
        self.assertIn('strictly-match-label', self.refused('--join', self.at.address).stderr)

        self.assertEqual(self.limits(), 3 * [(UNLIMITED, UNLIMITED)])
        for command, route, body, limits in (
                ('1 5', 'store/1', {'rate': 5}, [(5, 5), (UNLIMITED, UNLIMITED)]),
                ('all 9 add-peer', 'stores', {'rate': 9, 'type': 'add-peer'}, [(9, 5), (9, UNLIMITED)]),
                ('2 0.5 remove-peer', 'store/2', {'rate': 0.5, 'type': 'remove-peer'}, [(9, 5), (9, 0.5)]),
                ('all zone zone-n2 7', 'stores', {'rate': 7, 'labels': {'zone': 'zone-n2'}}, [(9, 5), (7, 7)]),
                ('all engine tikv 8', 'stores', {'rate': 8, 'labels': {'engine': 'tikv'}}, [(8, 8), (8, 8)])):
            self.ctl('store limit ' + command, f'POST {route}/limit', body)
            self.assertEqual(self.limits()[:2], limits)
        self.fails('store limit 1 0', 'POST store/1/limit', 'rate', {'rate': 0})
        self.fails('store limit 1 5 x', 'POST store/1/limit', 'add-peer', {'rate': 5, 'type': 'x'})
        self.fails('store weight 9 1 1', 'POST store/9/weight', 'not found', {'leader': 1, 'region': 1})
        self.fails('store weight 1 x 1', 'POST store/1/weight', 'number', {'leader': 'x', 'region': 1})
        self.set_config('max-store-down-time', '3s')
        self.lead_placement(self.nodes[1])
        self.at = self.nodes[1]
        wait_until('the setting on another node', lambda: self.config()['max-store-down-time'] == '3s')

        joined = self.serving('n4', '--join', self.at.address, '--zone', 'z', name='n4')
        self.assertEqual(self.limits()[3], (9, UNLIMITED))
        store = max(one['store']['id'] for one in self.ctl('store', 'GET stores')['stores'])
        joined.kill()
        wait_until('Down', lambda: self.ctl(f'store {store}', f'GET store/{store}')['store']['state_name'] == 'Down')
        self.ctl(f'store delete {store}', f'DELETE store/{store}')
        tombstones = ('store --state Tombstone', 'GET stores?state=2')
        wait_until('the tombstone', lambda: self.ctl(*tombstones)['count'] == 1)
        self.ctl('store remove-tombstone', 'DELETE stores/remove-tombstone')
        self.assertEqual(self.ctl(*tombstones)['count'], 0)
        self.assertEqual(self.ctl('store', 'GET stores')['count'], 3)
        self.fails(f'store {store}', f'GET store/{store}', 'not found')
        joined.start()
        wait_until('the removed node to stop', lambda: not joined.running())
        self.assertIn('removed', joined.output())

    def test_no_merge_or_transfer_waits_for_a_silent_store(self):
        self.start(3)
        wire.split_at(self.at.address, ['c'])
        wait_until('both halves', lambda: self.region('a')['id'] != self.region()['id'])
        left, right = self.region('a')['id'], self.region()['id']
        self.lead_placement(self.at)
        self.nodes[2].kill()
        wait_until('the silence', lambda: not self.ctl('health', 'GET health')[2]['health'])
        wait_until('leaders', lambda: all(self.region(key)['leader'].get('store_id') in (1, 2) for key in 'ak'))
        self.operator('merge-region', left, right, error='store 3 has missed heartbeats')
        self.operator('transfer-leader', left, 3, error='store 3 ')

    def test_members_and_evicting_leaders(self):
        self.start(3)
        self.ctl('ping', 'GET ping')
        self.assertEqual(self.ctl('cluster', 'GET cluster')['max_peer_count'], 3)
        self.assertTrue(self.ctl('cluster status', 'GET cluster/status')['is_initialized'])
        self.assertEqual(self.ctl('config show', 'GET config')['replication']['max-replicas'], 3)
        self.assertEqual(len(self.ctl('member', 'GET members')['members']), 3)
        wait_until('health', lambda: all(member['health'] for member in self.ctl('health', 'GET health')))
        self.assertEqual([label['value'] for label in self.ctl('label', 'GET labels')],
                         ['zone-n1', 'zone-n2', 'zone-n3'])
        labeled = self.ctl('label store zone zone-n2', 'GET labels/stores?name=zone&value=zone-n2')
        self.assertEqual([store['store']['id'] for store in labeled['stores']], [2])
        for command, request, body, keys in (
                ('rack=a disk=b', 'POST store/1/label', {'rack': 'a', 'disk': 'b'}, ['disk', 'rack', 'zone']),
                ('disk --delete', 'DELETE store/1/label', 'disk', ['rack', 'zone']),
                ('zone=z --rewrite', 'POST store/1/label?force=true', {'zone': 'z'}, ['zone'])):
            self.ctl('store label 1 ' + command, request, body)
            self.assertEqual([label['key'] for label in self.ctl('store 1', 'GET store/1')['store']['labels']], keys)
        self.fails('store label 1 disk --delete', 'DELETE store/1/label', 'does not exist', 'disk')
        self.fails('store label 1 engine=tiflash', 'POST store/1/label', 'TiFlash', {'engine': 'tiflash'})
        self.fails('store label 9 a=b', 'POST store/9/label', 'not found', {'a': 'b'})

        for node in self.nodes[1:]:  # The second request goes to a follower.
            self.lead_placement(node)
            self.assertEqual(self.leader(), node.name)
        self.ctl('member leader resign', 'POST leader/resign')
        self.assertNotEqual(self.leader(), 'n3')
        self.fails('member leader transfer n9', 'POST leader/transfer/n9', 'no member n9')

        def evicted():
            return set(self.ctl(f'scheduler config {EVICT}', f'GET scheduler-config/{EVICT}/list')['store-id-ranges'])
        config = f'scheduler-config/{EVICT}'
        self.ctl(f'scheduler add {EVICT} 1', 'POST schedulers', {'name': EVICT, 'store_id': 1})
        self.assertIn(EVICT, self.ctl('scheduler show', 'GET schedulers'))
        self.ctl(f'scheduler add {EVICT} 2', f'POST {config}/config', {'name': EVICT, 'store_id': 2})
        self.fails(f'scheduler add {EVICT} 3', f'POST {config}/config', 'no other node', {'name': EVICT, 'store_id': 3})
        self.assertEqual(evicted(), {'1', '2'})
        wait_until('the leaders to move', lambda: self.region()['leader'].get('store_id') == 3)
        self.operator('transfer-leader', self.region()['id'], 1, error='draining')
        self.ctl(f'scheduler remove {EVICT}-1', f'DELETE {config}/delete/1')
        self.assertEqual(evicted(), {'2'})
        self.ctl(f'scheduler remove {EVICT}', f'DELETE schedulers/{EVICT}')
        self.assertNotIn(EVICT, self.ctl('scheduler show', 'GET schedulers'))
        self.assertEqual(self.ctl('scheduler show --status paused', 'GET schedulers?status=paused'), [])

        name = 'balance-leader-scheduler'
        paused = ('scheduler show --status paused --timestamp', 'GET schedulers?status=paused&timestamp=true')
        self.ctl(f'scheduler pause {name} 600', f'POST schedulers/{name}', {'delay': 600})
        self.assertEqual([pause['name'] for pause in self.ctl(*paused)], [name])
        self.ctl(f'scheduler resume {name}', f'POST schedulers/{name}', {'delay': 0})
        self.assertEqual(self.ctl(*paused), [])

    def test_operators_and_region_checks(self):
        self.start(4)
        self.lead_placement(self.nodes[1])
        left, key = self.region('a')['id'], wire.stored('c').hex()
        self.ctl(f'operator add split-region {left} --policy=usekey --keys={key}', 'POST operators',
                 {'name': 'split-region', 'region_id': left, 'policy': 'usekey', 'keys': [key]})
        wait_until('both halves', lambda: self.region('a')['id'] != self.region()['id'])
        left, right = self.region('a')['id'], self.region()['id']
        self.assertIn(right, self.region_ids(f'region sibling {left}', f'regions/sibling/{left}'))
        self.assertEqual(self.ctl('region range-holes', 'GET regions/range-holes'), [])
        self.operator('merge-region', right, left, error='right neighbor')
        self.operator('merge-region', left, right)
        self.assertEqual(self.region('a')['id'], right)

        wait_until('three voters', lambda: len(stores_of(self.region())) == 3)
        self.await_operators()
        voters = stores_of(self.region())
        spare, = {1, 2, 3, 4} - voters
        for store in sorted(voters):
            self.operator('transfer-leader', right, store)
            self.assertEqual(self.region()['leader']['store_id'], store)
        self.operator('transfer-leader', right, spare, error='no voter')
        self.operator('add-peer', right, max(voters), error='already has a replica')
        self.operator('add-peer', right, 9, error='store 9 not found')
        self.operator('transfer-leader', 999, 1, error='region 999 not found')
        self.operator('scatter-region', 999, error='region 999 not found')

        self.operator('transfer-peer', right, max(voters), spare)
        wait_until('the move', lambda: stores_of(self.region()) == voters - {max(voters)} | {spare})
        self.await_operators()
        wait_until('the history', lambda: any(
            'starting a replica move' in line and 'requested' in line
            for line in self.ctl('operator history', 'GET operators/records')))

        # The replica that is added to a stopped node stays a pending learner.
        store = max(voters)
        stopped = self.nodes[store - 1]
        stopped.process.send_signal(signal.SIGSTOP)
        self.operator('add-peer', right, store)
        self.assertIn(f'add peer: store [{store}]', self.ctl('operator show', 'GET operators')[0])
        self.assertIn('RUNNING', self.ctl(f'operator check {right}', f'GET operators/{right}'))
        self.operator('remove-peer', right, spare, error='already has an operator')
        for name in ('learner-peer', 'pending-peer', 'down-peer'):
            wait_until(name, lambda: right in self.check(name))
        self.assertEqual(self.region_ids(f'region store {store} --type pending', f'regions/store/{store}?type=pending'),
                         [right])
        self.ctl(f'operator remove {right}', f'DELETE operators/{right}')
        self.fails(f'operator check {right}', f'GET operators/{right}', 'operator not found')
        wait_until('the learner to be removed', lambda: not stores_of(self.region(), 'Learner'))
        stopped.process.send_signal(signal.SIGCONT)

        self.operator('add-learner', right, store)
        self.assertEqual(stores_of(self.region(), 'Learner'), {store})
        self.operator('remove-peer', right, store)
        self.assertEqual(stores_of(self.region(), 'Learner'), set())

        # The store that is deleted keeps its replica while the only one that could take it is stopped.
        stopped.process.send_signal(signal.SIGSTOP)
        self.ctl(f'store delete {spare}', f'DELETE store/{spare}')
        self.assertEqual(self.ctl(f'store {spare}', f'GET store/{spare}')['store']['state_name'], 'Offline')
        self.assertIn(right, self.check('offline-peer'))
        progress = test_statistics.pd(self.at, f'stores/progress?id={spare}')
        self.assertEqual((progress['action'], progress['store_id']), ('removing', spare))
        self.assertLess(test_statistics.pd(self.at, 'stores/progress?action=removing')['progress'], 1)
        self.ctl(f'store cancel-delete {spare}', f'POST store/{spare}/state?state=Up')
        self.assertEqual(self.check('offline-peer'), [])

    def test_scattering_spreads_leaders(self):
        self.start(3)
        self.set_config('leader-schedule-limit', 0)
        wire.split_at(self.at.address, list('bcdefghi'))

        def leaders():
            return {region['id']: region['leader'].get('store_id')
                    for region in self.ctl('region', 'GET regions')['regions']}

        def gather():
            for region in leaders():
                self.operator('transfer-leader', region, 1)

        def scatter(**body):
            return test_statistics.request(self.at, 'POST', '/pd/api/v1/regions/scatter', json.dumps(body))
        gather()
        for region in leaders():
            self.operator('scatter-region', region)
        wait_until('the operators to move leaders', lambda: set(leaders().values()) != {1})
        gather()
        wait_until('the scatter', lambda: scatter(start_key='', end_key='') == (200, {'processed-percentage': 100}))
        wait_until('the scatter to move leaders', lambda: set(leaders().values()) != {1})
        wait_until('a scatter with an unknown region',
                   lambda: scatter(regions_id=[min(leaders()), 999999]) == (200, {'processed-percentage': 50}))

    def test_statistics_and_unsupported_commands(self):
        self.at = self.serving()
        self.assert_ok(run('put', 'k', 'v', at=self.at.address))
        wire.split_at(self.at.address, ['m', 'n'])
        # Sizes are checked first, because the amount that is written below depends on the machine's speed.
        regions = self.region_ids('region scan', 'regions/key?key=&limit=1024')
        self.assertEqual(self.check('empty-region'), regions)
        self.assertEqual(self.ctl('region check hist-size', 'GET regions/check/hist-size?bound=10'),
                         [{'start': 0, 'end': 9, 'count': len(regions)}])
        busy = self.region('m')['id']

        def is_busiest():
            self.assert_ok(run('put', 'm', 'v' * 10000, at=self.at.address))
            rates = self.ctl('hot store', 'GET hotspot/stores')['bytes-write-rate']
            return rates['1'] > 100 and self.region_ids('region topwrite 1', 'regions/writeflow?limit=1') == [busy]
        wait_until('the write traffic', is_busiest)
        for name, route in (('topread', 'readflow'), ('topread query', 'readquery'), ('topwrite query', 'writequery'),
                            ('topconfver', 'confver'), ('topversion', 'version'), ('topsize', 'size'),
                            ('topkeys', 'keys'), ('topcpu', 'cpu')):
            self.assertEqual(len(self.region_ids(f'region {name} 2', f'regions/{route}?limit=2')), 2)
        self.assertIn(self.region('z')['id'], self.check('undersized-region'))
        for name in ('extra-peer', 'pending-peer', 'down-peer'):
            self.assertEqual(self.check(name), [])
        self.assertEqual(self.ctl('region check hist-keys', 'GET regions/check/hist-keys?bound=10000')[0]['end'], 9999)
        self.assert_ok(run('node', 'replicas', '3', at=self.at.address))
        self.assertEqual(self.check('miss-peer'), regions)
        self.assertEqual(list(self.ctl('hot write 1', 'GET hotspot/regions/write?store_id=1')['as_leader']), ['1'])
        self.fails('hot read 9', 'GET hotspot/regions/read?store_id=9', 'store 9 not found')

        def services():
            listed = self.ctl('service-gc-safepoint', 'GET gc/safepoint')['service_gc_safe_points']
            return {point['service_id']: point['safe_point'] for point in listed}
        update = wire.message((2, b'cdc'), (3, 600), (4, 1 << 62))
        wire.call(self.at.address, '/pdpb.PD/UpdateServiceGCSafePoint', update)
        self.assertEqual(services()['cdc'], 1 << 62)
        self.ctl('service-gc-safepoint delete cdc', 'DELETE gc/safepoint/cdc')
        self.assertNotIn('cdc', services())
        self.ctl('service-gc-safepoint delete cdc', 'DELETE gc/safepoint/cdc')
        self.assertEqual(self.ctl('operator show admin', 'GET operators?kind=admin'), [])
        self.assertEqual(self.ctl('keyspace show id 0', 'GET /pd/api/v2/keyspaces/id/0')['name'], 'DEFAULT')
        self.assertEqual(self.ctl('keyspace list', 'GET /pd/api/v2/keyspaces')['keyspaces'][0]['name'], 'DEFAULT')
        self.assertLessEqual(set(self.region_ids('region keyspace id 0', 'regions/keyspace/id/0')), set(regions))
        self.assertEqual(test_statistics.pd(self.at, 'regions/count')['count'], len(regions))
        wait_until('readiness', lambda: test_statistics.request(self.at, 'GET', '/pd/api/v2/ready?verbose') == (
            200, {'region_loaded': True, 'is_bootstrapped': True}))
        shown = self.ctl('resource-manager config controller show', f'GET {CONTROLLER}')
        self.assertEqual(shown['ltb-max-wait-duration'], '30s')
        self.assertLessEqual({'cpu_usage', 'approximate_kv_size'}, set(self.region()))

        for command, request, message in UNSUPPORTED:
            with self.subTest(command):
                self.fails(command, request, message, None if request.startswith('GET') else {})

    def test_placement_rules(self):
        self.start(1)
        for name, value in (('max-replicas', 5), ('location-labels', 'zone,rack'), ('isolation-level', 'zone')):
            self.ctl(f'config set {name} {value}', 'POST config', {name: value})
            self.assertEqual(self.ctl('config show replication', 'GET config/replicate')[name], value)

        def rules(command, request, body=None):
            return self.ctl('config placement-rules ' + command, request, body)
        rules('disable', 'POST config', {'enable-placement-rules': 'false'})
        rule = json.dumps({'group_id': 'g', 'id': 'r', 'start_key': '', 'end_key': '', 'role': 'voter', 'count': 1})
        self.assertIn('is disabled', test_statistics.request(self.at, 'POST', '/pd/api/v1/config/rule', rule)[1])
        rules('enable', 'POST config', {'enable-placement-rules': 'true'})
        (default,) = rules('show', 'GET config/rules')
        self.assertEqual((default['count'], default['location_labels']), (5, ['zone', 'rack']))
        saved = [default | {'count': 3}, default | {'group_id': 'extra', 'count': 1}]
        rules(f'save --in {self.file("rules", json.dumps(saved))}', 'POST config/rules/batch',
              [rule | {'action': 'add'} for rule in saved])
        self.assertEqual(self.ctl('config show replication', 'GET config/replicate')['max-replicas'], 3)
        self.set_config('enable-placement-rules', 'false', error='extra/default')
        rules('rule-group set extra 7 true', 'POST config/rule_group', {'id': 'extra', 'index': 7, 'override': True})
        self.assertEqual(rules('rule-bundle get extra', 'GET config/placement-rule/extra'),
                         {'group_id': 'extra', 'group_index': 7, 'group_override': True, 'rules': saved[1:]})
        rules('rule-bundle delete --regexp x.r', 'DELETE config/placement-rule/x.r?regexp')
        self.assertEqual([group['id'] for group in rules('rule-group show', 'GET config/rule_groups')], ['pd'])


class Requests(Commands, ClusterTest):
    def send(self, command, request, body):
        method, route = request.split()
        path = route if route.startswith('/') else '/pd/api/v1/' + route
        status, output = test_statistics.request(self.at, method, path, None if body is None else json.dumps(body))
        if command.startswith('scheduler config'):
            self.assertNotEqual(status, 404, 'pd-ctl would hide the message')
        return status == 200, output

    @without('tls', 'access')
    def test_changes_need_the_right_admin(self):
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        os.chmod(secret, 0o600)
        self.at = self.serving('data', '--access-control', 'on', '--secret-file', secret)
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=secret):
            token = self.assert_ok(run('access', 'add-user', 'ada', '--token', at=self.at.address)).stdout
            self.lead_placement(self.at)
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=self.file('ada', token)):
            self.assertEqual(self.leader(), 'n1')
            for request in ('POST leader/resign', 'POST leader/transfer/n1', 'DELETE store/1', 'POST operators',
                            'POST stores/limit', 'POST store/1/limit', 'POST store/1/weight', 'POST admin/log',
                            'DELETE stores/remove-tombstone', 'POST regions/scatter', f'POST {CONTROLLER}',
                            'DELETE operators/2', 'POST schedulers', f'POST scheduler-config/{EVICT}/config',
                            f'DELETE scheduler-config/{EVICT}/delete/1', 'DELETE gc/safepoint/cdc'):
                self.fails(request, request, "'admin'")
            self.fails('operator history', 'GET operators/records', "'read'")
            self.fails('keyspace list', 'GET /pd/api/v2/keyspaces', "'read'")


@unittest.skipUnless(PD_CTL, 'no pd-ctl: set PD_CTL or put it on PATH')
@without('access')  # pd-ctl cannot send a token.
class RealPdCtl(Commands, ClusterTest):
    def send(self, command, request, body):
        flags = ['-u', f'http://{self.at.address}']
        if 'RUTILE_TLS_CA' in os.environ:
            flags = ['-u', f'https://{self.at.address}', '--cacert', os.environ['RUTILE_TLS_CA'],
                     '--cert', os.environ['RUTILE_TLS_CERT'], '--key', os.environ['RUTILE_TLS_KEY']]
        done = subprocess.run([PD_CTL, *flags, *command.split()], capture_output=True, text=True,
                              stdin=subprocess.DEVNULL, timeout=PATIENCE_SECONDS)
        # pd-ctl exits with 0 after most errors, and some commands print the log lines of PD's client.
        output = ''.join(line for line in done.stdout.splitlines(keepends=True) if not line.startswith('[20'))
        try:
            return True, json.loads(output)
        except ValueError:
            return output.startswith(('Success', 'time:', 'Delete service')), output + done.stderr
