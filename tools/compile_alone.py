#!/usr/bin/env python3
"""Checks that each of the given sources and headers compiles on its own, which a unity build does not show.

Most of the time would go into parsing the same headers. Files with similar includes therefore share a precompiled
header. It has only what every one of them includes, so it cannot hide a missing #include.
"""
import argparse
import concurrent.futures
import functools
import os
import pathlib
import re
import subprocess
import sys
import tempfile

COMPILE = ['clang++-16', '-std=c++20', '-DRUTILE_SOURCE_DIR="."', '-Isrc', '-I.', '-isystem', 'build/clang/generated',
           '-Wthread-safety', '-Werror=thread-safety', '-Wno-pragma-once-outside-header']
# Files are in the same group if they include the same ones of these.
COSTLY_HEADERS = frozenset({'CLI/CLI.hpp', 'base/status.h', 'chrono', 'functional', 'gmock/gmock.h', 'gtest/gtest.h',
                            'mutex', 'nlohmann/json.hpp', 'node/node.h', 'placement/placement.h', 'string',
                            'proto/kvrpcpb.pb.h', 'proto/pdpb.pb.h', 'raft/types.h', 'rocksdb/db.h'})
MIN_FILES_TO_PRECOMPILE = 3


@functools.cache
def includes_of(path: str) -> frozenset[str]:
    """Returns what a file includes, also through our headers, up to its first condition or macro."""
    text = re.split(r'(?m)^#(?:if|define)', pathlib.Path(path).read_text(encoding='utf-8'))[0]
    names = [name for name in re.findall(r'(?m)^#include ["<](.+?)[">]', text) if not name.endswith('.inc')]
    own = [file for name in names for file in (f'src/{name}', name) if os.path.isfile(file)]
    return frozenset(names).union(*map(includes_of, own))


def compile_errors(*arguments: str) -> str:
    done = subprocess.run([*COMPILE, *arguments], capture_output=True, text=True, check=False)
    return f'{done.stderr}alone: {arguments[-1]}\n' if done.returncode else ''


def check_group(paths: list[str]) -> int:
    """Prints the errors of the files, and returns how many files have some."""
    with tempfile.TemporaryDirectory() as directory:
        common = pathlib.Path(directory, 'common.h')
        names = frozenset.intersection(*map(includes_of, paths))
        common.write_text(''.join(f'#include <{name}>\n' for name in sorted(names)), encoding='utf-8')
        is_precompiled = len(paths) >= MIN_FILES_TO_PRECOMPILE and not compile_errors(
            '-fpch-instantiate-templates', '-o', f'{common}.pch', '-x', 'c++-header', str(common))
        flags = ['-include-pch', f'{common}.pch'] if is_precompiled else []
        errors = [compile_errors(*flags, '-fsyntax-only', '-x', 'c++', path) for path in paths]
    print(''.join(errors), end='', flush=True)
    return sum(map(bool, errors))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('files', nargs='+', help='paths from the current directory, which is the root of the checkout')
    paths = parser.parse_args().files
    groups: dict[frozenset[str], list[str]] = {}
    for path in paths:
        groups.setdefault(includes_of(path) & COSTLY_HEADERS, []).append(path)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        failed = sum(pool.map(check_group, sorted(groups.values(), key=len, reverse=True)))
    print(f'{len(paths) - failed} of {len(paths)} files compile alone')
    return 1 if failed else 0


if __name__ == '__main__':
    sys.exit(main())
