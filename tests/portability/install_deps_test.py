"""Tests scripts/install-deps on other systems. Its PATH has a fake apt, so nothing is installed."""
import pathlib
import shutil
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / 'scripts/install-deps'
FAKES = {'dpkg-query': 'exit 1', 'apt-get': 'echo "apt-get $*" >&2', 'sudo': 'exec "$@"'}


def run_on(name, version):
    with tempfile.TemporaryDirectory() as scratch:
        root = pathlib.Path(scratch)
        for program in ('bash', 'env', 'grep', 'sed', 'git'):
            (root / program).symlink_to(shutil.which(program))
        for program, text in FAKES.items():
            (root / program).write_text(f'#!/bin/sh\n{text}\n')
            (root / program).chmod(0o755)
        (root / 'os-release').write_text(f'ID={name}\nVERSION_ID="{version}"\n')
        return subprocess.run([SCRIPT], capture_output=True, text=True,
                              env={'PATH': scratch, 'RUTILE_OS_RELEASE': str(root / 'os-release')})


class InstallDeps(unittest.TestCase):
    def test_each_supported_system_gets_its_own_packages(self):
        for name, version, boost in (('debian', '12', 'libboost1.81-dev'), ('debian', '13', 'libboost-dev'),
                                     ('ubuntu', '24.04', 'libboost-dev')):
            result = run_on(name, version)
            self.assertEqual(result.returncode, 0, result.stderr)
            self.assertRegex(result.stderr, f'apt-get install .* librocksdb-dev .* {boost} ')
            self.assertEqual('libcpp-httplib0.11' in result.stderr, version == '12')

    def test_another_system_is_told_only_what_it_lacks(self):
        result = run_on('fedora', '41')
        self.assertEqual(result.returncode, 1)
        self.assertIn('this is fedora 41', result.stderr)
        self.assertIn('ninja (ninja-build on Debian)', result.stderr)
        self.assertNotIn('(git on Debian)', result.stderr)
        self.assertNotIn('apt-get', result.stderr)


if __name__ == '__main__':
    unittest.main()
