"""PD's affinity groups, which keep the regions of a key range on the same nodes."""
import base64
import json

from features import without
from harness import ClusterTest, endpoints, run, wait_until
from test_statistics import pd, request

GROUPS = '/pd/api/v2/affinity-groups'


class Affinity(ClusterTest):
    @without('keyspaces')  # It compares region boundaries with plain keys.
    def test_the_regions_of_a_group_come_together_and_survive_the_loss_of_their_leader(self):
        nodes = self.serving_cluster('--replicas', '3', '--replace-after-seconds', '5', names=('n1', 'n2', 'n3', 'n4'))
        at = endpoints(nodes)
        self.assert_ok(run('put', 'b', 'kept', at=at))
        for key in 'abcd':
            self.assert_ok(run('region', 'split', '2', '--at', key, at=at))

        def places():
            """Returns the leader's store and all stores of each region from 'a' to 'd', if all three are known."""
            regions = pd(nodes[0], 'regions/key?key=a&end_key=d')['regions']
            found = [(region['leader'].get('store_id'), sorted(peer['store_id'] for peer in region['peers']))
                     for region in regions]
            return len(found) == 3 and all(leader and len(stores) == 3 for leader, stores in found) and found

        stores = wait_until('the regions', places)[2][1]
        spare, = {1, 2, 3, 4} - set(stores)
        last = pd(nodes[0], 'region/key/c')
        follower = next(peer['id'] for peer in last['peers'] if peer != last['leader'])
        self.assert_ok(run('region', 'move-peer', str(last['id']), str(follower), str(spare), at=at))
        wait_until('the move', lambda: (found := places()) and spare in found[2][1])

        keys = {'start_key': base64.b64encode(b'a').decode(), 'end_key': base64.b64encode(b'd').decode()}
        status, created = request(nodes[0], 'POST', GROUPS, json.dumps({'affinity_groups': {'g': {'ranges': [keys]}}}))
        self.assertEqual((status, created['affinity_groups']['g']['phase']), (200, 'preparing'))

        def stable(lost=None):
            group = request(nodes[0], 'GET', GROUPS + '/g')[1]
            if 'voter_store_ids' not in group or group['phase'] != 'stable' or lost in group['voter_store_ids']:
                return None
            return places() == 3 * [(group['leader_store_id'], group['voter_store_ids'])] and group

        group = wait_until('the regions to come together', stable)
        self.assertEqual((group['region_count'], group['affinity_region_count']), (3, 3))
        nodes.pop(group['leader_store_id'] - 1).kill()
        wait_until('the regions to come together again', lambda: stable(lost=group['leader_store_id']))
        self.assert_ok(run('get', 'b', at=endpoints(nodes)), 'kept\n')
