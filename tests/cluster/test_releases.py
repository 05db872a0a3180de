"""Tests releases.py on a small repository, whose build script takes no time."""
import lzma
import os
import pathlib
import subprocess
import tempfile
import unittest
from unittest import mock

import releases

BUILD = '''#!/bin/sh -e
[ "$*" = "release rutile" ]
mkdir -p build/release/src/cmd
cp source build/release/src/cmd/rutile
'''


def printing(text):
    return f'#!/bin/sh\necho {text}\n'


class Releases(unittest.TestCase):
    def setUp(self):
        scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.multiple(releases, ROOT=scratch / 'repository', CACHE=scratch / 'cache',
                                              ARCHIVE=scratch / 'archive'))
        # A hook's variables would direct Git to the real repository.
        environment = {name: value for name, value in os.environ.items() if not name.startswith('GIT_')}
        self.enterContext(mock.patch.dict(os.environ, environment, clear=True, GIT_CONFIG_GLOBAL=os.devnull))
        self.addCleanup(releases.binary.cache_clear)
        (releases.ROOT / 'scripts').mkdir(parents=True)
        self.git('init')

    def git(self, *arguments):
        return subprocess.run(['git', '-c', 'user.name=Test', '-c', 'user.email=test@example.com', *arguments],
                              cwd=releases.ROOT, check=True, capture_output=True, text=True).stdout.strip()

    def commit(self, output, build=BUILD):
        for name, text in {'source': printing(output), 'scripts/install-deps': '#!/bin/sh\n',
                           'scripts/build': build}.items():
            (releases.ROOT / name).write_text(text)
            (releases.ROOT / name).chmod(0o755)
        self.git('add', '.')
        self.git('commit', '--message', output)
        return self.git('rev-parse', '--short', 'HEAD')

    def output_of(self, commit):
        return subprocess.check_output([releases.binary(commit)], text=True).strip()

    def test_a_release_is_skipped_until_it_is_built_from_its_own_commit(self):
        old, _ = self.commit('old'), self.commit('new')
        with self.assertRaisesRegex(unittest.SkipTest, f'release {old} is not built'):
            releases.binary(old)
        releases.build(old)
        self.assertEqual(self.output_of(old), 'old')
        self.assertEqual((releases.ROOT / 'source').read_text(), printing('new'))

    def test_an_archived_release_is_cached_and_never_built(self):
        commit = self.commit('built')
        archived = releases.ARCHIVE / commit / 'rutile.xz'
        archived.parent.mkdir(parents=True)
        archived.write_bytes(lzma.compress(printing('archived').encode()))
        releases.build(commit)
        archived.unlink()
        releases.build(commit)
        self.assertEqual(self.output_of(commit), 'archived')

    def test_a_failed_build_is_reported_and_not_cached(self):
        commit = self.commit('broken', build=BUILD + 'exit 1\n')
        with self.assertRaisesRegex(SystemExit, 'scripts/build release rutile` failed'):
            releases.build(commit)
        self.assertRaises(unittest.SkipTest, releases.binary, commit)

    def test_a_missing_commit_is_explained(self):
        self.commit('only')
        with self.assertRaisesRegex(SystemExit, 'git fetch --unshallow'):
            releases.build(releases.LAST)
