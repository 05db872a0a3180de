"""Nodes have labels, and a cluster survives the losses that it claims to survive."""
import json

import harness
from harness import Cluster, ClusterTest, run, wait_until


class ZonesTest(ClusterTest):
    def found(self, zones, *flags, founders=()):
        """Starts a node for each letter of `zones`, of which '-' stands for no zone."""
        names = [f'n{number + 1}' for number in range(len(zones))]
        self.group = Cluster(self.scratch, *flags, names=names, founders=founders, monitored=True, new_node=self.node)
        self.zones = dict(zip(names, zones))
        for node, zone in zip(self.group.nodes, zones):
            node.flags += ('--zone', zone) if zone != '-' else ()
        for node in self.group.start().nodes:
            wait_until('the version', lambda: (node.status() or {}).get('cluster_version') == harness.NEWEST_VERSION)
        return self.group.nodes

    def join(self, zones):
        for zone in zones:
            name = f'n{len(self.zones) + 1}'
            self.zones[name] = zone
            self.group.add(name, '--join', self.group.running()[0].address, '--zone', zone).start().await_serving()

    def rutile(self, *arguments, **named):
        return run(*arguments, '--timeout', '100s', at=self.group.endpoints(), **named)

    def await_status(self, text):
        wait_until(f'status to say {text!r}', lambda: text in self.rutile('status').stdout)

    def lose(self, zone):
        """Kills a zone as soon as the cluster allows it, commits without it, and returns its nodes."""
        self.await_status('survival: survives the loss of any one zone\n')
        self.assert_ok(self.rutile('node', 'can-stop', '--zone', zone, '--wait', '100s'))
        lost = [node for node in self.group.nodes if self.zones[node.name] == zone]
        for node in lost:
            node.kill()
        wait_until('a commit', lambda: self.rutile('txn', stdin=f'put k {zone}\n').returncode == 0)
        return lost


class Labels(ZonesTest):
    def await_labels(self, node, **labels):
        def listed():
            nodes = json.loads(self.rutile('node', 'list', '--json').stdout or '{}').get('nodes', [])
            return [one['labels'] for one in nodes if one['name'] == node.name]
        wait_until(f'{node.name} to have {labels}', lambda: listed() == [labels])

    def test_labels_come_from_flags_the_file_and_the_environment(self):
        node, = self.found('a', '--label', 'Rack=r1,disk=ssd', '--label', 'host=h')
        self.await_labels(node, zone='a', rack='r1', disk='ssd', host='h')
        self.assert_ok(self.rutile('node', 'label', 'n1', 'tier=hot', '--remove', 'disk'),
                       'n1         host=h,rack=r1,tier=hot,zone=a\n')
        node.kill()
        node.flags = (*node.flags[:2], '--config', self.file('node.toml', 'labels = {rack = "r2", disk = "ssd"}\n'))
        node.environment = {'RUTILE_ZONE': 'b'}
        self.await_labels(node.start().await_serving(), zone='b', rack='r2', tier='hot')
        node.kill()
        node.environment = {'RUTILE_LABELS': 'zone=c,rack=r3'}
        self.await_labels(node.start().await_serving(), zone='c', rack='r3', tier='hot')

        self.assert_error(self.refused('--label', 'rack'), 2, 'KEY=VALUE')
        self.assert_error(self.refused('--label', 'zone=a', '--zone', 'b'), 2, 'different zones')
        self.assert_error(self.rutile('node', 'label', 'n1', '--remove', 'nope'), 1, 'no label nope')
        self.assert_error(self.rutile('node', 'label', 'n9', 'a=b'), 1, 'no node n9')
        self.assert_error(self.rutile('node', 'can-stop', '--zone', 'x'), 1, 'no node has zone=x')
        self.assert_error(self.rutile('node', 'can-stop'), 2, '--zone')

    def test_survival_follows_labels_and_outages(self):
        nodes = self.found('ab-')
        self.await_status('the zone of n3 is unknown')
        self.assertEqual(self.rutile('node', 'can-stop', '--zone', 'a').returncode, 4)
        self.assert_ok(self.rutile('node', 'label', 'n3', 'zone=b'))
        self.await_status('survival: losing zone b stops 1 region and placement\n')
        self.assertEqual(self.group.metric(nodes[0], 'rutile_survives_loss{domain="zone"}'), 0)
        self.assert_ok(self.rutile('node', 'label', 'n3', 'zone=c'))
        wait_until('the metric', lambda: self.group.metric(nodes[0], 'rutile_survives_loss{domain="zone"}'))
        both = self.rutile('node', 'can-stop', 'n1', '--label', 'zone=c', '--json')
        self.assertEqual((both.returncode, json.loads(both.stdout)['stops']), (4, {'regions': 1, 'placement': True}))

        wait_until('the labels of n2 to be stored', lambda: any(
            'node labels changed' in line and '[store=2]' in line
            for node in nodes for line in node.output().splitlines()))

        # The commands know of the loss before the other nodes do.
        nodes[1].kill()
        refusal = self.rutile('node', 'can-stop', 'n1')
        self.assertEqual(refusal.returncode, 4, refusal.stderr)
        self.assertIn('- node n2 ', refusal.stdout)
        levels = json.loads(self.rutile('status', '--json').stdout)['survival']['levels']
        self.assertEqual([(one['domain'], one['survives']) for one in levels], [('node', False), ('zone', False)])

        for node in self.group.running():
            node.kill()
            node.start().await_serving()
        self.await_labels(nodes[1], zone='b')
        self.await_labels(nodes[2], zone='c')

    def test_a_node_that_a_rule_needs_is_not_removed(self):
        self.found('ab', founders=('--replicas', '1'))
        wait_until('the rule', lambda: self.rutile('rule', 'set', 'pinned', '--all', '--on', 'zone=b').returncode == 0)
        self.assert_error(self.rutile('node', 'remove', 'n2'), 1, 'placement rule', 'pinned')
        self.assert_error(self.rutile('node', 'remove', 'n2', '--dry-run'), 1, 'placement rule', 'pinned')
        self.assert_error(self.rutile('node', 'replicas', '1'), 0, 'applies to no keys')
        self.assert_ok(self.rutile('node', 'label', 'n2', 'zone=a'))
        self.await_status('cannot be satisfied')
        self.await_status('health:   healthy, 1 warning')


class Layouts(ZonesTest):
    def placement_zones(self):
        status = self.group.running()[0].status() or {'members': [], 'replicas': []}
        names = {member['store_id']: member['name'] for member in status['members']}
        return sorted(self.zones[names[member['store']]] for replica in status['replicas'] if replica['region'] == 1
                      for member in replica['members'] if member['role'] != 'learner')

    def test_a_cluster_that_grows_zone_by_zone(self):
        self.found('a')
        self.join('ab')
        wait_until('three voters', lambda: self.placement_zones() == list('aab'))
        self.join('bcc')
        self.lose('a')

    def test_voters_return_to_a_zone_that_was_down(self):
        self.found('abc', '--replace-after', '8s')
        self.join('abc')
        lost = self.lose('c')
        zones = wait_until('the repair', lambda: 'c' not in (now := self.placement_zones()) and len(now) == 3 and now)
        for node in lost:
            node.start()
        self.lose(zones[1])

    def test_five_replicas_leave_no_majority_in_one_zone(self):
        self.found('aaabcbc', founders=('--replicas', '5'))
        self.join('bc')
        self.lose('a')

    def test_a_node_without_a_zone_is_reported_and_does_not_stop_the_spreading(self):
        self.found('aabbcc-', founders=('--replicas', '3'))
        self.await_status('the zone of n7 is unknown')
        self.lose('a')
