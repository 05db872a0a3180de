#!/usr/bin/env python3
"""Starts the demo, unpacks this repository on a JuiceFS volume while a node is killed, and compares the files.

    tests/cluster/juicefs_demo.py           installs JuiceFS and starts scripts/demo, which builds Rutile
    tests/cluster/juicefs_demo.py BINARY    starts `BINARY playground`, as the demo does, and installs nothing

It exits with 0 if all files are equal, and with 77 if FUSE, JuiceFS or the Git history is missing.
"""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

import harness
import juicefs
from verdict import SKIPPED


def skip(reason):
    print(f'skipped: {reason}')
    sys.exit(SKIPPED)


@contextlib.contextmanager
def demo(command):
    """Yields the process ids of the nodes, by address."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            nodes = {}
            for line in process.stdout:
                print(line, end='')
                if node := re.search(r' clients (\S+) .* pid (\d+) ', line):
                    nodes[node[1]] = int(node[2])
                if 'Ctrl-C stops' in line:
                    break
            else:
                sys.exit('error: the cluster did not start')
            yield nodes
        finally:
            process.terminate()
            process.communicate()


def leader(addresses):
    """Returns the address of the node that leads the user keys, or None during an election."""
    for address in addresses:
        host, _, port = address.rpartition(':')
        status = harness.Node('', port=int(port), host=host).status() or {}
        if any(one['kind'] == 'keys' and one['role'] == 'leader' for one in status.get('replicas', ())):
            return address
    return None


def unpack(archive, directory, halfway=lambda: None):
    directory.mkdir()
    with subprocess.Popen(['tar', '-x', '--no-same-owner', '-C', directory], stdin=subprocess.PIPE) as tar:
        # The pipe is small, so tar is in the middle of its work when this write returns.
        tar.stdin.write(archive[:len(archive) // 2])
        halfway()
        tar.stdin.write(archive[len(archive) // 2:])
    if tar.returncode != 0:
        sys.exit(f'error: tar could not unpack the repository in {directory}')


def check(archive, nodes, scratch):
    def kill_leader():
        address = harness.wait_until('a leader', lambda: leader(nodes))
        os.kill(nodes[address], signal.SIGKILL)
        print(f'killed the leader at {address} with SIGKILL')

    unpack(archive, scratch / 'expected')
    expected = juicefs.tree(scratch / 'expected')
    volume = juicefs.Volume(scratch, ','.join(nodes)).format()
    print(f'\nunpacking {len(expected)} files and directories on {volume.url}')
    with volume.mounted('writer', cache_seconds=60) as mount:
        unpack(archive, mount / 'rutile', kill_leader)
    with volume.mounted('reader', cache_seconds=60) as mount:
        different = juicefs.differences(expected, juicefs.tree(mount / 'rutile'))
    if different:
        sys.exit(f'error: {len(different)} paths differ, such as {", ".join(different[:5])}')
    volume.fsck()
    print(f'all {len(expected)} files and directories are equal through a second mount, and juicefs fsck passes')


def main(arguments):
    if len(arguments) > 1 or arguments and not os.access(arguments[0], os.X_OK):
        print(__doc__, file=sys.stderr)
        sys.exit(2)
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(130))
    if not arguments:
        subprocess.run([juicefs.ROOT / 'scripts/install-deps', '--juicefs'], check=True)
    if not juicefs.program():
        skip(juicefs.NO_PROGRAM)
    if not juicefs.can_mount():
        skip(juicefs.NO_FUSE)
    if not (juicefs.ROOT / '.git').exists():
        skip('this is not a Git checkout')
    archive = subprocess.check_output(['git', '-C', juicefs.ROOT, 'archive', 'HEAD'])
    command = [arguments[0], 'playground', '--nodes', '3'] if arguments else [juicefs.ROOT / 'scripts/demo']
    with demo(command) as nodes, tempfile.TemporaryDirectory(prefix='rutile-juicefs-') as scratch:
        check(archive, nodes, pathlib.Path(scratch))


if __name__ == '__main__':
    main(sys.argv[1:])
