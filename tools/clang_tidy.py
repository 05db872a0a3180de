#!/usr/bin/env python3
"""Runs clang-tidy on the given files, except those for which a clean result is cached.

    tools/clang_tidy.py [--all | --newest N | FILE...] [--deep] [--build DIR] [--cache DIR] [--jobs N]
                        [--precompile HEADER,...]

--all selects every source under src/, sim/ and bench/ except tests and their doubles, and --newest the N of them that
changed last. With --deep, the static analyzer follows more calls and paths, at many times the cost. The exit code is 1 if
there is a finding, or if no target builds a file.

The files of one target are checked as one unity unit, because most of the time goes into their common headers. The
library headers that --precompile names are parsed only once for all units.

A file that predates a check is exempt from it if .clang-tidy-exempt has a line with its path and the check's name.

Only clean results are cached. The key is a digest of clang-tidy's version, arguments and configuration, the compiler
command, and the contents of every file that the preprocessor opens for the unit, including the system's headers.
"""
import argparse
import concurrent.futures
import hashlib
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
# Unlike version 16, this clang-tidy spends no time on matching its checks against system headers.
COMPILER, LINTER = 'clang++-22', 'clang-tidy-22'
KEPT_DAYS = 30
SHALLOW = ['-Xclang', '-analyzer-config', '-Xclang', 'mode=shallow,max-nodes=5000']


def default_cache():
    home = os.environ.get('XDG_CACHE_HOME') or pathlib.Path.home() / '.cache'
    return pathlib.Path(home) / 'rutile-clang-tidy'


def preprocessor_flags(arguments):
    """Those that say what is included; a flag and its value may be one word or two."""
    words, kept = iter(arguments), []
    for word in words:
        if word in ('-isystem', '-I', '-D', '-U', '-include'):
            kept += [word, next(words)]
        elif word.startswith(('-isystem', '-I', '-D', '-U', '-std=')):
            kept.append(word)
    return kept


def unit_command(entry):
    """Returns the target of an entry of compile_commands.json, and its command without input and output."""
    words = shlex.split(entry['command'])
    output = words.index('-o')
    return re.search(r'([^/]+)\.dir/', words[output + 1])[1], tuple(words[:output])


def drop_exempt(output: str, root: pathlib.Path, exempt: list[str]) -> str:
    """Returns clang-tidy's output without the exempt findings and their notes."""
    def is_exempt(finding: str) -> bool:
        head = re.match(r'(.+?):\d+:\d+: (?:error|warning): .*\[([\w.-]+)(,-warnings-as-errors)?\]\n', finding)
        return head is not None and f'{os.path.relpath(head[1], root)} {head[2]}' in exempt

    findings = re.split(r'(?m)^(?=(?:\S.*: )?(?:fatal error|error|warning): )', output)
    return ''.join(finding for finding in findings if not is_exempt(finding))


class Files:
    """Digests of files' contents, each read once in a run."""

    def __init__(self):
        self._lock = threading.Lock()
        self._digests = {}

    def digest(self, path):
        with self._lock:
            known = self._digests.get(path)
        if known is None:
            known = hashlib.sha256(pathlib.Path(path).read_bytes()).hexdigest()
            with self._lock:
                self._digests[path] = known
        return known


class PrecompiledHeader:
    """Library headers that are compiled when the first unit needs them."""

    FLAGS = ['-std=c++20', '-O0', '-fPIC', '-ffp-contract=off', '-D_GLIBCXX_ASSERTIONS']  # Each unit must match these.

    def __init__(self, build: pathlib.Path, headers: list[str]) -> None:
        self._build, self._headers = build, headers
        self._lock = threading.Lock()
        self._compiled = False

    def linter_arguments(self) -> list[str]:
        if not self._headers:
            return []
        source = self._build / 'clang-tidy/libraries.h'
        output = source.with_suffix('.pch')
        with self._lock:
            if not self._compiled:
                source.write_text(''.join(f'#include <{header}>\n' for header in self._headers))
                subprocess.run([COMPILER, *self.FLAGS, '-w', '-isystem', self._build / 'generated',
                                '-fpch-instantiate-templates', '-x', 'c++-header', source, '-o', output], check=True)
                self._compiled = True
        return [f'--extra-arg={argument}' for argument in (*self.FLAGS, '-include-pch', output)]


class Linter:
    def __init__(self, root, build, cache, deep=False, precompile=()):
        self.root, self.build, self.cache = root, build, cache
        self.precompiled = PrecompiledHeader(build, precompile)
        self.commands = {}  # The directory and the compiler command of each unit.
        self.arguments = ['-p', str(build / 'clang-tidy'), '--quiet', '--extra-arg=-Wno-unknown-warning-option']
        if not deep:
            self.arguments += ['--extra-arg=' + argument for argument in SHALLOW]
        self.files = Files()
        exempt = root / '.clang-tidy-exempt'
        self.exempt = exempt.read_text().splitlines() if exempt.exists() else []
        self.constants = [self._relative(' '.join(self.arguments)), self._version(), *precompile,
                          *self._configurations(), *self.exempt]
        cache.mkdir(parents=True, exist_ok=True)

    def make_units(self, paths):
        """Writes the unity units for `paths` and returns them, the largest first. A file without a target stays."""
        entries = {os.path.normpath(os.path.join(entry['directory'], entry['file'])): entry
                   for entry in reversed(json.loads((self.build / 'compile_commands.json').read_text()))}
        groups, units = {}, []
        for path in sorted(map(str, paths)):
            if path in entries:
                groups.setdefault((entries[path]['directory'], *unit_command(entries[path])), []).append(path)
            else:
                units.append(path)
        out = self.build / 'clang-tidy'
        out.mkdir(exist_ok=True)
        for (directory, target, command), files in sorted(groups.items(), key=lambda group: -len(group[1])):
            # The static analyzer follows paths in included files only if the unit has "UnifiedSource" in its name.
            unit = out / f'UnifiedSource-{target}-{os.path.basename(files[0])}'
            unit.write_text(''.join(f'#include "{os.path.relpath(file, out)}"  // NOLINT\n' for file in files))
            self.commands[str(unit)] = (directory, [*command, '-c', str(unit)])
            units.append(unit)
        (out / 'compile_commands.json').write_text(json.dumps(
            [{'file': unit, 'directory': directory, 'arguments': command}
             for unit, (directory, command) in self.commands.items()]))
        return units

    def _version(self):
        return subprocess.run([LINTER, '--version'], capture_output=True, text=True, check=True).stdout

    def _configurations(self):
        """Where each configuration lies and what it says: the nearest above a file holds for it."""
        found = [self.root / '.clang-tidy']
        for top in ('src', 'sim', 'bench'):
            found += sorted((self.root / top).rglob('.clang-tidy'))
        return [f'{path.relative_to(self.root)}\n{path.read_text()}' for path in found if path.exists()]

    def _relative(self, text):
        """A checkout elsewhere has the same answers."""
        return text.replace(str(self.root), '<root>')

    def _includes(self, path):
        """Every file that the preprocessor opens for this one, itself included."""
        directory, command = self.commands[path]
        flags = preprocessor_flags(command[1:])
        done = subprocess.run([COMPILER, '-w', *flags, '-M', '-MT', 'x', path], cwd=directory,
                              capture_output=True, text=True)
        if done.returncode != 0:
            return None
        names = shlex.split(done.stdout.replace('\\\n', ' '))[1:]
        return sorted({os.path.normpath(os.path.join(directory, name)) for name in names})

    def key(self, path, files=None):
        """The digest of all that the answer depends on; None when the file cannot be preprocessed."""
        included = self._includes(path)
        if included is None:
            return None
        digest = hashlib.sha256()
        directory, command = self.commands[path]
        for part in (*self.constants, self._relative(directory), self._relative(shlex.join(command)),
                     self._relative(path)):
            digest.update(part.encode() + b'\0')
        for name in included:
            digest.update(f'{self._relative(name)}\0{(files or self.files).digest(name)}\0'.encode())
        return digest.hexdigest()

    def check(self, path):
        """(what was found, whether it had to be run)"""
        path = str(path)
        if path not in self.commands:
            return f'{path}: no target builds this file, so nobody knows its flags\n', False
        key = self.key(path)
        marker = self.cache / key if key else None
        if marker and marker.exists():
            marker.touch()
            return '', False
        done = subprocess.run([LINTER, *self.arguments, *self.precompiled.linter_arguments(), path],
                              capture_output=True, text=True)
        found = drop_exempt(done.stdout, self.root, self.exempt)
        if not found.strip() and done.returncode in ((0,) if found == done.stdout else (0, 1)):
            # The same digest after the run as before it: nobody edited what was read meanwhile.
            if marker and self.key(path, Files()) == key:
                marker.touch()
            return '', True
        return found if found.strip() else f'{path}: exit code {done.returncode}\n{done.stderr}', True

    def prune(self):
        oldest = time.time() - KEPT_DAYS * 86400
        for marker in self.cache.iterdir():
            try:
                if marker.stat().st_mtime < oldest:
                    marker.unlink()
            except FileNotFoundError:
                pass  # Another run's.


def product(root):
    names = subprocess.run(['git', 'ls-files', '-z', 'src/*.cc', 'sim/*.cc', 'bench/*.cc'], cwd=root,
                           capture_output=True, text=True, check=True).stdout.split('\0')
    return [root / name for name in names if name and (root / name).exists()
            and not name.endswith('_test.cc') and '/testing/' not in name]


def newest_first(root, paths):
    """In the order in which they were changed: what was just edited is where findings are."""
    names = subprocess.run(['git', 'log', '--format=', '--name-only', '-n', '300'], cwd=root,
                           capture_output=True, text=True, check=True).stdout.split('\n')
    rank = {}
    for name in names:
        rank.setdefault(root / name, len(rank))
    return sorted(paths, key=lambda path: rank.get(path, len(rank)))


def run(linter, paths, jobs):
    """Checks the files and prints what is found. Returns how many units had findings, and how many ran."""
    bad = ran = 0
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        for found, fresh in pool.map(linter.check, linter.make_units(paths)):
            ran += fresh
            bad += bool(found)
            if found:
                print(found, end='', flush=True)
    return bad, ran


def main():
    parser = argparse.ArgumentParser(description=__doc__.split('\n', 1)[0])
    parser.add_argument('files', nargs='*', type=pathlib.Path)
    parser.add_argument('--all', action='store_true')
    parser.add_argument('--newest', type=int, metavar='N')
    parser.add_argument('--deep', action='store_true')
    parser.add_argument('--root', type=pathlib.Path, default=ROOT)
    parser.add_argument('--build', type=pathlib.Path)
    parser.add_argument('--cache', type=pathlib.Path, default=default_cache())
    parser.add_argument('--jobs', type=int, default=os.cpu_count())
    parser.add_argument('--precompile', type=lambda text: text.split(','), default=[])
    arguments = parser.parse_args()
    root = arguments.root.resolve()
    linter = Linter(root, (arguments.build or root / 'build/clang').resolve(), arguments.cache, arguments.deep,
                    arguments.precompile)
    every = arguments.all or arguments.newest is not None
    paths = product(root) if every else [path.resolve() for path in arguments.files]
    if arguments.newest is not None:
        paths = newest_first(root, paths)[:arguments.newest]
    begin = time.monotonic()
    bad, ran = run(linter, paths, arguments.jobs)
    linter.prune()
    print(f'clang-tidy: {len(paths)} files in {len(linter.commands)} units, {len(linter.commands) - ran} of them cached, '
          f'{bad} with findings, {time.monotonic() - begin:.0f} s')
    return 1 if bad or not paths else 0


if __name__ == '__main__':
    sys.exit(main())
