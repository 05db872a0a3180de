"""Replicas of a node that is gone are made anew on the others."""
import json

from harness import ClusterTest, endpoints, run, wait_until

VOTERS = 3


class Heal(ClusterTest):
    def setUp(self):
        super().setUp()
        self.nodes = self.cluster('--replicas', str(VOTERS), '--replace-after-seconds', '5',
                                  names=('n1', 'n2', 'n3', 'n4', 'n5'))
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.await_serving()
        self.at = endpoints(self.nodes)

    def regions(self):
        """{region of keys: names of the nodes that have a voter}, as leaders tell it."""
        found = {}
        status = json.loads(run('status', '--json', at=self.at).stdout)
        stores = {node['status']['store_id']: node['name'] for node in status['nodes'] if node['status']}
        for node in status['nodes']:
            for replica in node['status']['replicas'] if node['status'] else ():
                if replica['kind'] == 'keys' and replica['role'] == 'leader':
                    found[replica['region']] = {stores.get(member['store'], 'gone')
                                                for member in replica['members'] if member['role'] == 'voter'}
        return found

    def test_what_a_dead_node_had_is_made_anew(self):
        rows = ''.join(f'row{i:04}\t{i}\n' for i in range(500))
        self.assert_ok(run('batch-put', '-', at=self.at, stdin=rows))
        for key in ('row0100', 'row0200', 'row0300'):
            self.assert_ok(run('region', 'split', '2', '--at', key, at=self.at))
        before = wait_until('four regions with leaders', lambda: len(found := self.regions()) == 4 and found)
        victim = next(node for node in self.nodes if all(node.name in names for names in before.values()))
        victim.kill()

        def healed():
            now = self.regions()
            return len(now) == 4 and all(len(names) == VOTERS and not names & {victim.name, 'gone'}
                                         for names in now.values())
        wait_until('all regions to have three replicas again', healed)
        self.assert_ok(run('scan', 'row', 'rox', at=self.at), rows)

        victim.start().await_listening()
        wait_until(f'{victim.name} to have none left',
                   lambda: all(replica['kind'] == 'placement' for replica in victim.status()['replicas']))
