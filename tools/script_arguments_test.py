#!/usr/bin/env python3
"""Tests that the scripts refuse mistyped arguments before they build anything."""
import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parent.parent
BUILDS = 42


class Arguments(unittest.TestCase):
    def exit_code(self, command):
        """Runs a script in a checkout whose installation does nothing, and whose build exits with BUILDS."""
        name, *arguments = command.split()
        with tempfile.TemporaryDirectory() as root:
            scripts = pathlib.Path(root) / 'scripts'
            scripts.mkdir()
            for fake, code in (('install-deps', 0), ('build', BUILDS)):
                (scripts / fake).write_text(f'#!/bin/sh\nexit {code}\n')
                (scripts / fake).chmod(0o755)
            shutil.copy(ROOT / 'scripts' / name, scripts)
            shutil.copy(ROOT / 'CMakePresets.json', root)
            return subprocess.run([scripts / name, *arguments], capture_output=True).returncode

    def test_mistakes_are_refused(self):
        for command in ('test extnded', 'test all codec', 'test all -R codec wal', 'test all -r codec', 'test all -R',
                        'test all --bogus', 'test all -V codec', 'demo --onec', 'demo /none', 'demo /bin/true',
                        'demo /bin/true /bin/true', 'build', 'build relase'):
            with self.subTest(command):
                self.assertEqual(self.exit_code(command), 2)

    def test_valid_arguments_reach_the_build(self):
        for command in ('test', 'test --asan', 'test -R codec', 'test all -N', 'test all -j4 -V --rerun-failed',
                        'test soak -LE a --exclude-regex b -j 2 --repeat until-fail:3', 'demo', 'demo --once'):
            with self.subTest(command):
                self.assertEqual(self.exit_code(command), BUILDS)


if __name__ == '__main__':
    unittest.main()
