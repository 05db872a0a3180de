#!/usr/bin/env python3
"""Runs the commands of a page's `console` blocks in one shell, and compares their output with the page.

    tests/docs/transcript.py [--setup SCRIPT] PAGE [-- SHELL COMMAND...]

The shell, `sh` by default, starts in a temporary directory. It needs /dev/null and must share this process's network.
Pages use fixed ports, so tests/docs/run gives each a network namespace.

* A command starts with `$ `. It continues after a backslash, and through a here-document. It must exit with 0.
* The lines up to the next command are its standard output and error. Blank lines and the width of spaces are ignored.
* `...` matches any text within a line. On a line of its own, it matches any number of lines.
* A link to http://127.0.0.1 must return an HTML page when the reader reaches it.

Nothing is retried, so a page must wait for whatever its reader would have to wait for.
"""
from __future__ import annotations

import argparse
import contextlib
import dataclasses
import http.client
import os
import pathlib
import re
import select
import shlex
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
import uuid

LOCAL_LINK = re.compile(r'\]\((http://127\.0\.0\.1:\d+/[^)]*)\)')
HERE_DOCUMENT = re.compile(r'''<< *['"]?(\w+)''')


class Failure(Exception):
    """The page is malformed, or what it says did not happen."""


@dataclasses.dataclass
class Command:
    line: int
    text: str
    expected: str = ''

    def is_complete(self) -> bool:
        here = HERE_DOCUMENT.search(self.text)
        return self.text.endswith('\n' + here[1]) if here else not self.text.endswith('\\')


@dataclasses.dataclass
class Link:
    line: int
    url: str


def parse(page: str) -> list[Command | Link]:
    steps: list[Command | Link] = []
    indent: int | None = None  # The indentation of the open console block, if there is one.
    command: Command | None = None
    for number, line in enumerate(page.splitlines(), 1):
        line = line[indent:]
        if indent is None:
            if line.strip() == '```console':
                indent, command = line.index('`'), None
            steps += [Link(number, url) for url in LOCAL_LINK.findall(line)]
        elif line.strip() == '```':
            if command and not command.is_complete():
                raise Failure(f'line {command.line}: the command is incomplete')
            indent = None
        elif command and not command.is_complete():
            command.text += '\n' + line
        elif line.startswith('$ '):
            command = Command(number, line[2:])
            steps.append(command)
        elif command:
            command.expected += line + '\n'
        else:
            raise Failure(f'line {number}: a console block must start with "$ "')
    if not any(isinstance(step, Command) for step in steps):
        raise Failure('the page has no commands')
    return steps


def matches(expected: str, actual: str) -> bool:
    def lines(text: str) -> list[str]:
        return [' '.join(line.split()) + '\n' for line in text.splitlines() if line.strip()]

    pattern = ''.join(r'(?:.*\n)*' if line == '...\n' else '.*'.join(map(re.escape, line.split('...')))
                      for line in lines(expected))
    return re.fullmatch(pattern, ''.join(lines(actual))) is not None


class Shell:
    """A shell that runs one command at a time. Closing it kills its process group, including background commands."""

    def __init__(self, program: list[str], directory: str) -> None:
        # A variable such as RUTILE_ENDPOINTS would point the page's commands at the developer's own cluster.
        environment = {name: value for name, value in os.environ.items() if not name.startswith('RUTILE_')}
        self._process = subprocess.Popen(program, cwd=directory, env=environment, bufsize=0, start_new_session=True,
                                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self._unread = b''

    def run(self, command: str, timeout_seconds: float) -> tuple[int, str]:
        """Returns the command's exit code and output."""
        assert self._process.stdin and self._process.stdout
        marker = uuid.uuid4().hex
        with contextlib.suppress(BrokenPipeError):  # The loop below reports the shell's last words.
            self._process.stdin.write(f'{{ {command}\n}} </dev/null; echo "{marker} $?"\n'.encode())
        deadline = time.monotonic() + timeout_seconds
        while not (end := re.search(marker.encode() + rb' (\d+)\n', self._unread)):
            left = deadline - time.monotonic()
            in_time = left > 0 and select.select([self._process.stdout], [], [], left)[0]
            data = self._process.stdout.read(65536) if in_time else b''
            if not data:
                cause = 'the shell has exited' if in_time else f'the command still runs after {timeout_seconds:g} s'
                raise Failure(f'{cause}\n{self._unread.decode(errors="replace")}')
            self._unread += data
        output, self._unread = self._unread[:end.start()], self._unread[end.end():]
        return int(end[1]), output.decode(errors='replace')

    def close(self) -> None:
        os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()


def check_command(command: Command, shell: Shell, timeout_seconds: float) -> None:
    print('$', command.text, flush=True)
    code, output = shell.run(command.text, timeout_seconds)
    print(output, end='', flush=True)
    if code != 0:
        raise Failure(f'the command exited with {code}')
    if not matches(command.expected, output):
        raise Failure(f'the output above differs from the page, which has:\n{command.expected or "(no output)"}')


def check_link(link: Link, timeout_seconds: float) -> None:
    print('GET', link.url, flush=True)
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with direct.open(link.url, timeout=timeout_seconds) as response:
            if response.headers.get_content_type() != 'text/html' or not response.read():
                raise Failure(f'{link.url} is not an HTML page')
    except (OSError, http.client.HTTPException) as error:
        raise Failure(f'{link.url} does not answer: {error}') from error


def check(steps: list[Command | Link], program: list[str], timeout_seconds: float) -> None:
    with (tempfile.TemporaryDirectory(prefix='rutile-transcript-', ignore_cleanup_errors=True) as directory,
          contextlib.closing(Shell(program, directory)) as shell):
        for step in steps:
            try:
                if isinstance(step, Link):
                    check_link(step, timeout_seconds)
                else:
                    check_command(step, shell, timeout_seconds)
            except Failure as failure:
                for log in sorted(pathlib.Path(directory).glob('**/[a-z]*.log')):  # RocksDB's have numbers.
                    print(f'--- {log.name}', *log.read_text(errors='replace').splitlines()[-10:], sep='\n', flush=True)
                raise Failure(f'line {step.line}: {failure}') from failure


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--timeout', type=float, default=300, help='seconds for each command (default: 300)')
    parser.add_argument('--setup', type=pathlib.Path, help='a script that the shell runs before the page')
    parser.add_argument('page', type=pathlib.Path)
    parser.add_argument('shell', nargs=argparse.REMAINDER)
    arguments = parser.parse_args()
    for ending in signal.SIGTERM, signal.SIGHUP:
        signal.signal(ending, lambda number, _: sys.exit(128 + number))  # Unwinding closes the shell.
    try:
        steps = parse(arguments.page.read_text(encoding='utf-8'))
        if arguments.setup:
            steps.insert(0, Command(0, f'set -e; . {shlex.quote(str(arguments.setup.resolve()))}; set +e', '...\n'))
        check(steps, arguments.shell or ['sh'], arguments.timeout)
    except (Failure, OSError) as error:
        sys.exit(f'error: {arguments.page}: {error}')
    print(f'ok: {arguments.page}: {len(steps)} steps')


if __name__ == '__main__':
    main()
