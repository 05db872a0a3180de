"""The data routes of the web console, with real nodes. test_incidents.py stages the incidents."""
import json
import os
import pathlib
import ssl
import subprocess
import threading
import urllib.error
import urllib.parse
import urllib.request

import harness
from harness import ClusterTest, endpoints, run, wait_until

HOT_KEY = 'a-very-hot-key'
GATHERED = ('overview', 'nodes', 'history', 'heatmap', 'slow-requests', 'lock-waits', 'operations', 'feeds', 'settings',
            'tenants')


def get(node, route, /, **query):
    """Returns the JSON of a route, or the status code of its error."""
    context, headers = None, {}
    if certificate := os.environ.get('RUTILE_TLS_CA'):
        context = ssl.create_default_context(cafile=certificate)
        context.load_cert_chain(os.environ['RUTILE_TLS_CERT'], os.environ['RUTILE_TLS_KEY'])
    if token := os.environ.get('RUTILE_TOKEN_FILE'):
        headers['Authorization'] = 'Bearer ' + pathlib.Path(token).read_text().strip()
    url = f'{"https" if context else "http"}://{node.address}/console/api/{route}?{urllib.parse.urlencode(query)}'
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        with opener.open(urllib.request.Request(url, headers=headers), timeout=harness.PATIENCE_SECONDS) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        with error:
            return error.code


def complete(node, route, **query):
    """Returns the first answer to which all nodes have contributed."""
    def attempt():
        answer = get(node, route, **query)
        return None if answer['unreachable'] else answer
    return wait_until(f'all nodes to answer {route}', attempt)


def values(node, series):
    """Returns the values that `node` has recorded, by time."""
    history = get(node, 'history', series=series, range=600_000)
    return {history['from_ms'] + i * history['step_ms']: value
            for i, value in enumerate(history['series'][series]['nodes'].get(node.name, [])) if value is not None}


class ConsoleApi(ClusterTest):
    def start(self, *flags):
        nodes = self.serving_cluster(*flags)
        self.assert_ok(run('put', 'k', 'v', '--timeout-ms', '60000', at=endpoints(nodes)))
        return nodes

    def shell(self, at):
        process = self.enterContext(subprocess.Popen(
            harness.command('txn', '--endpoint', at, '--timeout-ms', '600000'), stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, bufsize=1))
        self.addCleanup(process.kill)
        return process

    def keep_writing(self, at, key):
        shell, stop = self.shell(at), threading.Event()

        def write():
            while not stop.wait(0.01):
                shell.stdin.write(f'put {key} v\n')
                shell.stdout.readline()
        writer = threading.Thread(target=write)
        writer.start()

        def end():
            stop.set()
            writer.join()
        self.addCleanup(end)
        return end

    def test_regions_are_searched_sorted_and_paged(self):
        nodes = self.start()
        for key in 'mt':
            self.assert_ok(run('region', 'split', '2', '--at', key, at=endpoints(nodes)))
        n1 = nodes[0]
        wait_until('three healthy regions', lambda: get(n1, 'regions')['states']['healthy'] == 3)
        regions = get(n1, 'regions')['regions']
        ids = [region['id'] for region in regions]

        def found(**query):
            return [region['id'] for region in get(n1, 'regions', **query)['regions']]
        self.assertEqual([region['start']['text'][-1:] for region in regions], ['', 'm', 't'])
        self.assertEqual(found(key=regions[1]['start']['text'] + r'\x00'), ids[1:2])
        self.assertEqual(found(hex=regions[2]['start']['hex']), ids[2:])
        self.assertEqual(found(id=ids[1], node='n2'), ids[1:2])
        self.assertEqual(found(sort='id', order='desc', offset=1, limit=1), sorted(ids)[1:2])
        self.assertEqual(found(offset=2**64 - 1) + found(state='unavailable'), [])
        wait_until('three replicas', lambda: len(complete(n1, 'region', id=ids[1])['replicas']) == 3)
        wait_until('two splits', lambda: get(n1, 'events', kind='split', limit=1)['more'])
        newest, older = get(n1, 'events', kind='split', limit=2)['events']
        self.assertEqual(get(n1, 'events', kind='split', before=newest['id'], limit=1)['events'], [older])

        for route, query, status in (
                ('regions', {'limit': 501}, 400), ('regions', {'state': 'x'}, 400), ('regions', {'key': '\\'}, 400),
                ('regions', {'hex': 'f'}, 400), ('regions', {'node': 'n9'}, 404), ('region', {}, 400),
                ('region', {'id': 999_999}, 404), ('node', {'name': 'n9'}, 404), ('history', {'series': 'x'}, 400),
                ('history', {'from': 9, 'to': 9}, 400), ('history', {'points': 0}, 400),
                ('history', {'to': 2**64 - 1}, 400), ('heatmap', {'kind': 'x'}, 400), ('events', {'kind': 'x'}, 400),
                ('events', {'before': 'x'}, 400)):
            self.assertEqual(get(n1, route, **query), status, (route, query))

    def test_any_node_describes_the_cluster_even_without_a_quorum(self):
        nodes = self.start('--cluster-token', 'secret-token')
        n1, at = nodes[0], endpoints(nodes)
        wait_until('health', lambda: get(n1, 'overview')['healthy'])
        self.assertEqual(complete(n1, 'overview')['nodes'], {'total': 3, 'up': 3})
        for node in complete(n1, 'nodes')['nodes']:
            self.assertGreater(node['process']['memory_limit_bytes'], 0)
        status = wait_until("n2's status", lambda: (answer := get(n1, 'node', name='n2')) != 503 and answer)
        self.assertEqual(status['name'], 'n2')
        settings = {row['name']: row['nodes'] for row in complete(n1, 'settings')['settings']}
        self.assertEqual(settings['name']['n3'], {'value': 'n3', 'origin': 'flag'})
        self.assertNotIn('secret-token', json.dumps(settings))

        self.assert_ok(run('backup', 'create', self.path('backups'), at=at))
        backup, = wait_until('the backup', lambda: get(n1, 'backups')['backups'])
        self.assertIn(self.path('backups'), backup['location'])

        holder = self.shell(at)
        holder.stdin.write('begin pessimistic\nlock locked-key\n')
        holder.stdout.readline()
        self.assertEqual(holder.stdout.readline(), 'locked\n')
        self.shell(at).stdin.write('begin pessimistic\nlock locked-key\n')
        wait = wait_until('a lock wait', lambda: get(n1, 'lock-waits')['waits'])[0]
        self.assertTrue(wait['key']['text'].endswith('locked-key'), wait)
        self.assertLess(int(wait['holder']), int(wait['waiter']))

        for node in nodes[1:]:
            node.kill()
        wait_until('the outage', lambda: get(n1, 'overview')['regions']['unavailable'] > 0)
        for route in GATHERED:
            wait_until(route, lambda: get(n1, route)['unreachable'] == ['n2', 'n3'])
        wait_until('an unavailable region', lambda: get(n1, 'regions', state='unavailable')['matched'] > 0)
        self.assertEqual(get(n1, 'node', name='n2'), 503)

    def test_a_decommission_is_listed_with_its_progress(self):
        nodes = self.start()
        joined = self.serving('n4', '--join', nodes[0].address, name='n4')
        wait_until('n4 to be up', lambda: get(nodes[0], 'overview')['nodes']['up'] == 4)
        joined.kill()
        self.assert_ok(run('node', 'remove', 'n3', '--wait-seconds', '0', at=endpoints(nodes)))
        operation, = wait_until('the decommission', lambda: [
            one for one in get(nodes[0], 'operations')['operations'] if one['kind'] == 'decommission'])
        self.assertEqual(operation['node'], 'n3')
        self.assertLess(operation['progress'], 1)

    def test_the_history_shows_the_load_and_survives_a_kill(self):
        node = self.serving('data', '--slow-request-ms', '1')
        self.assertEqual(get(node, 'overview')['findings'], [])
        end_load = self.keep_writing(node.address, HOT_KEY)
        hot = wait_until('a hot key', lambda: get(node, 'heatmap', range=600_000)['hot_keys'])[0]
        end_load()
        self.assertTrue(hot['key']['text'].endswith(HOT_KEY), hot)
        self.assertEqual((hot['node'], hot['share']), ('n1', 1))
        for series in ('writes', 'write_p99', 'log_sync_p50', 'commit_p99', 'apply_p99', 'log_bytes', 'cpu', 'memory',
                       'disk_free', 'leaders', 'replicas'):
            self.assertGreater(max(values(node, series).values()), 0, series)
        for request in get(node, 'slow-requests')['requests']:
            self.assertAlmostEqual(sum(stage['seconds'] for stage in request['stages']), request['seconds'], 3)

        recorded = values(node, 'memory')
        node.kill()
        for directory, plaintext in (('history', 'rutile history'), ('events', 'node started')):
            files = [path for path in pathlib.Path(self.path('data'), directory).rglob('*') if path.is_file()]
            stored = b''.join(path.read_bytes() for path in files)
            self.assertTrue(stored, directory)
            self.assertEqual(plaintext.encode() in stored, 'encryption' not in harness.enabled.names, directory)
        node.start().await_listening()
        wait_until('the history to be loaded', lambda: recorded.items() <= values(node, 'memory').items())
