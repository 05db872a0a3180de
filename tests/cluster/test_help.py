"""The command line explains itself: help, examples, suggestions, completion and man pages.

No test here contacts a server. `rutile __parse` checks a command line without running it.
"""
import functools
import json
import os
import pathlib
import pty
import re
import shlex
import shutil
import subprocess

import harness
from harness import PATIENCE_SECONDS, ClusterTest


def plain(*arguments):
    """Runs the binary with exactly these arguments."""
    return subprocess.run([harness.binary, *arguments], capture_output=True, text=True, timeout=PATIENCE_SECONDS)


@functools.cache
def all_help(*path):
    """Returns {path: help text} for the command `path` and all below it."""
    text = plain(*path, '--help').stdout
    pages = {path: text}
    for section in re.findall(r'^.*[cC]ommands:\n((?:  .*\n)+)', text, re.M):
        for name in re.findall(r'^  (\S+)', section, re.M):
            pages.update(all_help(*path, name))
    return pages


def examples(text):
    return re.search(r'^Examples:\n((?:  .*\n)+)|\Z', text, re.M).group(1) or ''


class Help(ClusterTest):
    def test_every_command_has_an_example_of_itself(self):
        self.assertGreater(len(all_help()), 60)
        for path, text in all_help().items():
            self.assertIn(' '.join(('rutile', *path)), examples(text), 'add one to src/cmd/help/catalog.cc')

    def test_every_example_parses(self):
        self.assert_error(plain('__parse', 'put', 'k'), 2, 'value is required')
        for line in {line for text in all_help().values() for line in examples(text).splitlines()}:
            with self.subTest(line):
                self.assert_ok(plain('__parse', *shlex.split(re.split(' [<>|] ', line)[0])[1:]), '')

    def test_every_size_and_duration_flag_takes_units(self):
        flag = r'^  (--[\w-]+)(?:, --\S+)* (\S+).*\n((?: {6}.*\n)+)'
        unit = r'(?i)\b(ms|(milli)?seconds?|minutes|hours|days|bytes|[kmg]ib|size(?! the)|time(out)?)\b'
        checked = set()
        for path, text in all_help().items():
            for name, value, description in re.findall(flag, text, re.M):
                if value == 'NUMBER':
                    self.assertNotRegex(name + ' ' + description.replace('per second', ''), unit,
                                        f'{path}: end the name with its unit, as src/cmd/flag_units.h explains')
                elif value in ('SIZE', 'SIZE/s') and name not in checked:
                    self.assert_error(plain('__parse', *path, name, '1h'), 2, name, 'unit of duration')
                    checked.add(name)
                elif value == 'DURATION' and name not in checked and name not in ('--since', '--until'):
                    self.assert_error(plain('__parse', *path, name, '1MiB'), 2, name, 'unit of size')
                    checked.add(name)
        self.assertLessEqual({'--ttl', '--timeout-ms', '--rate-mib', '--region-bytes', '--html-for'}, checked)

    def test_help_has_sections_readable_types_and_defaults_with_units(self):
        for text in all_help().values():
            self.assertNotRegex(text, r'UINT|INT:|FLOAT|BOOLEAN|POSITIVE')
        self.assertIn('\nData commands:\n  put ', all_help()[()])
        self.assertIn('\nConnection flags:\n  --endpoint', all_help()['get', ])
        serve = all_help()['serve', ]
        self.assertIn('  --gc-life-ms, --gc-life DURATION  (default: 3h)\n', serve)
        self.assertIn('  --region-bytes, --region-size SIZE  (default: 256MiB)\n', serve)
        ungrouped = re.search(r'^Flags:\n((?:  .*\n)+)', serve, re.M)[1]
        self.assertNotIn('default', ungrouped, 'give the setting a section in src/cmd/help/catalog.cc')

    def test_there_are_several_ways_to_ask_for_help(self):
        self.assert_ok(plain('help'), all_help()[()])
        for arguments in (('help', 'node', 'drain'), ('node', 'help', 'drain'), ('node', 'drain', '-h')):
            self.assert_ok(plain(*arguments), all_help()['node', 'drain'])
        for path in ((), ('node',)):
            self.assert_error(plain(*path), 2, all_help()[path])

    def test_a_mistyped_name_gets_a_suggestion(self):
        for line, words in {'stauts': "did you mean 'status'?", 'node lst': "did you mean 'list'?",
                            'set k v': "did you mean 'put'?", 'config put a b': "did you mean 'set'?",
                            'help bakcup': "did you mean 'backup'?", 'scan --limt=3': "did you mean '--limit'?",
                            '--endpont h:1 get k': "'--endpoint'", 'get --rev k': "unknown flag '--rev'"}.items():
            self.assert_error(plain('__parse', *line.split()), 2, words, '--help')
        self.assertNotIn('did you mean', plain('frobnicate').stderr)
        self.assert_ok(plain('region', '--help', '--endpoint', '127.0.0.1:1'), plain('region', '--help').stdout)

    def test_a_wrong_value_gets_a_hint(self):
        for line, words in {'events --kind ,': 'names none of election, ',
                            'region transfer-leader 2 n1': "'n1' is not a peer id; `rutile region show",
                            'region add-peer 2 n1': "'n1' is not a store id; `rutile node list`"}.items():
            self.assert_error(plain('__parse', *line.split()), 2, words)

    def test_a_value_may_look_like_a_flag_or_a_command(self):
        for line in ('put -- --key --value', 'cas k v --expect --old', 'get help', 'scan del help',
                     '--keyspace get get k'):
            self.assert_ok(plain('__parse', *line.split()), '')

    def test_version(self):
        version = json.loads(self.assert_ok(plain('version', '--json')).stdout)
        self.assert_ok(plain('--version'), f'rutile {version["version"]}\n')
        self.assertRegex(version['commit'], '^([0-9a-f]{40})?$')
        text = self.assert_ok(plain('version')).stdout
        for fact in (version['commit'], version['build_type'], f'1 to {version["max_cluster_version"]}'):
            self.assertIn(fact, text)

    def test_every_command_has_a_man_page_that_renders_without_warnings(self):
        self.assert_ok(plain('man', self.path('man/man1')), '')
        pages = sorted(pathlib.Path(self.path('man/man1')).iterdir())
        self.assertEqual({page.stem for page in pages}, {'-'.join(('rutile', *path)) for path in all_help()})
        self.assert_error(plain('man', str(pages[0])), 1, 'cannot write')
        if not shutil.which('groff'):
            self.skipTest('no groff: scripts/install-deps --shells')
        shown = subprocess.run(['groff', '-man', '-ww', '-Tascii', '-P-cbou', *pages], capture_output=True, text=True)
        self.assertEqual(shown.stderr, '')
        self.assertIn('rutile node drain n2 --wait 5m', shown.stdout)


class Completion(ClusterTest):
    # What is typed before the tab key, and the word that it becomes.
    CASES = {'rutile play': 'playground', 'rutile node dra': 'drain', 'rutile scan --rev': '--reverse',
             'rutile get --format h': 'hex', 'rutile get --format=h': '--format=hex',
             'rutile --endpoint h:1 keyspace cr': 'create', 'rutile access grant r wr': 'write',
             'rutile serve --config some': 'some.toml', 'rutile batch-put some': 'some.toml'}

    def prepare(self, shell):
        """Returns the arguments for running `shell` in a directory with the completion script."""
        if not shutil.which(shell):
            self.skipTest(f'no {shell}: scripts/install-deps --shells')
        os.mkdir(self.path('bin'))
        os.symlink(harness.binary, self.path('bin/rutile'))
        self.file('some.toml', '')
        self.file('_rutile', self.assert_ok(plain('completion', shell)).stdout)
        return {'cwd': self.scratch, 'text': True, 'timeout': PATIENCE_SECONDS, 'stdout': subprocess.PIPE,
                'env': {'PATH': f'{self.path("bin")}:{os.environ["PATH"]}', 'HOME': self.scratch, 'TERM': 'vt100'}}

    def check_on_terminal(self, command, setup):
        """Types each case and a tab, then goes to the start of the line and makes it print itself."""
        arguments = self.prepare(command[0])
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        lines = [setup, *(f'{typed}\t\x01echo >>lines ' for typed in self.CASES), 'exit', '']
        os.write(keyboard, '\n'.join(lines).encode())
        subprocess.run(['setsid', '--ctty', '--wait', *command], stdin=terminal, stderr=subprocess.DEVNULL, **arguments)
        completed = pathlib.Path(self.path('lines')).read_text().splitlines()
        self.assertEqual([line.split()[-1] for line in completed], list(self.CASES.values()))

    def test_bash(self):
        self.check_on_terminal(['bash', '--norc', '-i'], 'source ./_rutile')

    def test_zsh(self):
        self.check_on_terminal(['zsh', '-f', '-i'],
                               'bindkey -e; fpath=($PWD $fpath); autoload compinit; compinit -u -D')

    def test_fish(self):
        script = 'source ./_rutile' + ''.join(f'; complete -C "{typed}"' for typed in self.CASES)
        output = subprocess.run(['fish', '--no-config', '-c', script], **self.prepare('fish')).stdout
        self.assertEqual([line.split('\t')[0] for line in output.splitlines()], list(self.CASES.values()))
