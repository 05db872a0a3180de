"""No request that resolves locks undoes a commit, whatever its client concluded about the transaction."""
from change_feed import Client, full_key
from harness import ClusterTest, run, wait_until

LATEST = 2**64 - 1


class Transaction:
    """A transaction whose primary and secondary keys are in different regions, and whose locks expire at once."""

    def __init__(self, client, name):
        self.client = client
        self.primary, self.secondary = b'a' + name, b'z' + name
        self.start_ts = client.timestamp()

    def prewrite(self, key, is_async, secondaries=None):
        """Returns the lock's min_commit_ts."""
        if secondaries is None:
            secondaries = [full_key(self.secondary)] if is_async and key == self.primary else []
        return self.client.kv('Prewrite', key, mutations=[{'key': full_key(key), 'value': b'v'}], lock_ttl=1,
                              primary_lock=full_key(self.primary), start_version=self.start_ts,
                              use_async_commit=int(is_async), secondaries=secondaries).min_commit_ts

    def commit_async(self):
        """Returns the commit timestamp, which is the primary's min_commit_ts. Both keys stay locked."""
        lower = self.prewrite(self.secondary, is_async=True)
        self.client.kv('Get', b'a', key=full_key(b'a'), version=self.client.timestamp())
        commit_ts = self.prewrite(self.primary, is_async=True)
        assert commit_ts > lower > 0
        return commit_ts

    def commit_primary(self):
        """Returns the commit timestamp of a two-phase commit. The secondary key stays locked."""
        self.prewrite(self.primary, is_async=False)
        self.prewrite(self.secondary, is_async=False)
        return self.client.commit([self.primary], self.start_ts)

    def cleanup(self, key, current_ts=0):
        return self.client.kv('Cleanup', key, key=full_key(key), start_version=self.start_ts,
                              current_ts=current_ts).commit_version

    def check_status(self, key):
        return self.client.kv('CheckTxnStatus', key, primary_key=full_key(key), lock_ts=self.start_ts,
                              current_ts=LATEST, rollback_if_not_exist=1, force_sync_commit=1).commit_version

    def resolve(self, key, commit_ts=0, is_named=False):
        self.client.kv('ResolveLock', key, start_version=self.start_ts, commit_version=commit_ts,
                       keys=[full_key(key)] if is_named else [])

    def roll_back(self, key):
        self.client.kv('BatchRollback', key, start_version=self.start_ts, keys=[full_key(key)])

    def read(self, at=None):
        """Returns the values of both keys. A lock fails an assertion."""
        version = at or self.client.timestamp()
        return [self.client.kv('Get', key, key=full_key(key), version=version).value
                for key in (self.primary, self.secondary)]


class Resolution(ClusterTest):
    def setUp(self):
        super().setUp()
        self.nodes = self.serving_cluster()
        self.client = Client(*(node.address for node in self.nodes))
        self.client.split(b'm')
        self.count = 0
        wait_until('leaders on two nodes', self.separate_leaders)

    def separate_leaders(self):
        (region, leader, address), (_, _, other) = self.client.route(b'a'), self.client.route(b'z')
        if address == other:
            target = next(peer for peer in region.peers if peer.id != leader.id)
            run('region', 'transfer-leader', str(region.id), str(target.id), at=address)
        return address != other

    def begin(self):
        self.count += 1
        return Transaction(self.client, b'%d' % self.count)

    def test_every_resolver_gets_the_true_outcome(self):
        self.check_committed_transactions_stay_committed()
        self.check_incomplete_transactions_are_rolled_back_whole()
        self.check_own_rollbacks()

    def check_committed_transactions_stay_committed(self):
        resolvers = {
            'cleanup': lambda txn, key, ts: self.assertEqual(txn.cleanup(key), ts),
            'cleanup after the TTL': lambda txn, key, ts: self.assertEqual(txn.cleanup(key, LATEST), ts),
            'forced status check': lambda txn, key, ts: self.assertEqual(txn.check_status(key), ts),
            'rollback of the region': lambda txn, key, ts: txn.resolve(key),
            'rollback of a key': lambda txn, key, ts: txn.resolve(key, is_named=True)}
        for name, resolve in resolvers.items():
            for commit in (Transaction.commit_async, Transaction.commit_primary):
                with self.subTest(resolver=name, commit=commit.__name__):
                    txn = self.begin()
                    commit_ts = commit(txn)
                    keys = [txn.primary, txn.secondary] if commit is Transaction.commit_async else [txn.secondary]
                    for key in keys[::-1] if name.startswith('rollback') else keys:
                        resolve(txn, key, commit_ts)
                    self.assertEqual(txn.read(commit_ts), [b'v', b'v'])
                    self.assertEqual(txn.read(commit_ts - 1), [b'', b''])

        # The Rust client's GC takes the commit timestamp from the secondary locks alone, of which there may be none.
        txn = self.begin()
        commit_ts = txn.commit_async()
        for key in (txn.secondary, txn.primary):
            txn.resolve(key, commit_ts - 1)
        self.assertEqual((txn.read(commit_ts - 1), txn.read(commit_ts)), ([b'', b''], [b'v', b'v']))
        txn = self.begin()
        txn.prewrite(txn.primary, is_async=True, secondaries=[])
        txn.resolve(txn.primary)
        self.assertEqual(txn.read(), [b'v', b''])

    def check_incomplete_transactions_are_rolled_back_whole(self):
        txn = self.begin()
        txn.prewrite(txn.primary, is_async=True)
        self.assertEqual(txn.cleanup(txn.primary), 0)
        self.assertRaisesRegex(AssertionError, 'conflict=namespace', txn.prewrite, txn.secondary, is_async=True)

        txn = self.begin()
        txn.resolve(txn.primary, txn.prewrite(txn.primary, is_async=True))
        self.assertEqual(txn.read(), [b'', b''])

        # The client could still commit the primary, with or without a fallback from async commit.
        for primary_is_async in (False, True):
            txn = self.begin()
            txn.prewrite(txn.primary, primary_is_async)
            txn.prewrite(txn.secondary, is_async=False)
            txn.resolve(txn.secondary)
            self.assertRaises(AssertionError, self.client.commit, [txn.primary], txn.start_ts)
            self.assertEqual(txn.read(), [b'', b''])

    def check_own_rollbacks(self):
        txn = self.begin()
        txn.commit_async()
        for key in (txn.secondary, txn.primary):
            txn.roll_back(key)
        self.assertEqual(txn.read(), [b'', b''])

        txn = self.begin()
        commit_ts = txn.commit_primary()
        self.assertRaisesRegex(AssertionError, "abort=b'[^']*committed", txn.roll_back, txn.secondary)
        txn.resolve(txn.secondary, commit_ts)
        self.assertEqual(txn.read(), [b'v', b'v'])
