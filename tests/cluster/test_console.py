"""The views of the web console, in a real browser and with real nodes."""
import os
import pathlib
import subprocess
import threading

import harness
from console import Console
from features import without
from followers import Background
from harness import ClusterTest, endpoints, free_port, run, wait_until

MARKUP = '<img>'
# One more than a page of the list of regions.
REGIONS = 51


class Views(ClusterTest):
    def setUp(self):
        super().setUp()
        if len({'tls', 'access'} & harness.enabled.names) == 1:
            self.skipTest('a browser without a certificate can log in only with both TLS and access control')

    def shell(self, at, *flags):
        process = self.enterContext(subprocess.Popen(
            harness.command('txn', '--endpoint', at, *flags), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL, text=True, bufsize=1))
        self.addCleanup(process.kill)
        return process

    def keep_writing(self, at, key):
        shell, stop = self.shell(at), threading.Event()

        def write():
            while not stop.wait(0.02):
                shell.stdin.write(f'put {key} v\n')
                shell.stdout.readline()
        writer = threading.Thread(target=write)
        writer.start()
        self.addCleanup(writer.join)
        self.addCleanup(stop.set)

    def keep_a_lock_waiter(self, at, key):
        holder = self.shell(at)
        holder.stdin.write(f'begin pessimistic\nlock {key}\n')
        holder.stdout.readline()
        self.assertEqual(holder.stdout.readline(), 'locked\n')
        self.shell(at, '--timeout-ms', '600000').stdin.write(f'begin pessimistic\nlock {key}\n')

    def test_every_view_shows_real_data_and_keys_stay_text(self):
        window = self.enterContext(Console())
        status_address = f'127.0.0.1:{free_port()}'
        nodes = self.cluster('--slow-request-ms', '1')
        nodes[0].flags += ('--status-listen', status_address)
        for node in [node.start() for node in nodes]:
            node.await_listening()
        at = endpoints(nodes)
        self.assert_ok(run('put', 'k', 'v', '--timeout-ms', '60000', at=at))
        self.assert_ok(run('region', 'split', '2', '--at', MARKUP, at=at))
        self.assert_ok(run('backup', 'create', self.path('backups'), at=at))
        self.keep_writing(at, f'{MARKUP}hot')
        self.keep_a_lock_waiter(at, f'{MARKUP}locked')
        watcher = self.enterContext(subprocess.Popen(
            harness.command('watch', '--txn', f'{MARKUP}hot', '--endpoint', at), stdout=subprocess.DEVNULL))
        self.addCleanup(watcher.kill)
        window.connect(status_address)
        window.log_in()
        for view, selector, *words in (
                ('locks', 'tbody tr', f'{MARKUP}locked'),
                ('regions', 'tbody tr', MARKUP, 'healthy', 'n3'),
                ('region?id=2', '.view', MARKUP, 'leader', 'follower'),
                ('node?name=n2', '.view', 'placement', 'Storage engine', nodes[2].address),
                ('slow', 'tbody tr', 'Prewrite', 'replicate'),
                ('events', 'tbody tr', 'split'),
                ('feeds', 'tbody tr', '127.0.0.1:'),
                ('tenants', 'tbody tr', '' if harness.enabled.names else 'default'),
                ('backups', 'tbody tr', self.path('backups')),
                ('settings?show=changed', 'tbody tr', 'slow-request-ms', 'flag'),
                ('operations', '.view', '0 replica moves'),
                ('nodes', 'tbody tr', 'n3', 'MiB', 'free'),
                ('nodes', 'tbody tr', 'serving'),  # The leader of the hot key may show that warning instead.
                ('heatmap', 'heat-map', f'{MARKUP}hot'),
                ('charts', 'line-chart', 'Write latency, p99', 'ms', 'n3'),
                ('overview', '.notice', 'Survives the loss of any one node'),
                ('overview', '.tiles', '3 of 3')):
            with self.subTest(view=view):
                window.show(view)
                window.await_text(selector, *words)
                self.assertEqual(window.texts('.view img'), [])
                self.assertEqual(window.overflowing(), [])
                self.assertEqual(window.errors(), [])
                window.save_picture(view.partition('?')[0])

        # The keyboard moves through a chart, whose caption then shows the time of the values.
        window.run("document.querySelector('.plot').focus()")
        window.press('ArrowLeft')
        self.assertRegex(window.texts('line-chart header')[0], r'\d\d:\d\d:\d\d')

        nodes[2].kill()
        window.await_text('.notice', 'node n3 is disconnected', 'Start it')
        window.show('charts')
        window.await_text('.notice', 'No answer from n3', 'its own history')
        nodes[2].start().await_listening()
        window.show('events?kind=node')
        window.await_text('tr:has(.badge.bad)', 'n3', 'restart after a crash')
        nodes[0].kill()
        window.await_text('[role=alert]', 'is not responding', 'stale')
        self.assertEqual(window.errors(), [])

    @without('keyspaces', 'tiny-regions')  # It needs the regions to be split at keyspaces, and nowhere else.
    def test_keyspaces_are_named_and_rules_users_and_units_are_shown(self):
        window = self.enterContext(Console())
        status_address = f'127.0.0.1:{free_port()}'
        at = self.serving('data', '--status-listen', status_address, '--api-version', 'v2',
                          '--block-cache-bytes', '100000000', '--slow-request-ms', '1500').address
        window.connect(status_address)
        window.log_in()
        shop = ('--keyspace', 'shop')
        for command in (('keyspace', 'create', 'shop'), ('keyspace', 'create', 'spare'), ('put', MARKUP, 'v', *shop),
                        ('rule', 'set', MARKUP, '--prefix', MARKUP, '--replicas', '1', '--on', 'disk!=hdd', *shop),
                        ('access', 'grant', 'clerk', 'write', '--prefix', MARKUP, *shop),
                        ('access', 'add-user', 'ada', '--token'), ('access', 'assign', 'ada', 'clerk')):
            self.assert_ok(run(*command, at=at))
        credentials = {flag: os.environ.get('RUTILE_' + flag.upper().replace('-', '_'))
                       for flag in ('tls-ca', 'tls-cert', 'tls-key', 'token-file')}
        Background(  # It fences its destination.
            self, 'migrate', 'start', '--keys', 'raw', '--prefix', MARKUP, '--dir', self.path('migration'),
            '--from', at, '--from-keyspace', 'shop', '--to', at, '--to-keyspace', 'spare',
            *(f'--{side}-{flag}={value}' for side in ('from', 'to') for flag, value in credentials.items() if value))
        for view, selector, *words in (
                ('keyspaces', 'tbody tr', '1', 'shop', 'enabled'),
                ('regions?keyspace=shop', 'tbody tr', 'shop txn all keys'),
                (f'regions?keyspace=shop&q={MARKUP}1', 'tbody tr', f'shop raw {MARKUP}'),
                ('node', 'tbody tr', f'shop raw {MARKUP}'),
                ('rules', 'tbody tr', f'shop raw {MARKUP}', '1 voter', 'disk!=hdd', 'earlier groups'),
                ('backups', 'tbody tr', f'spare raw {MARKUP}'),
                ('users', 'tbody tr', 'ada', 'token', 'clerk'),
                ('users', 'tbody tr', f'write on the prefix {MARKUP} in shop'),
                ('settings', 'tbody tr', 'block-cache-bytes', '95.4 MiB'),
                ('settings', 'tbody tr', 'slow-request-ms', '1.5 s')):
            with self.subTest(view=view):
                window.show(view)
                window.await_text(selector, *words)
                self.assertNotIn(r'\x00', window.texts('.view')[0])
                self.assertEqual((window.texts('.view img'), window.overflowing(), window.errors()), ([], [], []))
                window.save_picture('keyspaces-' + view.partition('?')[0])

    def test_regions_are_paged_and_found_while_the_view_refreshes(self):
        window = self.enterContext(Console())
        status_address = f'127.0.0.1:{free_port()}'
        node = self.serving('data', '--status-listen', status_address)
        for i in range(REGIONS):
            self.assert_ok(run('region', 'split', '2', '--at', f'k{i:02}', at=node.address))
        window.connect(status_address, '/node')
        window.log_in()
        window.await_text('h1', 'Node n1')
        window.show('regions?offset=50')
        window.await_text('tbody tr', 'k50', '+∞')
        self.assertLess(len(window.texts('tbody tr')), REGIONS)

        window.type('input[type=search]', *'2')
        wait_until('region 2', lambda: '2' in window.texts('tbody td:first-child') and not window.texts('.pager'))
        updated = window.texts('.sidebar footer')
        wait_until('a refresh', lambda: window.texts('.sidebar footer') != updated)
        window.press(*'x')
        window.await_text('.view[aria-busy=false]', '1 of')
        self.assertEqual(window.run('return [location.hash, document.activeElement.value]'), ['#/regions?q=2x', '2x'])
        self.assertEqual(window.errors(), [])


@without('tls', 'access')  # It turns both on, whatever the features.
class Login(ClusterTest):
    def test_data_is_shown_only_between_login_and_logout(self):
        window = self.enterContext(Console())
        secured = harness.features.Features({'tls', 'access'}, self.scratch)
        # The client port would require a certificate from the browser.
        status_address = f'127.0.0.1:{free_port()}'
        node = self.serving('data', '--status-listen', status_address, *secured.node_flags)
        secret = pathlib.Path(secured.environment['RUTILE_TOKEN_FILE']).read_text().strip()
        window.visit(f'https://{status_address}/console/#/nodes')
        window.type('.login input', *'wrong', 'Enter')
        window.await_text('.login .notice')
        window.save_picture('login')
        window.type('.login input', *secret, 'Enter')
        window.await_text('tbody tr', node.address)
        window.call('POST', f'{window.session}/refresh')
        window.await_text('tbody tr', node.address)
        window.run("[...document.querySelectorAll('button')].find((e) => e.innerText === 'Log out').click()")
        window.await_text('.login')
        window.call('POST', f'{window.session}/refresh')
        window.await_text('.login')
        self.assertNotIn(node.address, window.texts('body')[0])
        self.assertEqual(window.errors(), [])
