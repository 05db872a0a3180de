"""PD's HTTP routes as BR, TiKV-BR and Lightning call them. tests/tidb has the programs themselves."""
import json
import os
import time
from unittest import mock

import wire
from features import without
from harness import ClusterTest, endpoints, run, wait_until
from test_statistics import pd, request

SECOND = 1000 << 18
DAY = 86_400 * SECOND
BALANCERS = ['balance-leader-scheduler', 'balance-region-scheduler']


def post(node, route, body):
    return request(node, 'POST', '/pd/api/v1/' + route, json.dumps(body))


def now(nodes):
    """Returns a new timestamp from whichever node leads placement."""
    def ask():
        answers = (wire.fields(wire.call(node.address, '/pdpb.PD/Tso', wire.message((2, 1)))) for node in nodes)
        return next((answer[3][0] for answer in answers if 3 in answer), None)
    timestamp = wire.fields(wait_until('a timestamp', ask))
    return timestamp[1][0] << 18 | timestamp.get(2, [0])[0]


class Routes(ClusterTest):
    def change(self, node, route, body):
        """Repeats the request as BR does, because a busy machine can lose a leader at any time."""
        status, message = wait_until(route, lambda: (answer := post(node, route, body))[0] < 500 and answer)
        self.assertEqual(status, 200, message)

    def rejected(self, node, route, body, words, status=400):
        answer = post(node, route, body)
        self.assertEqual(answer[0], status, answer)
        self.assertIn(words, answer[1])

    def test_a_reset_and_a_pause_outlive_all_nodes_and_no_key_expires_early(self):
        nodes = self.serving_cluster()
        at = endpoints(nodes)
        self.assert_ok(run('put', 'k', 'v', '--ttl', '1h', '--timeout-ms', '100000', at=at))
        self.assert_ok(run('backup', 'create', self.path('backup'), at=at))
        for node in nodes:
            target = now(nodes) + 2 * DAY
            self.change(node, 'admin/reset-ts', {'tso': str(target), 'force-use-larger': True})
            self.assertGreater(now(nodes), target)
        self.change(nodes[1], 'schedulers/all', {'delay': 3600})
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        for node in nodes:
            node.await_listening()
        first = now(nodes)
        self.assertGreater(first, target)
        wait_until('timestamps to advance', lambda: now(nodes) > first + SECOND // 10)
        wait_until('the pause', lambda: pd(nodes[2], 'schedulers?status=paused') == BALANCERS)
        self.assert_ok(run('get', 'k', '--timeout-ms', '100000', at=at), 'v\n')
        self.assert_ok(run('delete', 'k', at=at))
        self.assert_ok(run('backup', 'restore', self.path('backup'), at=at))
        self.assert_ok(run('get', 'k', at=at), 'v\n')

        # BR leaves out a store whose last heartbeat is 100 seconds from its own clock.
        stores = wire.fields(wire.call(nodes[0].address, '/pdpb.PD/GetAllStores', b''))[2]
        last_heartbeat_ns = max(wire.fields(store).get(11, [0])[0] for store in stores)
        self.assertAlmostEqual(last_heartbeat_ns / 1e9, time.time(), delta=100)

    def test_a_reset_is_limited_and_never_lowers_the_oracle(self):
        node = self.serving()
        start = now([node])
        self.change(node, 'admin/reset-ts', {'tso': '1', 'force-use-larger': True})
        self.rejected(node, 'admin/reset-ts', {'tso': '1'}, 'never lowered', status=403)
        # BR would take 403 for success.
        self.rejected(node, 'admin/reset-ts', {'tso': str(start + 2 * DAY)}, 'the limit is 24 hours')
        for timestamp in (start + 366 * DAY, 2**64 - 1):
            self.rejected(node, 'admin/reset-ts', {'tso': str(timestamp), 'force-use-larger': True}, 'cannot be undone')
        for timestamp in (None, start, '', '-1', '1x', str(2**64)):
            self.rejected(node, 'admin/reset-ts', {'tso': timestamp}, "'tso'")
        self.assertTrue(start < now([node]) < start + DAY // 24)
        self.change(node, 'admin/reset-ts', {'tso': str(start + DAY // 2)})
        self.assertGreater(now([node]), start + DAY // 2)
        wait_until('the event', lambda: 'timestamp oracle raised' in run('events', at=node.address).stdout)

    def test_pauses_are_shown_and_end_on_request_or_by_themselves(self):
        node = self.serving()
        self.assertCountEqual(pd(node, 'schedulers'), BALANCERS)
        original = wait_until('the configuration', lambda: isinstance(got := pd(node, 'config/schedule'), dict) and got)
        # The first is BR's request, and the second TiKV-BR's. Both send back the original value at the end.
        for route, prefix, item in (('config', 'schedule.', 'merge-schedule-limit'),
                                    ('config/schedule', '', 'max-merge-region-size')):
            self.assertGreater(original[item], 0)
            self.change(node, route + '?ttlSecond=300', {prefix + item: 0})
            self.assertEqual(pd(node, 'config/schedule'), {**original, item: 0})
            self.assertEqual(pd(node, 'config')['schedule'][item], 0)
            self.change(node, route + '?ttlSecond=0', {prefix + item: original[item]})
            self.assertEqual(pd(node, 'config/schedule'), original)
        for name in BALANCERS:
            self.change(node, 'schedulers/' + name, {'delay': 300})
        self.assertEqual(pd(node, 'schedulers?status=paused'), BALANCERS)
        self.change(node, 'schedulers/' + BALANCERS[0], {'delay': 0})
        pause, = pd(node, 'schedulers?status=paused&timestamp=true')
        self.assertEqual(pause['name'], BALANCERS[1])
        self.assertGreater(pause['resume_at'], pause['paused_at'])

        self.change(node, 'schedulers/' + BALANCERS[1], {'delay': 1})
        self.change(node, 'config?ttlSecond=1', {'merge-schedule-limit': 4, 'region-schedule-limit': 0})
        wait_until('the pauses to expire',
                   lambda: pd(node, 'schedulers?status=paused') == [] and pd(node, 'config/schedule') == original)
        wait_until('the event', lambda: 'scheduling paused' in run('events', at=node.address).stdout)

    def test_what_would_be_ignored_is_rejected(self):
        node = self.serving()
        self.change(node, 'config?ttlSecond=0', {})
        self.rejected(node, 'schedulers/evict-leader-scheduler', {'delay': 5}, 'can be paused')
        for delay in (None, -1, 1.5, '5'):
            self.rejected(node, 'schedulers/all', {'delay': delay}, "'delay'")
        self.rejected(node, 'schedulers/all', {'delay': 2**63}, 'at most')
        self.rejected(node, 'config?ttlSecond=soon', {}, 'ttlSecond')
        for item, value in (('replica-schedule-limit', 0), ('leader-schedule-limit', ''), ('merge-schedule-limit', -1)):
            self.rejected(node, 'config?ttlSecond=300', {'max-merge-region-size': 0, item: value}, item)
        self.assertEqual(pd(node, 'schedulers?status=paused'), [])
        self.assertGreater(pd(node, 'config/schedule')['max-merge-region-size'], 0)

    def test_the_configuration_and_the_checks_that_importers_read(self):
        node = self.serving()
        self.assert_ok(run('put', 'k', 'v', '--timeout-ms', '100000', at=node.address))
        config = request(node, 'GET', '/config')[1]
        self.assertRegex(config['coprocessor']['region-split-size'], r'^\d+[KM]iB$')
        self.assertGreater(config['coprocessor']['region-split-keys'], 0)
        self.assertGreater(config['import']['num-threads'], 0)
        self.assertEqual(pd(node, 'config/replicate')['max-replicas'], 3)
        wait_until('the empty region', lambda: pd(node, 'regions/check/empty-region')['count'] == 1)

    @without('tls', 'access')
    def test_a_reset_and_a_pause_need_the_right_admin(self):
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        os.chmod(secret, 0o600)
        node = self.serving('data', '--access-control', 'on', '--secret-file', secret)
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=secret):
            token = self.assert_ok(run('access', 'add-user', 'ada', '--token', at=node.address)).stdout
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=self.file('ada', token)):
            wait_until('the user', lambda: request(node, 'GET', '/pd/api/v1/schedulers')[0] == 200)
            self.rejected(node, 'admin/reset-ts', {'tso': '1'}, "'admin'", status=403)
            self.rejected(node, 'schedulers/all', {'delay': 5}, "'admin'", status=403)
            self.rejected(node, 'config?ttlSecond=5', {}, "'write'", status=403)
