#!/usr/bin/env python3
"""Finds and builds the binaries of earlier releases.

    tests/cluster/releases.py path [COMMIT]        prints the path of one (default: the last release)
    tests/cluster/releases.py build [COMMIT...]    builds the missing ones from this repository's history (default: all)

The binaries are cached in rutile-releases, under $XDG_CACHE_HOME or ~/.cache. One that is archived in ../shared/compat
is unpacked there, and need not be built. Tests never build one. `path` exits with 77 if the binary is not available.
"""
import argparse
import functools
import lzma
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

from harness import PATIENCE_SECONDS

ROOT = pathlib.Path(__file__).resolve().parents[2]
ARCHIVE = ROOT.parent / 'shared/compat'
CACHE = pathlib.Path(os.environ.get('XDG_CACHE_HOME') or pathlib.Path.home() / '.cache') / 'rutile-releases'
FIRST = 'dc8d473'
PREVIOUS = 'e98c618'  # Its highest cluster version is 5.
LAST_UNGUARDED = '805910f'  # Its highest cluster version is 6, and it does not check that of its data.
LAST = '813287d'  # Its highest cluster version is 7.
ALL = (LAST, LAST_UNGUARDED, PREVIOUS, FIRST)
LOADER_ERRORS = ('error while loading shared libraries', 'symbol lookup error', 'not found (required by')


def _store(commit: str, content: bytes) -> None:
    """Concurrent tests never see a partial file, and never one that is still open for writing."""
    CACHE.joinpath(commit).mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
        path = pathlib.Path(scratch, 'rutile')
        path.write_bytes(content)
        path.chmod(0o755)
        try:
            os.link(path, CACHE / commit / 'rutile')  # Unlike a rename, this leaves a running binary in place.
        except FileExistsError:
            pass


def _find(commit: str) -> pathlib.Path | None:
    path, archived = CACHE / commit / 'rutile', ARCHIVE / commit / 'rutile.xz'
    if not path.exists() and archived.exists():
        _store(commit, lzma.decompress(archived.read_bytes()))
    return path if path.exists() else None


@functools.cache
def binary(commit: str = PREVIOUS) -> str:
    """Returns the path of a release's binary. Skips the calling test if it is missing, or cannot run on this system."""
    if not (path := _find(commit)):
        raise unittest.SkipTest(f'release {commit} is not built; run tests/cluster/releases.py build')
    probe = subprocess.run([path, '--version'], capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    if any(error in probe.stderr for error in LOADER_ERRORS):
        reason = probe.stderr.splitlines()[0].removeprefix(f'{path}: ')
        raise unittest.SkipTest(f'release {commit} needs the libraries of Debian 12: {reason}')
    return str(path)


def build(commit: str) -> None:
    """Builds a release with its own scripts, in a temporary clone, unless its binary is available."""
    if _find(commit):
        return
    if subprocess.run(['git', 'cat-file', '-e', f'{commit}^{{commit}}'], cwd=ROOT, capture_output=True).returncode:
        sys.exit(f'error: this repository lacks commit {commit}; in a shallow clone, run `git fetch --unshallow`')
    print(f'building release {commit}, which takes up to 20 minutes on two cores', flush=True)
    with tempfile.TemporaryDirectory(prefix='rutile-release-') as tree:
        for command in (['git', 'clone', '--quiet', '--shared', '--no-checkout', str(ROOT), '.'],
                        ['git', 'checkout', '--quiet', '--detach', commit],
                        ['scripts/install-deps'], ['scripts/build', 'release', 'rutile']):
            if subprocess.run(command, cwd=tree).returncode:
                sys.exit(f'error: `{" ".join(command)}` failed for release {commit}. Earlier releases need Debian 12.')
        _store(commit, pathlib.Path(tree, 'build/release/src/cmd/rutile').read_bytes())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('action', choices=('path', 'build'))
    parser.add_argument('commits', nargs='*', type=lambda commit: commit[:len(LAST)], metavar='COMMIT')
    arguments = parser.parse_args()
    if unknown := set(arguments.commits) - set(ALL):
        parser.error(f'{min(unknown)} is not a release; the releases are {", ".join(ALL)}')
    if arguments.action == 'build':
        for commit in arguments.commits or ALL:
            build(commit)
        return 0
    try:
        print(*map(binary, arguments.commits or [LAST]), sep='\n')
    except unittest.SkipTest as reason:
        print(f'SKIPPED: {reason}', file=sys.stderr)
        return 77
    return 0


if __name__ == '__main__':
    sys.exit(main())
