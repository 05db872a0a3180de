"""TiKV's change feed protocol as its consumers use it. change_feed.py checks the order of all events."""
import json
import os
from unittest import mock

import protos
import wire
from change_feed import EVENT_FEED, RAW_KV, TXN_KV, Client, Feed, boundary, full_key
from features import keyspace_flags, selected, without
from followers import commit, commit_enough_for_an_sst
from harness import ClusterTest, await_ingestion, endpoints, free_port, run, wait_until
from streams import Connection, framed
from test_metrics import total

MIB = 1 << 20
OK, RESOURCE_EXHAUSTED, UNIMPLEMENTED, UNAVAILABLE, UNAUTHENTICATED = 0, 8, 12, 14, 16
BELOW_SAFE_POINT, NO_RAW_HISTORY = 1, 2  # These are values of rutile.FeedError.Reason.
LONG_VALUE = b'v' * 1000  # It does not fit into a write record.


class FeedTest(ClusterTest):
    def start(self, *flags):
        """Starts one node, and takes the checkpoint `self.begin`."""
        self.port = free_port()
        self.server = self.serving('data', '--status-listen', f'127.0.0.1:{self.port}', *flags)
        self.use([self.server])

    def use(self, nodes):
        await_ingestion(nodes)
        self.at = endpoints(nodes)
        self.client = Client(*(node.address for node in nodes))
        self.begin = self.client.timestamp()

    def feed(self, node=None, **options):
        return self.enterContext(Feed(self.client, (node or self.server).address, **options))

    def follow(self, feed, key=b'k', checkpoint=None, **values):
        """Registers for the region of `key`, and waits for the end of the scan."""
        registration = feed.register(self.client.region_of(key), checkpoint or self.begin, **values)
        feed.await_initialized(registration)
        return registration

    def refusal(self, feed, key=b'k', checkpoint=None, **values):
        return feed.await_error(feed.register(self.client.region_of(key), checkpoint or self.begin, **values))


class Rows(FeedTest):
    def test_the_scan_and_live_rows_have_all_commits_above_the_checkpoint_with_old_values(self):
        self.start()
        checkpoint = self.client.write({b'a': b'1', b'b': LONG_VALUE, b'untouched': b'1'})
        feed = self.feed()
        live = self.follow(feed, checkpoint=checkpoint)
        start_ts = self.client.timestamp()
        self.client.prewrite({b'a': LONG_VALUE, b'b': None, b'c': b'new'}, start_ts)
        first = self.client.commit([b'a', b'b', b'c'], start_ts)
        self.client.write({b'a': b'3', b'b': b'again'})
        one_phase = self.client.prewrite({b'c': None}, self.client.timestamp(), try_one_pc=1).one_pc_commit_ts
        self.assertGreater(one_phase, 0)
        scanned = self.follow(feed, checkpoint=checkpoint, request_id=2)
        feed.await_resolved(one_phase, live, scanned)
        self.assertEqual((live.scanned_rows, scanned.scanned_rows), (0, 6))
        for registration in (live, scanned):
            self.assertEqual(registration.changes(), [
                (b'a', LONG_VALUE, b'1'), (b'b', None, LONG_VALUE), (b'c', b'new', b''),
                (b'a', b'3', LONG_VALUE), (b'b', b'again', b''), (b'c', None, b'new')])
            self.assertEqual([row.start_ts for row in registration.rows if row.commit_ts == first], 3 * [start_ts])

    def test_a_lock_holds_the_resolved_timestamp_back_and_only_commits_give_rows(self):
        self.start()
        self.client.split(b'm')
        early, late = self.client.timestamp(), self.client.timestamp()
        self.client.prewrite({b'a': b'rolled back'}, early)
        feed = self.feed()
        locked, free = self.follow(feed, b'a'), self.follow(feed, b'z')
        self.client.prewrite({b'b': b'committed'}, late)
        for _ in range(2):
            feed.catch_up(free)
        self.assertLessEqual(locked.resolved_ts, early)
        self.client.kv('BatchRollback', b'a', keys=[full_key(b'a')], start_version=early)
        for _ in range(2):
            feed.catch_up(free)
        self.assertLessEqual(locked.resolved_ts, late)
        self.assertEqual(locked.rows, [])

        start_ts = self.client.timestamp()
        self.client.kv('Prewrite', b'c', mutations=[{'op': 2, 'key': full_key(b'c')}], primary_lock=full_key(b'c'),
                       start_version=start_ts)
        self.client.commit([b'c'], start_ts)
        feed.await_resolved(self.client.commit([b'b'], late), locked)
        self.assertEqual(locked.changes(), [(b'b', b'committed', b'')])

    def test_a_range_selects_keys_unless_it_is_not_encoded(self):
        self.start()
        self.client.write({b'a': b'1', b'b': b'1', b'c': b'1'})
        feed = self.feed()
        part = self.follow(feed, start_key=boundary(b'b'), end_key=boundary(b'c'))
        whole = self.follow(feed, request_id=2, start_key=b'b', end_key=b'c')
        feed.await_resolved(self.client.write({b'a': b'2', b'b': b'2', b'c': b'2'}), part, whole)
        self.assertEqual(part.changes(), [(b'b', b'1', b''), (b'b', b'2', b'1')])
        self.assertEqual(len(whole.rows), 6)

    def test_rows_are_filtered_by_their_source(self):
        self.start()
        feed = self.feed()
        options = ({}, {'filter_loop': 1}, {'extension': {'all_changes': 1}})
        live = [self.follow(feed, request_id=1 + i, **values) for i, values in enumerate(options)]
        for key, source in ((b'client', 0), (b'ticdc', 1), (b'ddl', 1 << 8), (b'import', 1 << 16)):
            last = self.client.write({key: b'v'}, source=source)
        scanned = [self.follow(feed, request_id=11 + i, **values) for i, values in enumerate(options)]
        feed.await_resolved(last, *live, *scanned)
        for registrations in (live, scanned):
            self.assertEqual([[key for key, _, _ in one.changes()] for one in registrations],
                             [[b'client', b'ticdc'], [b'client'], [b'client', b'ticdc', b'ddl']])
            self.assertEqual(sorted(row.txn_source for row in registrations[0].rows), [0, 1])

    @without('tiny-regions')  # Regions that small get ordinary writes instead of SSTs.
    def test_a_restore_and_a_range_deletion_give_no_rows_but_bulk_changes(self):
        source = self.serving('source')
        commit(source.address, 'put k restored')
        commit_enough_for_an_sst(source.address, 'm')
        self.assert_ok(run('backup', 'create', self.path('backup'), at=source.address))
        source.kill()
        self.start()
        feed = self.feed()
        plain = self.follow(feed)
        extended = self.follow(feed, request_id=2, extension={'all_changes': 1})
        self.assert_ok(run('backup', 'restore', self.path('backup'), '--keys', 'txn', at=self.at))
        self.assertEqual(self.follow(feed, request_id=3, checkpoint=1).rows, [])
        feed.await_resolved(self.client.write({b'k': b'written'}), plain, extended)
        self.client.kv('DeleteRange', b'k', start_key=full_key(b'j'), end_key=full_key(b'l'))
        feed.catch_up(plain, extended)
        for registration in (plain, extended):
            self.assertEqual(registration.changes(), [(b'k', b'written', b'restored')])
        self.assertEqual(plain.bulk_changes, [])
        self.assertEqual([change.kind for change in extended.bulk_changes][-2:], [2, 1], 'IMPORT, DELETE_RANGE')
        deletion = extended.bulk_changes[-1]
        self.assertEqual((deletion.start_key, deletion.end_key), (full_key(b'j'), full_key(b'l')))

    @without('keyspaces')  # TiDB imports only without keyspaces.
    def test_an_import_gives_no_rows(self):
        self.start()
        feed = self.feed()
        live = self.follow(feed)
        region = self.client.region_of(b'k')
        meta = {'uuid': b'uuid', 'region_id': region.id}
        batch = {'commit_ts': self.client.timestamp(), 'pairs': [{'key': b'k', 'value': b'imported'}]}
        with Connection(self.at) as connection:
            body = b''.join(framed(protos.encode('import_sstpb.WriteRequest', one))
                            for one in ({'meta': meta}, {'batch': batch}))
            self.assertEqual(connection.reply(connection.begin('/import_sstpb.ImportSST/Write', body)).status, OK)
        request = protos.encode('import_sstpb.MultiIngestRequest', {'context': {'region_id': region.id}, 'ssts': meta})
        self.assertEqual(wire.call(self.at, '/import_sstpb.ImportSST/MultiIngest', request), b'')
        scanned = self.follow(feed, request_id=2)
        feed.await_resolved(self.client.write({b'k': b'written'}), live, scanned)
        for registration in (live, scanned):
            self.assertEqual(registration.changes(), [(b'k', b'written', b'imported')])

    @without('tiny-regions')  # A split would end the registration.
    def test_only_a_single_row_makes_a_message_larger_than_a_mebibyte(self):
        self.start()
        for batch in range(4):
            self.client.write({b'%d-%02d' % (batch, i): bytes(10_000) for i in range(99)})
        feed = self.feed()
        registration = self.follow(feed)
        self.assertEqual(len(registration.rows), 4 * 99)
        self.assertLessEqual(feed.largest_message_bytes, MIB)
        feed.await_resolved(self.client.write({b'large': b'v' * (3 * MIB)}), registration)
        self.assertEqual(len(registration.rows[-1].value), 3 * MIB)


class Protocol(FeedTest):
    def setUp(self):
        super().setUp()
        self.start()

    def test_resolved_timestamps_have_the_form_that_the_consumer_expects(self):
        self.client.split(b'm')
        regions = sorted(self.client.region_of(key).id for key in (b'a', b'z'))

        def form(feed):
            batch = feed.last_message.resolved_ts
            return batch and (batch.request_id, sorted(batch.regions))
        feeds = [self.feed(), self.feed(features=None), self.feed(method=EVENT_FEED, version='5.0.0')]
        old = self.feed(method=EVENT_FEED, version='unknown')
        for feed in (*feeds, old):
            self.follow(feed, b'a', request_id=7)
            self.follow(feed, b'z', request_id=7)
        for feed, request_id in zip(feeds, (7, 0, 0)):
            feed.until('a batch', lambda: form(feed) == (request_id, regions))
        old.await_resolved(self.client.timestamp(), *old.registrations.values())
        self.assertIsNone(old.last_message.resolved_ts)

    def test_unknown_features_and_requests_are_refused(self):
        self.assertEqual(self.feed(features='stream-multiplexing,teleport').await_end(), UNIMPLEMENTED)
        feed = self.feed()
        self.assertIn(b'kv_api', self.refusal(feed, kv_api=TXN_KV).compatibility.required_version)
        feed.send(notify_txn_status={})
        self.assertEqual(feed.await_end(), UNIMPLEMENTED)

    def test_the_cluster_id_is_checked_from_version_5_3(self):
        mismatch = self.refusal(self.feed(), header={'cluster_id': 1, 'ticdc_version': b'5.3.0'}).cluster_id_mismatch
        self.assertEqual((mismatch.current, mismatch.request), (self.client.cluster_id, 1))
        self.follow(self.feed(), header={'ticdc_version': b'5.2.9'})

    def test_region_errors_leave_the_stream_open_except_for_client_java(self):
        feed = self.feed()
        for region_id in (1, 999_999):  # The first is placement's.
            self.assertEqual(self.refusal(feed, region_id=region_id).region_not_found.region_id, region_id)
        current, = self.refusal(feed, region_epoch={'version': 999}).epoch_not_match.current_regions
        self.assertEqual(current.id, self.client.region_of(b'k').id)
        self.follow(feed)
        java = self.feed(method=EVENT_FEED, version='5.0.0')
        self.assertTrue(self.refusal(java, region_id=999_999).region_not_found)
        self.assertEqual(java.await_end(), UNAVAILABLE)

    def test_a_duplicate_is_refused_and_the_first_registration_goes_on(self):
        feed = self.feed()
        first = self.follow(feed)
        region = self.client.region_of(b'k')
        feed.send(region_id=region.id, region_epoch=vars(region.region_epoch), request_id=1, register={})
        error, = feed.until('an error', lambda: [event.error for event in feed.last_message.events if event.error])
        self.assertEqual(error.duplicate_request.region_id, region.id)
        feed.await_resolved(self.client.write({b'k': b'v'}), first)
        self.assertEqual(len(first.rows), 1)

    def test_deregistration_ends_one_region_or_a_whole_request(self):
        self.client.split(b'm')
        feed = self.feed()
        left1, right1, left2, right2 = (self.follow(feed, key, request_id=i) for i in (1, 2) for key in (b'a', b'z'))
        wait_until('four registrations', lambda: total(self.port, 'rutile_feed_registrations') == 4)
        feed.send(request_id=1, deregister={})
        feed.send(request_id=2, region_id=self.client.region_of(b'a').id, deregister={})
        wait_until('one registration', lambda: total(self.port, 'rutile_feed_registrations') == 1)
        self.client.write({b'a': b'v'})
        feed.await_resolved(self.client.write({b'z': b'v'}), right2)
        self.assertEqual([len(one.rows) for one in (left1, right1, left2, right2)], [0, 0, 0, 1])
        self.assertEqual(self.follow(feed, b'a').changes(), [(b'a', b'v', b'')])
        feed.half_close()
        self.assertEqual(feed.await_end(), OK)
        wait_until('no consumer', lambda: total(self.port, 'tikv_cdc_grpc_connection_count') == 0)

    def test_extensions_greet_mark_empty_old_values_and_expedite(self):
        self.client.write({b'k': b'1'})
        last = self.client.write({b'k': b'2'})
        feed = self.feed()
        marked = feed.register(self.client.region_of(b'k'), self.begin, extension={})
        self.assertIsNotNone(feed.read().hello)
        bare = self.follow(feed, request_id=2, extension={'omit_old_values': 1})
        feed.expedite()
        feed.await_resolved(last, marked, bare)
        self.assertEqual({row.value: bool(row.extension and row.extension.has_old_value) for row in marked.rows},
                         {b'1': False, b'2': True})
        self.assertEqual(bare.changes(), [(b'k', b'1', b''), (b'k', b'2', b'')])

    def test_a_checkpoint_below_the_safe_point_is_refused(self):
        safe_point = self.client.timestamp()
        self.client.pd('UpdateGCSafePoint', safe_point=safe_point)
        feed = self.feed()
        error = self.refusal(feed, checkpoint=safe_point - 1)
        self.assertIn(b'below the GC safe point %d' % safe_point, error.compatibility.required_version)
        self.assertEqual((error.extension.reason, error.extension.earliest_ts), (BELOW_SAFE_POINT, safe_point))
        self.follow(feed, checkpoint=safe_point)


class RawKeys(FeedTest):
    def register(self, feed, checkpoint=0, **values):
        key = wire.stored('k')
        region = wait_until('the region', lambda: self.client.pd('GetRegion', region_key=key).region)
        return feed.register(region, checkpoint, kv_api=RAW_KV, **values)

    def test_without_history_only_a_live_registration_is_served(self):
        self.start()
        feed = self.feed()
        error = feed.await_error(self.register(feed, self.begin))
        self.assertEqual(error.extension.reason, NO_RAW_HISTORY)
        self.assertIn(b'raw-history', error.compatibility.required_version)
        self.assert_ok(run('put', 'k', '1', at=self.at))
        live = self.register(feed, extension={'live': 1, 'initial': 1})
        feed.await_initialized(live)
        self.assert_ok(run('put', 'k', '2', at=self.at))
        self.assert_ok(run('delete', 'k', at=self.at))
        feed.until('three rows', lambda: len(live.rows) == 3)
        self.assertEqual([(key, value) for key, value, _ in live.changes()], [(b'k', b'1'), (b'k', b'2'), (b'k', None)])

    def test_with_history_rows_have_timestamps_and_expiry_times(self):
        self.start('--raw-history', 'true')
        self.assert_ok(run('put', 'k', '1', at=self.at))
        checkpoint = self.client.timestamp()
        self.client.prewrite({b'locked': b'1'}, checkpoint)  # A lock does not hold raw keys back.
        self.assert_ok(run('put', 'k', '2', '--ttl', '1000', at=self.at))
        feed = self.feed(method=EVENT_FEED)
        registration = self.register(feed, checkpoint)
        feed.await_initialized(registration)
        self.assert_ok(run('delete', 'k', at=self.at))
        feed.catch_up(registration)
        self.assertEqual(registration.changes(), [(b'k', b'2', b'1'), (b'k', None, b'2')])
        put = registration.rows[0]
        self.assertEqual((put.key, put.start_ts), (full_key(b'k', b'r'), put.commit_ts))
        self.assertGreater(put.expire_ts_unix_secs, (checkpoint >> 18) // 1000)


class Regions(FeedTest):
    def test_a_split_and_a_merge_end_registrations_and_nothing_is_lost(self):
        self.start()
        feed = self.feed()
        whole = self.follow(feed)
        feed.await_resolved(self.client.write({b'a': b'1', b'z': b'1'}), whole)
        self.client.split(b'm')
        self.client.write({b'a': b'2'})
        self.assertTrue(feed.await_error(whole).epoch_not_match)
        halves = [self.follow(feed, key, whole.resolved_ts, request_id=2) for key in (b'a', b'z')]
        feed.await_resolved(self.client.write({b'z': b'2'}), *halves)
        self.assertEqual([half.changes() for half in halves], [[(b'a', b'2', b'1')], [(b'z', b'2', b'1')]])

        self.client.merge(b'a', b'z')
        for half in halves:
            error = feed.await_error(half)
            self.assertTrue(error.epoch_not_match or error.region_not_found, error)
        last = self.client.write({b'a': b'3', b'z': b'3'})
        merged = self.follow(feed, b'a', min(half.resolved_ts for half in halves), request_id=3)
        feed.await_resolved(last, merged)
        self.assertEqual(merged.changes(), [(b'a', b'3', b'2'), (b'z', b'3', b'2')])

    def test_an_earlier_cluster_version_makes_consumers_wait(self):
        self.server = self.serving('data', '--cluster-version', '5')
        self.client = Client(self.server.address)
        self.assertIn(b'cluster version', self.refusal(self.feed(), checkpoint=1).server_is_busy.reason)


class Replicas(FeedTest):
    def setUp(self):
        super().setUp()
        self.nodes, self.ports = self.monitored_cluster()
        self.use(self.nodes)
        self.region = self.client.region_of(b'k')
        self.watchers = {node.name: self.watch(node, self.begin) for node in self.nodes}

    def replica(self, node):
        """Returns the status of the node's replica, once the node is ready to serve feeds from it."""
        return wait_until('the replica', lambda: self.replica_in(node.status()))

    def replica_in(self, status):
        replicas = status['replicas'] if status and status['cluster_version'] >= 6 else ()
        return next((one for one in replicas if one['region'] == self.region.id and one['members']), None)

    def watch(self, node, checkpoint):
        self.replica(node)
        feed = self.feed(node)
        return feed, self.follow(feed, checkpoint=checkpoint)

    def write_and_await(self, value, nodes):
        commit_ts = self.client.write({b'k': value})
        for node in nodes:
            feed, registration = self.watchers[node.name]
            feed.await_resolved(commit_ts, registration)
            self.assertEqual(registration.changes()[-1][1], value)  # Rows arrive in no particular order.

    def test_every_replica_serves_through_leader_transfers_without_another_scan(self):
        for node in self.nodes:
            def leads():
                run('region', 'transfer-leader', str(self.region.id), str(self.replica(node)['peer']), at=self.at)
                return self.replica(node)['role'] == 'leader'
            wait_until('the transfer', leads)
            self.write_and_await(node.name.encode(), self.nodes)
        for port, (_, registration) in zip(self.ports, self.watchers.values()):
            self.assertEqual([value for _, value, _ in registration.changes()], [b'n1', b'n2', b'n3'])
            wait_until('the metrics', lambda: total(port, 'rutile_feed_rows_total') == 3)
            self.assertEqual(total(port, 'tikv_cdc_scan_tasks', type='total'), 1)

    def test_a_rolling_restart_ends_only_the_feeds_of_the_restarted_node(self):
        for node in self.nodes:
            self.assertEqual(node.stop(), 0)
            _, before = self.watchers[node.name]
            self.write_and_await(b'without ' + node.name.encode(), [other for other in self.nodes if other is not node])
            node.start().await_listening()
            self.watchers[node.name] = self.watch(node, before.resolved_ts or self.begin)
            self.write_and_await(b'with ' + node.name.encode(), self.nodes)
            self.assertEqual(len(self.watchers[node.name][1].rows), 2)

    def test_a_watched_idle_region_stays_hibernated_while_it_is_resolved(self):
        self.write_and_await(b'v', self.nodes)

        def hibernated_at():
            """Returns the last log index of each replica, or None unless all of them hibernate."""
            output = run('status', '--json', at=self.at).stdout
            replicas = [self.replica_in(node['status']) for node in json.loads(output or '{}').get('nodes', ())]
            return [one['last'] for one in replicas] if all(one and one['quiet'] for one in replicas) else None

        def stays_hibernated():
            """The balancer may wake the region once, to move its leader."""
            before = wait_until('hibernation', hibernated_at)
            for _ in range(3):
                ts = self.client.timestamp()
                for feed, registration in self.watchers.values():
                    feed.await_resolved(ts, registration)
                if hibernated_at() != before:
                    return False
            return True
        wait_until('resolved timestamps during hibernation', stays_hibernated)


@without('tiny-regions')  # A split would end the registrations.
class SlowConsumers(FeedTest):
    def test_a_stalled_consumer_is_disconnected_while_writers_and_others_go_on(self):
        self.start('--feed-memory-bytes', '4MiB')
        stalled, healthy = self.feed(), self.feed()
        behind = stalled.register(self.client.region_of(b'k'), self.begin)
        current = self.follow(healthy)
        wait_until('both consumers', lambda: total(self.port, 'rutile_feed_registrations') == 2)
        keys = [b'%02d' % i for i in range(24)]
        for key in keys:
            healthy.await_resolved(self.client.write({key: bytes(MIB // 4)}), current)
            # The rest of the call must be read at once, because the node discards it after 10 s.
            if stalled.status is None and 'disconnected a slow change feed consumer' in self.server.output():
                stalled.await_end()
        self.assertEqual(len(current.rows), len(keys))

        self.assertEqual(stalled.status, RESOURCE_EXHAUSTED)
        self.assertTrue(behind.error.congested)
        self.assertLess(len(behind.rows), len(keys))
        wait_until('the metric', lambda: total(self.port, 'rutile_feed_disconnects_total') == 1)
        self.assertEqual(wait_until('the status', self.server.status)['feeds']['memory_limit_bytes'], 4 * MIB)

        # The scan is larger than the limit, and waits for a consumer that does not read.
        resumed = self.feed()
        rest = resumed.register(self.client.region_of(b'k'), behind.resolved_ts or self.begin)
        wait_until('the scan', lambda: total(self.port, 'tikv_cdc_scan_tasks', type='ongoing') == 1)
        resumed.await_initialized(rest)
        self.assertEqual({key for key, _, _ in behind.changes() + rest.changes()}, set(keys))

    def test_registrations_beyond_their_memory_are_busy_until_others_end(self):
        self.start('--feed-memory-bytes', '4MiB')
        feed = self.feed()
        region = self.client.region_of(b'k')

        def register(request_id):
            one = feed.register(region, self.begin, request_id, start_key=boundary(b'a' * 200_000),
                                end_key=boundary(b'b' * 200_000))
            feed.until('an answer', lambda: one.error or one.is_initialized)
            return one
        first, second, third = map(register, (1, 2, 3))
        self.assertEqual((first.error, second.error), (None, None))
        self.assertIn(b'too many', third.error.server_is_busy.reason)
        # TiCDC retries at once, so the node delays this error, and the answer to a later request overtakes it.
        delayed = feed.register(region, self.begin, 4, start_key=boundary(b'a' * 200_000),
                                end_key=boundary(b'b' * 200_000))
        self.refusal(feed, request_id=5, kv_api=TXN_KV)
        self.assertIsNone(delayed.error)
        self.assertTrue(feed.await_error(delayed).server_is_busy)
        feed.send(request_id=1, deregister={})
        wait_until('room', lambda: register(3).is_initialized)


@without('access', 'tls')  # It sets up access control itself.
class Access(FeedTest):
    def start_guarded(self, *flags):
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        self.enterContext(mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=secret))
        self.start('--access-control', 'on', '--secret-file', secret, *flags)

    def administer(self, *words):
        return self.assert_ok(run(*words, at=self.at)).stdout

    def feed_of_new_user(self, name, *grants):
        token = self.file(name, self.administer('access', 'add-user', name, '--token'))
        for keys in grants:
            self.administer('access', 'grant', name, 'read', *keys)
        self.administer('access', 'assign', name, name)
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=token):
            client = Client(self.at)
            # This call needs the right to read any key.
            wait_until('the role',
                       lambda: client.call(self.at, '/tikvpb.Tikv/GetStoreSafeTS', 'kvrpcpb.StoreSafeTSResponse'))
            return self.feed()

    def assert_denied(self, error):
        self.assertIn(b'access denied', error.compatibility.required_version)
        self.assertIn(b'access denied', error.server_is_busy.reason)  # TiCDC looks at this first.

    def test_a_registration_needs_the_right_to_read_its_range_for_as_long_as_it_lasts(self):
        self.start_guarded()
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=self.file('wrong', 'x' * 64)):
            self.assertEqual(self.feed().await_end(), UNAUTHENTICATED)
        grants = [('--prefix', prefix, *keyspace_flags(selected())) for prefix in 'ab']
        feed = self.feed_of_new_user('reader', *grants)
        for outside in ({}, {'start_key': boundary(b'a'), 'end_key': boundary(b'd')},
                        {'start_key': full_key(b'a'), 'end_key': full_key(b'b')}):  # It means the whole region.
            self.assert_denied(self.refusal(feed, **outside))
        lost = self.follow(feed, start_key=boundary(b'a'), end_key=boundary(b'b'))
        kept = self.follow(feed, request_id=2, start_key=boundary(b'b'), end_key=boundary(b'c'))
        feed.await_resolved(self.client.write({b'a': b'1', b'b': b'1', b'c': b'1'}), lost, kept)

        self.administer('access', 'revoke', 'reader', *grants[0])
        self.assert_denied(feed.await_error(lost))
        feed.await_resolved(self.client.write({b'a': b'2', b'b': b'2'}), kept)
        self.assertEqual((lost.changes(), len(kept.rows)), ([(b'a', b'1', b'')], 2))
        self.administer('access', 'remove-user', 'reader')
        self.assert_denied(feed.await_error(kept))

    @without('keyspaces')
    def test_a_revocation_ends_a_registration_that_has_no_events(self):
        self.start_guarded()
        feed = self.feed_of_new_user('reader', ())
        live = self.follow(feed, kv_api=RAW_KV, extension={'live': 1})
        self.administer('access', 'unassign', 'reader', 'reader')
        self.assert_denied(feed.await_error(live))

    @without('keyspaces')
    def test_a_tenant_gets_only_the_changes_of_its_keyspace(self):
        self.enterContext(mock.patch.dict(os.environ, RUTILE_API_VERSION='v2'))
        self.start_guarded('--api-version', 'v2')
        self.administer('keyspace', 'create', 'other')
        feed = self.feed_of_new_user('tenant', ('--keyspace', 'DEFAULT'))
        other_prefix, next_prefix = wire.memcomparable(b'x\0\0\1'), wire.memcomparable(b'x\0\0\2')

        def register(request_id, start_key, end_key):
            """The creation of a keyspace may split regions."""
            region = self.client.pd('GetRegion', region_key=start_key).region
            one = feed.register(region, self.begin, request_id, start_key=start_key, end_key=end_key)
            feed.until('an answer', lambda: one.error or one.is_initialized)
            return (one.is_initialized or one.error.compatibility) and one
        self.assert_denied(wait_until('an answer', lambda: register(1, other_prefix, next_prefix)).error)
        own = wait_until('an answer', lambda: register(2, boundary(b''), other_prefix))
        self.assert_ok(run('txn', '--keyspace', 'other', at=self.at, stdin='put k other\n'))
        self.administer('put', 'k', 'raw', '--keyspace', 'DEFAULT')
        feed.await_resolved(self.client.write({b'k': b'own'}), own)
        self.assertEqual([(row.key, row.value) for row in own.rows], [(b'x\0\0\0k', b'own')])
