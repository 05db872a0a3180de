"""The pages of a cluster and of a node, in a real browser."""
import pathlib
import sys

from features import without
from harness import ClusterTest, free_port, run, wait_until

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'sim'))
import browser  # noqa: E402

MANY = 60
ROWS = "return [...document.querySelectorAll('#replicas tr')].slice(1).map((row) => row.cells[0].textContent)"


class Page(ClusterTest):
    @without('keyspaces')  # It compares region boundaries with plain keys.
    def test_a_region_is_found_by_its_key(self):
        if not browser.find():
            self.skipTest('no browser: scripts/install-deps --browser')
        at = f'127.0.0.1:{free_port()}'
        node = self.serving('data', '--status-listen', at)
        for i in range(MANY):
            self.assert_ok(run('region', 'split', '2', '--at', f'k{i:02}', at=node.address))
        wanted = next(str(replica['region']) for replica in node.status()['replicas'] if replica['start_key'] == 'k07')
        with browser.Browser() as window:
            window.visit(f'http://{at}/node')
            more = wait_until('the page to know the replicas',
                              lambda: window.run("return document.getElementById('more').textContent"))
            self.assertIn(f'of {MANY + 2} replicas', more)
            window.run("document.getElementById('find').focus()")
            window.press(*'k07x')
            self.assertEqual(window.run(ROWS), [wanted])
            window.run("document.getElementById('find').value = ''")
            window.press(*wanted)  # A key may look like this, too.
            self.assertIn(wanted, window.run(ROWS))
            self.assertEqual(window.console(), [])

    @without('tls', 'access', 'keyspaces')  # `rutile bench` supports none of these.
    def test_the_cluster_and_what_is_wrong_with_it(self):
        if not browser.find():
            self.skipTest('no browser: scripts/install-deps --browser')
        ports = [free_port() for _ in range(3)]
        nodes = self.cluster()
        for node, port in zip(nodes, ports):
            node.flags += ('--status-listen', f'127.0.0.1:{port}')
            node.start()
        for node in nodes:
            node.await_listening()
        with browser.Browser() as window:
            window.visit(f'http://127.0.0.1:{ports[0]}/')
            text = "return document.getElementById('%s').innerText"
            wait_until('three nodes that serve', lambda: window.run(text % 'nodes').count('serving') == 3)
            self.assertIn('3 of 3 nodes up', window.run(text % 'facts'))
            self.assertIn('no moves in progress', window.run(text % 'moves'))
            wait_until('all nodes to be ready', lambda: window.run(text % 'problems') == '')
            self.assert_ok(run('bench', '--workload', 'mixed', '--duration', '0.5', at=nodes[0].address))
            for curve in ('latency', 'reads'):
                wait_until(f'a time on the curve "{curve}"', lambda: window.run(text % curve).endswith(' ms'))
            nodes[2].kill()
            wait_until('the page to name the problem', lambda: 'node n3 is disconnected' in window.run(text % 'problems'))
            self.assertIn('start it', window.run(text % 'problems'))
            self.assertEqual(window.console(), [])
