#!/usr/bin/env python3
"""Fails if an edit of a central header would recompile more than a quarter of the binary's units.

    tools/fan_out.py BUILD_TREE

It reads Ninja's dependency log, so `rutile` must have been built in that tree.
"""
import subprocess
import sys

HEADERS = ('src/raft/raft.h', 'src/store/store.h')


def ninja_tool(tree: str, *arguments: str) -> str:
    return subprocess.check_output(['ninja', '-C', tree, '-t', *arguments], text=True)


def main(tree: str) -> int:
    units = [path for path in ninja_tool(tree, 'inputs', 'rutile').split()
             if path.endswith('.o') and 'rutile_pch' not in path]
    records = [record.split() for record in ninja_tool(tree, 'deps', *units).split('\n\n')]
    for header in HEADERS:
        users = [record[0].rstrip(':') for record in records if any(path.endswith(header) for path in record)]
        print(f'{header}: {len(users)} of {len(units)} units')
        if not users:
            print(f'error: no unit includes {header}. Build rutile first, or update {sys.argv[0]}.')
            return 1
        if 4 * len(users) > len(units):
            print(*users, f'error: too many units include {header}. Include a narrower header.', sep='\n')
            return 1
    return 0


if __name__ == '__main__':
    sys.exit(main(sys.argv[1]) if len(sys.argv) == 2 else __doc__)
