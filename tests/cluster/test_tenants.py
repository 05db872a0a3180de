"""Limits for users and keyspaces, and the calls that manage resource groups."""
import json
import re
import time
from concurrent.futures import ThreadPoolExecutor

import protos
import wire
from features import without
from harness import ClusterTest, endpoints, free_port, page, run, wait_until

RATE = 10


@without('access', 'keyspaces')  # The tests turn on what they need.
class Limits(ClusterTest):
    root = ()

    def administer(self, *words):
        return self.assert_ok(run(*words, *self.root, at=self.at)).stdout

    def seconds_for(self, reads, *flags):
        begin = time.monotonic()
        self.assert_ok(run('txn', *flags, at=self.at, stdin='scan\n' * reads))
        return time.monotonic() - begin

    def assert_limited(self, *flags):
        """The limit takes a moment to reach the nodes, and the first second's worth is a burst."""
        wait_until('the rate', lambda: self.seconds_for(3 * RATE, *flags) > 1.5)

    def test_a_keyspace_is_held_to_its_rate(self):
        nodes = self.serving_cluster('--api-version', 'v2')
        self.at = endpoints(nodes)
        self.administer('keyspace', 'create', 'shop')
        self.administer('limit', 'set', '--keyspace', 'shop', '--rate', str(RATE))
        self.administer('limit', 'set', '--keyspace', 'shop', '--priority', 'low')
        self.assertEqual(json.loads(self.administer('limit', 'list', '--json')),
                         {'limits': [{'kind': 'keyspace', 'name': 'shop', 'rate': RATE, 'priority': 'low'}]})
        self.assert_limited('--keyspace', 'shop')
        self.administer('limit', 'remove', '--keyspace', 'shop')
        self.assertEqual(self.administer('limit', 'list'), '')
        for flags in ((), ('--dry-run',)):
            self.assert_error(run('limit', 'remove', '--keyspace', 'shop', *flags, at=self.at), 1, 'has no limit')
        self.seconds_for(50 * RATE, '--keyspace', 'shop')  # With the limit, the command would time out.

    def test_concurrent_changes_of_a_limit_are_both_kept(self):
        self.at = self.node('data', '--api-version', 'v2').start().await_serving().address
        self.administer('keyspace', 'create', 'shop')
        for rate, priority in enumerate(('low', 'high') * 4, start=1):
            with ThreadPoolExecutor() as pool:
                list(pool.map(lambda flags: self.administer('limit', 'set', '--keyspace', 'shop', *flags),
                              (('--rate', str(rate)), ('--priority', priority))))
            limit, = json.loads(self.administer('limit', 'list', '--json'))['limits']
            self.assertEqual((limit['rate'], limit['priority']), (rate, priority))

    def test_a_user_is_held_to_its_rate_and_the_metrics_say_so(self):
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        self.root = ('--token-file', secret)
        node = self.node('data', '--access-control', 'on', '--secret-file', secret)
        node.status_port = free_port()
        self.at = node.start().await_serving().address
        token = self.file('token', self.administer('access', 'add-user', 'batch', '--token'))
        self.administer('access', 'grant', 'reader', 'read')
        self.administer('access', 'assign', 'batch', 'reader')
        self.administer('limit', 'set', '--user', 'batch', '--rate', str(RATE))

        def is_delayed():  # A busy machine is slow even before the limit has arrived.
            self.assert_limited('--token-file', token)
            return re.search(rb'admission_delayed_total\{reason="rate"\} [1-9]', page(node.status_port, '/metrics'))

        wait_until('a delay for the rate', is_delayed)
        self.assert_error(run('limit', 'remove', '--user', 'batch', '--token-file', token, at=self.at), 1,
                          'access denied')

    def test_a_limit_that_would_have_no_effect_is_refused(self):
        self.at = self.serving().address
        for words, why in ((('--user', 'ada', '--rate', '5'), 'access control is off'),
                           (('--keyspace', 'shop', '--rate', '5'), 'has no keyspaces'),
                           (('--user', 'ada'), 'give --rate'),
                           (('--rate', '5'), 'either --user or --keyspace')):
            with self.subTest(words):
                result = run('limit', 'set', *words, at=self.at)
                self.assertNotEqual(result.returncode, 0)
                self.assertIn(why, result.stderr)


class ResourceGroups(ClusterTest):
    def ask(self, method, response, **request):
        path = f'/resource_manager.ResourceManager/{method}'
        answer = wire.call(self.at, path, protos.encode(protos.request_types()[path], request))
        return protos.decode(f'resource_manager.{response}Response', answer)

    def put(self, method, name, rate):
        return self.ask(method, 'PutResourceGroup', group={
            'name': name, 'mode': 1, 'priority': 8, 'r_u_settings': {'r_u': {'settings': {'fill_rate': rate}}}})

    def rates(self):
        return {group.name: group.r_u_settings.r_u.settings.fill_rate
                for group in self.ask('ListResourceGroups', 'ListResourceGroups').groups}

    def delete(self, name):
        return self.ask('DeleteResourceGroup', 'DeleteResourceGroup', resource_group_name=name)

    def test_groups_are_added_changed_kept_and_deleted(self):
        node = self.serving()
        self.at = node.address
        self.assert_ok(run('put', 'k', 'v', at=self.at))
        self.assertEqual(self.rates().keys(), {b'default'})
        self.assertIn(b'does not exist', self.put('ModifyResourceGroup', b'few', 10).error.message)
        self.assertIsNone(self.put('AddResourceGroup', b'few', 10).error)
        self.assertIsNone(self.put('ModifyResourceGroup', b'few', 20).error)
        self.assertIsNone(self.put('ModifyResourceGroup', b'default', 30).error)
        node.kill()
        node.start().await_serving()
        self.assert_ok(run('put', 'k', 'v', at=self.at))
        self.assertEqual(self.rates(), {b'default': 30, b'few': 20})
        self.assertIn(b'reserved', self.delete(b'default').error.message)
        self.assertIsNone(self.delete(b'few').error)
        self.assertIn(b'does not exist',
                      self.ask('GetResourceGroup', 'GetResourceGroup', resource_group_name=b'few').error.message)
