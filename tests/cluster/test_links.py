"""Real nodes with a broken link or a frozen node. sim/system_tests/broken_link_test.cc asserts the time limit."""
import itertools
import json
import pathlib
import shutil
import signal
import subprocess
import time

import features
import harness
from followers import Background, commit_enough_for_an_sst, region_of
from harness import ClusterTest, await_ingestion, await_leader, endpoints, run, wait_until
from namespaces import Bridge, in_namespace
from test_console_api import complete

# A command that waits for an unreachable node until its timeout exceeds the test's patience.
FOREVER = ('--timeout-ms', '3600000')
ROOT = pathlib.Path(__file__).resolve().parents[2]


class LinksTest(ClusterTest):
    hosts = Bridge.HOSTS

    def start(self):
        self.bridge = Bridge(self)
        self.nodes = harness.Cluster(self.scratch, '--raw-history', 'true', new_node=self.bridge.node).nodes
        for node in self.nodes:
            node.start()
        await_ingestion(self.nodes)
        self.at = endpoints(self.nodes)
        self.await_health()
        commit_enough_for_an_sst(self.at, 'big/')
        self.watch = Background(self, 'watch', '--txn', '--initial', 'key', '--endpoint', self.at)
        self.rounds = itertools.count()
        self.assert_ok(run('txn', at=self.at, stdin='put key first\n'))
        self.watch.await_line('first')

    def await_health(self):
        wait_until('a healthy cluster', lambda: run('status', at=self.at).returncode == 0)

    def placement_leader(self):
        def leads(node):
            return any(one['region'] == 1 and one['role'] == 'leader' for one in node.status()['replicas'])
        return wait_until('a placement leader', lambda: next(filter(leads, self.nodes), None))

    def use_features(self, first, all_commands=False):
        """Runs commands with `first` as their first endpoint, and returns the seconds that each has taken."""
        at = endpoints(sorted(self.nodes, key=lambda node: node is not first))
        name = f'round{next(self.rounds)}'
        keyspace = features.keyspace_flags(harness.enabled.names)
        seconds = {}

        def use(command, *arguments, codes=(0,), stdin=''):
            began = time.monotonic()
            result = run(*command.split(), *arguments, *FOREVER, at=at, stdin=stdin)
            self.assertIn(result.returncode, codes, f'{command}: {result.stderr}')
            if command == 'txn':
                self.watch.await_line(name)
            seconds[command] = time.monotonic() - began
            return result.returncode

        use('put', 'raw', name)
        use('txn', stdin=f'put key {name}\n')
        use('backup create', self.path(name))
        use('backup restore', self.path(name), '--prefix', 'big/', '--to-prefix', name, *keyspace)
        use('region list')
        use('config set', 'log-level', 'info')
        if all_commands:
            # A small region may split by itself between the two commands.
            wait_until('a split', lambda: use('region split', str(region_of(at, name)['region']), '--txn', '--at', name,
                                              codes=(0, 1)) == 0)
            use('debug-bundle', '--out', self.path(name + '.tar'), '--profile-seconds', '0')
            for command in 'gc', 'events', 'config show':
                use(command)
            for command in 'status', 'node list', 'doctor':
                use(command, codes=(0, 4))
        return seconds


class Links(LinksTest):
    def separate_leaders(self):
        """Returns the leaders of placement and of the keys if they differ, and otherwise moves one."""
        one, other = self.placement_leader(), await_leader(self.nodes)
        if one is not other:
            return one, other
        follower = next(node for node in self.nodes if node is not one)
        region = region_of(self.at, 'key')['region']
        peer = next(replica['peer'] for replica in follower.status()['replicas'] if replica['region'] == region)
        run('region', 'transfer-leader', str(region), str(peer), at=self.at)

    @in_namespace(Bridge.SETUP)
    def test_a_broken_link_stops_nothing_and_is_reported(self):
        self.start()
        one, other = wait_until('leaders on two nodes', self.separate_leaders)
        self.bridge.cut((one, other), (other, one))
        self.use_features(one)
        complete(one, 'settings')  # The node calls the other one through the third.

        def reports_both_directions():
            problems = json.loads(run('status', '--json', at=self.at).stdout)['problems']
            return all(f'node {to.name} receives nothing from {source.name} directly' in str(problems)
                       for source, to in ((one, other), (other, one)))
        wait_until('status to report the link', reports_both_directions)

        third = next(node for node in self.nodes if node not in (one, other))
        self.bridge.cut((one, third), (third, one))
        wait_until('the majority to answer for a first endpoint that is cut off',
                   lambda: run('rule', 'list', at=endpoints([one, other, third])).returncode == 0)
        self.bridge.heal()
        self.await_health()

    @in_namespace(Bridge.SETUP)
    def test_a_client_reaches_a_leader_through_another_node(self):
        self.start()
        _, leader = wait_until('leaders on two nodes', self.separate_leaders)
        self.bridge.cut((None, leader))
        watch = Background(self, 'watch', '--txn', '--initial', 'key', '--endpoint', self.at, *FOREVER)
        self.assert_ok(run('txn', *FOREVER, at=self.at, stdin='put key forwarded\n'))
        for one in self.watch, watch:
            one.await_line('forwarded')

    @in_namespace(Bridge.SETUP)
    def test_no_command_waits_for_a_frozen_first_endpoint(self):
        self.start()
        leader = await_leader(self.nodes)
        leader.process.send_signal(signal.SIGSTOP)
        self.use_features(leader)


class AllFaults(LinksTest):
    """Prints how long each command takes. The first one starts right after the fault."""

    def report(self, fault, first):
        seconds = self.use_features(first, all_commands=True)
        print(f'{fault}: ' + ', '.join(f'{command} {took:.1f} s' for command, took in seconds.items()), flush=True)

    @in_namespace(Bridge.SETUP)
    def test_each_link(self):
        self.start()
        for one, other in itertools.combinations(self.nodes, 2):
            for blocked in {(one, other)}, {(other, one)}, {(one, other), (other, one)}:
                self.bridge.cut(*blocked)
                self.report(' and '.join(f'{source.name} to {to.name}' for source, to in blocked), one)
                self.bridge.heal()
                self.await_health()

    @in_namespace(Bridge.SETUP)
    def test_each_link_of_a_client(self):
        self.start()
        for node in self.nodes:
            self.bridge.cut((None, node))
            self.report(f'client to {node.name}', node)
            self.bridge.heal()

    @in_namespace(Bridge.SETUP)
    def test_each_frozen_node(self):
        self.start()
        for node in self.nodes:
            node.process.send_signal(signal.SIGSTOP)
            self.report(f'{node.name} frozen', node)
            node.process.send_signal(signal.SIGCONT)
            self.await_health()


@features.without('tls', 'access', 'keyspaces')  # kvload connects in plain text, with API V1.
class IsolatedLeader(LinksTest):
    """Cuts a leader off from its peers while client-go can still reach it, and prints how long the writes pause."""

    def setUp(self):
        super().setUp()
        if not shutil.which('go'):
            self.skipTest('there is no Go toolchain')
        self.kvload = ROOT / 'build/clients/bin/kvload'
        subprocess.run(['go', '-C', ROOT / 'tests/clients/go', 'build', '-o', self.kvload, './cmd/kvload'], check=True)

    def isolate(self, leader):
        """Returns the endpoints of the other nodes."""
        others = [node for node in self.nodes if node is not leader]
        self.bridge.cut(*((leader, node) for node in others), *((node, leader) for node in others))
        return endpoints(others)

    def longest_write_ms(self, fault, operation, *flags):
        with subprocess.Popen([self.kvload, '-pd', self.at, '-keys=1000', *flags], text=True, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as client:
            print('preload', f'run {operation} 4 12', sep='\n', file=client.stdin, flush=True)
            self.assertEqual({}, json.loads(client.stdout.readline()))
            fault()
            result = json.loads(client.stdout.readline())
        self.bridge.heal()
        self.await_health()
        self.assertEqual(0, result['failures'], result['failure'])
        return result['longest_ms']

    @in_namespace(Bridge.SETUP)
    def test_client_go_does_not_wait_for_its_own_timeout(self):
        self.start()
        for operation, flags in ('put', ()), ('write1', ('-txn',)):
            seconds = self.longest_write_ms(lambda: self.isolate(await_leader(self.nodes)), operation, *flags) / 1000
            print(f'{operation}: the longest call took {seconds:.1f} s', flush=True)
            self.assertLess(seconds, 20)  # The timeout is 30 s.

    @in_namespace(Bridge.SETUP)
    def test_client_go_leaves_a_placement_leader_that_has_missed_splits(self):
        def split(at, key):
            shown = run('region', 'show', '--key', key, '--json', at=at).stdout
            region = shown and str(json.loads(shown)['region'])
            return region and run('region', 'split', region, '--at', key, at=at).returncode == 0

        def isolate_and_split():
            at = self.isolate(self.placement_leader())
            for key in 'k000000200+', 'k000000400+', 'k000000600+', 'k000000800+':
                wait_until('a split', lambda: split(at, key))
        self.start()
        self.assertLess(self.longest_write_ms(isolate_and_split, 'put'), 20_000)
