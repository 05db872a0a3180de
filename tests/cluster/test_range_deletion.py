"""A transactional range deletion leaves the raw keys among its values alone."""
import time

from change_feed import Client
from features import without
from followers import destroy_range
from harness import ClusterTest, run


@without('keyspaces')  # With keyspaces, the two kinds of keys share no range.
class AmongRawKeys(ClusterTest):
    def test_both_calls_delete_only_transactional_keys(self):
        node = self.serving()
        client = Client(node.address)
        time.sleep(2)  # The first region records that it has no raw keys, which the puts below must undo.
        # There are more regions than UnsafeDestroyRange deletes at a time.
        keys = [b'k%02d' % i for i in range(20)]
        for key in keys:
            client.split(key)
        for key in keys:
            client.write({key: b'v' * 300})
        for key in ('k00raw', 'k07raw'):
            self.assert_ok(run('put', key, 'raw', at=node.address))
        client.kv('DeleteRange', b'k00', start_key=b'k00', end_key=b'k01')
        destroy_range(node, 'k01', 'l')
        self.assert_ok(run('txn', at=node.address, stdin='scan\n'), '')
        self.assert_ok(run('scan', at=node.address), 'k00raw\traw\nk07raw\traw\n')
