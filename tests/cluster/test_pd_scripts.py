"""Health checks and wait loops of the kinds that deployments of TiKV use. They read the responses as text."""
import json
import os
import shutil
import subprocess
import unittest

from features import without
from harness import PATIENCE_SECONDS, ClusterTest, free_port, wait_until


def shell(script, node):
    """Runs a script in which $PD and $TIKV are the URLs of the client port and the status port."""
    pd = f'http://{node.address}'
    environment = dict(os.environ, PD=pd, API=pd + '/pd/api/v1', TIKV=f'http://127.0.0.1:{node.status_port}',
                       no_proxy='127.0.0.1')
    return subprocess.run(['sh', '-c', script], env=environment, capture_output=True, text=True,
                          timeout=PATIENCE_SECONDS)


@unittest.skipUnless(shutil.which('curl'), 'there is no curl')
@without('tls', 'access')  # The scripts have no credentials.
class Scripts(ClusterTest):
    def monitored(self, *flags):
        node = self.node('data', *flags)
        node.status_port = free_port()
        node.start().await_serving()
        wait_until('readiness', lambda: shell('curl -sf $TIKV/readyz && curl -sf $PD/health', node).returncode == 0)
        return node

    def assert_prints(self, node, cases):
        for script, expected in cases.items():
            with self.subTest(script):
                self.assert_ok(shell(script, node), expected)

    def test_wait_loops_find_and_count_stores_and_members(self):
        nodes, _ = self.monitored_cluster()
        node = nodes[0]
        wait_until('three stores', lambda: shell('''curl -sf $API/stores | grep -c '"state_name": "Up"' ''',
                                                 node).stdout == '3\n')
        wait_until('a leader', lambda: shell('curl -sf $API/leader', node).returncode == 0)
        self.assert_prints(node, {
            '''curl -s $API/stores | grep -o '"count": [0-9]*' ''': '"count": 3\n',
            # The state is the last member, so no comma follows it.
            '''curl -s $API/stores | awk '/state_name/ {print $2}' ''': '"Up"\n' * 3,
            '''curl -s $API/stores | grep '"address"' | cut -d '"' -f 4 | sort''':
                ''.join(sorted(one.address + '\n' for one in nodes)),
            f'''curl -s $API/stores | grep -B 1 '"address": "{node.address}"' | grep -c '"id": ' ''': '1\n',
            '''curl -s $API/stores | grep -c leader_count''': '3\n',
            '''curl -s $API/health | grep -c '"health": true$' ''': '3\n',
            '''curl -s $PD/pd/health | grep -c 'health.*true' ''': '3\n',
            '''curl -s $API/members | grep -c '^      "name": ' ''': '3\n',
            '''curl -s $API/members | grep -A 1 '"leader": {' | grep -c '"name": "n[123]"' ''': '1\n',
            '''curl -s $API/leader | grep -cE 'name|member_id|http' ''': '4\n',
            '''curl -s $API/cluster/status | grep -c '"is_initialized": true' ''': '1\n',
            '''curl -s $API/config/replicate | sed -n 's/.*"max-replicas": \\([0-9]*\\).*/\\1/p' ''': '3\n',
            '''curl -s $API/version | grep -c '^  "version": "v[0-9]' ''': '1\n',
            # The shell's `read` fails on a line without a newline.
            '''curl -s $API/config/cluster-version | { read -r version; }''': '',
            '''curl -s $PD/health''': '{"health":"true","reason":""}',
        })

    def probes(self, command):
        """Requests each route that health checks use. The command must fail unless the status is 2xx."""
        node = self.monitored()
        routes = ('ping', 'health', 'stores', 'members', 'leader', 'cluster', 'cluster/status', 'version', 'status')
        for url in ('$PD/health', '$PD/pd/health', '$PD/pd/ping', '$PD/pd/api/v2/ready', '$TIKV/status', '$TIKV/ready',
                    '$TIKV/metrics', '$TIKV/config', *('$API/' + route for route in routes)):
            with self.subTest(url):
                self.assert_ok(shell(command.format(url=url), node))
        self.assertNotEqual(shell(command.format(url='$API/absent'), node).returncode, 0)

    def test_probes_with_get_and_head(self):
        self.probes('curl -sf {url} && curl -sfI {url} && curl -sf --http1.0 {url}')

    @unittest.skipUnless(shutil.which('wget'), 'there is no wget')
    def test_probes_with_wget(self):
        self.probes('wget -q --tries 1 --spider {url} && wget -q --tries 1 -O - {url}')

    def test_each_route_has_the_layout_of_pd(self):
        node = self.monitored()
        indented = ('stores', 'store/1', 'config', 'config/rules', 'schedulers', 'operators', 'regions/count',
                    'regions/check/hist-size', 'regions/range-holes', 'stats/region', 'hotspot/stores',
                    'min-resolved-ts', 'gc/safepoint', 'regions/replicated?startKey=&endKey=',
                    'store/99', 'region/id/99999', 'absent')
        compact = ('regions', 'regions/key', 'region/key/a', 'regions/store/1', 'regions/size',
                   'regions/check/miss-peer')
        layouts = {'$API/' + route: ({'indent': 2}, '\n') for route in indented}
        layouts |= {'$API/' + route: ({'separators': (',', ':')}, '') for route in compact}
        layouts |= {'$PD/pd/api/v2/' + route: ({'indent': 4}, '') for route in ('keyspaces', 'ready?verbose')}
        for url, (options, end) in layouts.items():
            with self.subTest(url):
                body = shell(f'curl -s "{url}"', node).stdout
                self.assertEqual(body, json.dumps(json.loads(body), **options) + end)

    def test_a_scrape_of_the_client_port_names_the_status_port(self):
        node = self.monitored()
        url = f'http://127.0.0.1:{node.status_port}/metrics'
        for _ in range(2):
            self.assertRegex(shell('curl -si $PD/metrics', node).stdout, f'(?s)^HTTP/1.1 404.*scrape {url}')
        self.assertEqual(node.await_log(url).output().count('the client port was scraped'), 1)

    def test_a_scrape_says_how_to_open_the_status_port(self):
        self.assertIn('start it with --status-listen', shell('curl -s $PD/metrics', self.serving()).stdout)

    def test_a_denied_scrape_gets_advice_but_no_address(self):
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        node = self.node('data', '--access-control', 'on', '--secret-file', secret)
        node.status_port = free_port()
        response = shell('curl -si $PD/metrics', node.start().await_serving()).stdout
        self.assertRegex(response, '(?s)^HTTP/1.1 401.*--status-listen')
        self.assertNotIn(str(node.status_port), response)
