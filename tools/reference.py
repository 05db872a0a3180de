#!/usr/bin/env python3
"""Generates the commands, settings and metrics pages in docs/reference, or checks that they are current.

    tools/reference.py [--write] [BINARY]

It also generates the table of settings in from-tikv.md.

The pages depend only on the binary. The commands and settings come from its help, and the metrics from a temporary
node on loopback ports. Without --write, the exit code is 1 if a page is out of date.
"""
import argparse
import difflib
import http.client
import pathlib
import shlex
import subprocess
import sys

from reference_pages.binary import ROOT, GenerationError
from reference_pages.commands import commands_page
from reference_pages.from_tikv import from_tikv_page
from reference_pages.metrics import metrics_page
from reference_pages.settings import settings_page

DEFAULT_BINARY = ROOT / 'build/release/src/cmd/rutile'
GENERATORS = {
    'docs/reference/commands.md': commands_page,
    'docs/reference/settings.md': settings_page,
    'docs/reference/from-tikv.md': from_tikv_page,
    'docs/reference/metrics.md': metrics_page,
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--write', action='store_true', help='update the pages instead of checking them')
    parser.add_argument('binary', nargs='?', type=pathlib.Path, default=DEFAULT_BINARY, metavar='BINARY',
                        help=f'the rutile binary (default: {DEFAULT_BINARY.relative_to(ROOT)})')
    arguments = parser.parse_args()
    binary = arguments.binary.absolute()
    try:
        pages = {name: generate(binary) for name, generate in GENERATORS.items()}
    except (GenerationError, OSError, http.client.HTTPException, subprocess.TimeoutExpired) as error:
        print(f'error: {error}', file=sys.stderr)
        return 1

    is_current = True
    for name, text in pages.items():
        path = ROOT / name
        old = path.read_text(encoding='utf-8') if path.exists() else ''
        if arguments.write:
            path.parent.mkdir(exist_ok=True)
            path.write_text(text, encoding='utf-8')
        elif old != text:
            is_current = False
            sys.stdout.writelines(difflib.unified_diff(old.splitlines(keepends=True), text.splitlines(keepends=True),
                                                       name, f'{name} (generated)', n=0))
    if not is_current:
        print(f'error: the reference is out of date; run: tools/reference.py --write {shlex.quote(str(binary))}')
    return 0 if is_current else 1


if __name__ == '__main__':
    sys.exit(main())
