"""The data directories, backups and state files that earlier releases wrote can be read completely.

tests/cluster/earlier/make writes these fixtures and describes their files.
"""
import contextlib
import os
import pathlib
import subprocess
import tempfile

import features
import harness
import releases
from harness import ClusterTest, Node, run, wait_until

FIXTURES = pathlib.Path(__file__).resolve().parent / 'earlier'
FIRST_PORT = 24160


class FixtureNode(Node):
    """A node with only the fixture's flags, whose paths are relative to the unpacked fixture."""

    def command(self):
        return ['env', '-C', os.path.dirname(self.directory), harness.binary, 'serve', *self.flags]


@features.without(*features.NAMES)  # Each fixture has its own flags.
class Fixtures(ClusterTest):
    def check(self, archives):
        self.assertTrue(archives)
        for archive in sorted(archives):
            name = archive.name.removesuffix('.tar.xz')
            with self.subTest(f'{archive.parent.name}/{name}'):
                self.check_one(archive, *(archive.with_name(f'{name}.{suffix}').read_text()
                                          for suffix in ('serve', 'read', 'expect')))

    def check_one(self, archive, serve, read, expected):
        with tempfile.TemporaryDirectory(dir=self.scratch) as directory, contextlib.ExitStack() as cleanup:
            subprocess.run(['tar', '-xJf', archive], cwd=directory, check=True)
            nodes = [FixtureNode(f'{directory}/n{index + 1}', *flags.split(), name=f'n{index + 1}',
                                 port=FIRST_PORT + index) for index, flags in enumerate(serve.strip().splitlines())]
            for node in nodes:
                cleanup.callback(node.start().kill)
            for node in nodes:
                node.await_serving()
                wait_until(f'the status of {node.name}', lambda: run('status', at=node.address).returncode == 0)
            environment = dict(os.environ, RUTILE=harness.binary, RUTILE_ENDPOINTS=harness.endpoints(nodes),
                               RUTILE_TIMEOUT_MS=str(1000 * harness.PATIENCE_SECONDS))
            # At the limit, timeout also ends the commands that run in the background.
            result = subprocess.run(['timeout', '-s', 'KILL', str(4 * harness.PATIENCE_SECONDS),
                                     'bash', '-euo', 'pipefail', '-c', read], cwd=directory, env=environment, text=True,
                                    stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            reports = '\n'.join(line for node in nodes for line in node.report())
            self.assertEqual(result.stdout, expected, reports)
            self.assertEqual(result.returncode, 0, reports)

    def test_the_data_of_the_last_release_is_read(self):
        self.check(list(FIXTURES.glob(f'{releases.LAST}/*.tar.xz')))

    def test_the_data_of_older_releases_is_read(self):
        self.assertLessEqual(set(releases.ALL), {path.name for path in FIXTURES.iterdir()})
        self.check([archive for archive in FIXTURES.glob('*/*.tar.xz') if archive.parent.name != releases.LAST])

    def test_the_archived_data_is_read(self):
        """These fixtures have random values and whole encrypted segments, which are too large for the repository."""
        if not releases.ARCHIVE.exists():
            self.skipTest('../shared/compat is missing')
        self.check(list(releases.ARCHIVE.glob('*/*.tar.xz')))
