"""Change feeds in the metrics, the node's status and the console's data, with a running `rutile watch`."""
import subprocess

import harness
import protos
from features import without
from harness import ClusterTest, await_ingestion, endpoints, free_port, run, wait_until
from test_console_api import complete
from test_metrics import total
from wire import call


class FeedTest(ClusterTest):
    def watch(self, at, *arguments):
        process = self.enterContext(subprocess.Popen(
            harness.command('watch', *arguments, '--endpoint', at), stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL))
        self.addCleanup(process.kill)
        return process


@without('tiny-regions')  # It counts regions.
class OneNode(FeedTest):
    def setUp(self):
        super().setUp()
        self.port = free_port()
        self.at = self.serving('data', '--status-listen', f'127.0.0.1:{self.port}')
        await_ingestion([self.at])

    def await_metrics(self, **expected):
        wait_until(expected, lambda: all(total(self.port, name) == value for name, value in expected.items()))

    def feeds(self):
        return wait_until('the status', self.at.status)['feeds']

    def await_consumer(self, has_timestamps=True):
        """Returns the status of the only consumer, once its scan has finished and its timestamps have begun."""
        def following():
            return [one for one in self.feeds()['consumers']
                    if one['registrations'] and not one['scans'] and (one['resolved_ts'] or not has_timestamps)]
        consumer, = wait_until('a consumer', following)
        return consumer

    def test_a_consumer_is_counted_with_its_rows_until_it_ends(self):
        self.await_metrics(tikv_cdc_grpc_connection_count=0, tikv_cdc_min_resolved_ts_lag=0)
        watcher = self.watch(self.at.address, '--txn', 'k')
        consumer = self.await_consumer()
        self.assertIn('127.0.0.1:', consumer['name'])
        self.assertGreater(int(consumer['resolved_ts']), 0)
        self.assert_ok(run('txn', at=self.at.address, stdin=f'put k1 {"v" * 1000}\nput k2 v\nput other v\n'))
        self.await_metrics(tikv_cdc_grpc_connection_count=1, rutile_feed_registrations=1,
                           tikv_cdc_captured_region_total=1, rutile_feed_rows_total=2)
        self.assertGreater(total(self.port, 'rutile_feed_bytes_total'), 1000)
        self.assertEqual([total(self.port, 'tikv_cdc_scan_tasks', type=kind) for kind in ('ongoing', 'total')], [0, 1])
        self.assertEqual(total(self.port, 'tikv_cdc_sink_memory_capacity'), self.feeds()['memory_limit_bytes'])
        self.assertEqual(self.await_consumer()['rows'], 2)
        watcher.kill()
        self.await_metrics(tikv_cdc_grpc_connection_count=0, tikv_cdc_captured_region_total=0,
                           tikv_cdc_sink_memory_bytes=0, rutile_feed_rows_total=2,
                           rutile_feed_disconnects_total=0, rutile_feed_late_rows_total=0)

    @without('keyspaces')  # The requests name region 2 and have keys without a keyspace.
    def test_a_lock_causes_lag_until_it_is_rolled_back(self):
        def send(method, **values):
            method = '/tikvpb.Tikv/' + method
            request = protos.encode(protos.request_types()[method], {'context': {'region_id': 2}, **values})
            return call(self.at.address, method, request)

        self.watch(self.at.address, '--txn', 'k')
        start = int(self.await_consumer()['resolved_ts']) + 1
        send('KvPrewrite', mutations=[{'key': b'k', 'value': b'v'}], primary_lock=b'k', start_version=start,
             lock_ttl=3_600_000)
        wait_until('the memory of the lock', lambda: total(self.port, 'tikv_cdc_sink_memory_bytes') > 0)
        wait_until('a lag', lambda: total(self.port, 'tikv_cdc_min_resolved_ts_lag') > 4000)
        self.assertGreater(self.await_consumer()['lag_seconds'], 4)
        send('KvBatchRollback', keys=[b'k'], start_version=start)
        wait_until('the end of the lag', lambda: total(self.port, 'tikv_cdc_min_resolved_ts_lag') < 4000)

    def test_a_watch_of_raw_keys_without_history_has_no_lag(self):
        self.watch(self.at.address, 'k')
        consumer = self.await_consumer(has_timestamps=False)
        self.assertEqual((consumer['resolved_ts'], consumer['lag_seconds']), (None, None))
        self.assert_ok(run('put', 'k', 'v', at=self.at.address))
        self.await_metrics(rutile_feed_rows_total=1, tikv_cdc_min_resolved_ts_lag=0)


class Cluster(FeedTest):
    def test_the_console_lists_the_consumers_of_all_nodes(self):
        nodes = self.serving_cluster()
        await_ingestion(nodes)
        self.watch(endpoints(nodes), '--txn', 'k')

        def following(node):
            return [one for one in complete(node, 'feeds')['consumers'] if one['resolved_ts'] and not one['scans']]
        for node in nodes:
            self.assertIn(wait_until('a consumer', lambda: following(node))[0]['node'], ('n1', 'n2', 'n3'))
        answer = complete(nodes[0], 'feeds')
        self.assertEqual([one['node'] for one in answer['nodes']], ['n1', 'n2', 'n3'])
        self.assertEqual(answer['total'], sum(one['consumer_count'] for one in answer['nodes']))
