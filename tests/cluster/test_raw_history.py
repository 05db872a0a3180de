"""The setting raw-history: when history begins and ends, what it records, and how long it is kept."""
import wire
from change_feed import RAW_KV, Client, Feed
from features import without
from harness import ClusterTest, await_ingestion, endpoints, run, wait_until

NO_RAW_HISTORY = 2  # This is a value of rutile.FeedError.Reason.


@without('tiny-regions')  # A split would end the registrations.
class RawHistory(ClusterTest):
    def use(self, nodes):
        await_ingestion(nodes)
        self.nodes = nodes
        self.at = endpoints(nodes)
        self.client = Client(*(node.address for node in nodes))

    def rutile(self, *arguments, **options):
        return self.assert_ok(run(*arguments, at=self.at, **options))

    def register(self, checkpoint):
        """Returns a feed and its registration for all raw keys, once that is initialized or refused."""
        region = wait_until('the region', lambda: self.client.pd('GetRegion', region_key=wire.stored('k')).region)
        feed = self.enterContext(Feed(self.client, self.nodes[0].address))
        registration = feed.register(region, checkpoint, kv_api=RAW_KV)
        feed.until('a response', lambda: registration.is_initialized or registration.error)
        return feed, registration

    def await_history(self):
        """Returns a checkpoint from which the history is complete."""
        def accepted():
            checkpoint = self.client.timestamp()
            return None if self.register(checkpoint)[1].error else checkpoint
        return wait_until('the history to begin', accepted)

    def changes_since(self, checkpoint):
        feed, registration = self.register(checkpoint)
        feed.catch_up(registration)
        return registration.changes()

    def test_an_idle_region_gets_a_history_that_has_every_kind_of_write(self):
        self.use(self.serving_cluster())
        self.rutile('put', 'old', '0')
        self.rutile('config', 'set', 'raw-history', 'true')
        checkpoint = self.await_history()
        self.rutile('put', 'a', '1')
        self.rutile('batch-put', '-', stdin='b\t2\nc\t3\n')
        self.rutile('cas', 'a', '4', '--expect', '1')
        self.assertEqual(run('cas', 'a', '5', '--expect', '1', at=self.at).returncode, 1)
        self.rutile('delete', 'b')
        self.rutile('delete-range', 'a', 'z')
        self.assertEqual(self.changes_since(checkpoint),
                         [(b'a', b'1', b''), (b'b', b'2', b''), (b'c', b'3', b''), (b'a', b'4', b'1'),
                          (b'b', None, b'2'), (b'a', None, b'4'), (b'c', None, b'3'), (b'old', None, b'0')])

    def test_a_checkpoint_from_before_a_pause_of_the_setting_is_refused(self):
        self.use([self.serving()])
        self.rutile('config', 'set', 'raw-history', 'on')
        before = self.await_history()
        self.rutile('config', 'set', 'raw-history', 'off')
        wait_until('the setting', lambda: self.register(before)[1].error)
        self.rutile('put', 'k', 'unrecorded')
        self.rutile('config', 'set', 'raw-history', 'on')
        after = self.await_history()
        self.rutile('put', 'k', 'recorded')
        self.assertEqual(self.register(before)[1].error.extension.reason, NO_RAW_HISTORY)
        self.assertEqual(self.changes_since(after), [(b'k', b'recorded', b'unrecorded')])

    def test_gc_removes_the_history_of_a_cluster_with_only_raw_keys(self):
        node = self.serving('data', '--raw-history', 'true', '--gc-interval-ms', '200', '--gc-life-ms', '1000')
        self.use([node])
        checkpoint = self.client.timestamp()
        for value in '123':
            self.rutile('put', 'k', value)
        wait_until('GC', lambda: wait_until('the status', node.status)['garbage']['records_removed'] >= 3)
        self.assertTrue(self.register(checkpoint)[1].error)
        self.assertEqual(self.rutile('get', 'k').stdout, '3\n')

    def test_the_setting_needs_cluster_version_6(self):
        self.at = self.serving('data', '--cluster-version', '5').address
        refused = run('config', 'set', 'raw-history', 'true', at=self.at)
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn('needs version 6', refused.stderr)
        self.rutile('config', 'set', 'raw-history', 'false')
