#!/usr/bin/env python3
"""Checks that transcript.py accepts true pages and rejects untrue ones."""
import http.server
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import unittest


def block(*lines):
    return '\n'.join(['```console', *lines, '```', ''])


class Site(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(404 if self.path == '/missing' else 200)
        self.send_header('Content-Type', 'text/plain' if self.path == '/plain' else 'text/html')
        self.end_headers()
        self.wfile.write(b'<html>')


class Transcript(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def check(self, text, error='', flags=(), shell=()):
        page = self.directory / 'page.md'
        page.write_text(text)
        result = subprocess.run(
            [sys.executable, pathlib.Path(__file__).with_name('transcript.py'), *flags, page, *shell],
            env={**os.environ, 'RUTILE_ENDPOINTS': 'unused'}, capture_output=True, text=True)
        self.assertEqual(result.returncode, 1 if error else 0, result.stdout + result.stderr)
        self.assertIn(error, result.stderr)

    def test_console_blocks_share_a_shell_and_other_blocks_do_not_run(self):
        self.check(block('$ a=1') + '```sh\n$ a=2\n```\n' + block('$ printf $a', '1'))

    def test_commands_span_lines(self):
        self.check(block('$ echo a \\', '  b', 'a b', "$ cat <<'EOF'", 'c', 'EOF', 'c', '$ cat'))

    def test_wrong_missing_and_extra_output_fails(self):
        for expected in ['abd'], ['ab'], ['a.c'], ['...b'], [], ['abc', 'abc'], ['...', 'd']:
            with self.subTest(expected):
                self.check(block('$ echo abc', *expected), 'line 2: the output above differs')

    def test_standard_error_and_indented_blocks_are_checked(self):
        self.check('    ```console\n    $ echo warning >&2\n    ```\n', 'differs')

    def test_only_a_wildcard_on_its_own_line_spans_lines(self):
        self.check(block('$ seq 101 104', '...', '1...1', '...', '104'))
        self.check(block('$ seq 101 104', '101...', '104'), 'differs')

    def test_a_command_must_finish_and_succeed(self):
        self.check(block('$ false'), 'exited with 1')
        self.check(block('$ exit'), 'the shell has exited')
        self.check(block('$ sleep 600'), 'still runs', flags=['--timeout', '0.1'])

    def test_malformed_pages_fail(self):
        self.check('Only prose.', 'no commands')
        self.check(block('echo a'), 'must start with')
        self.check(block('$ cat <<EOF', 'a'), 'incomplete')

    def test_the_given_shell_runs_without_the_developers_cluster(self):
        self.check(block('$ echo $a $RUTILE_ENDPOINTS', '1'), shell=['--', 'env', '--', 'a=1', 'sh', '-c', 'exec sh'])

    def test_background_commands_end_after_a_failure(self):
        lock = self.directory / 'lock'
        self.check(block(f'$ exec 9>{lock}; flock 9', '$ sleep 600 &', '$ false'), 'line 4')
        subprocess.run(['flock', '--timeout', '300', lock, 'true'], check=True)

    def test_a_local_link_must_return_html(self):
        server = self.enterContext(http.server.HTTPServer(('127.0.0.1', 0), Site))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        for path, error in ('', ''), ('missing', 'does not answer'), ('plain', 'not an HTML page'):
            self.check(block('$ true') + f'[console](http://127.0.0.1:{server.server_port}/{path})', error)


if __name__ == '__main__':
    unittest.main()
