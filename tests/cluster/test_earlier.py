"""Directories and backups that earlier versions wrote open, whole: those of tests/cluster/earlier, named for the
commit of the program that wrote them.

    RUTILE=PROGRAM tests/cluster/test_earlier.py COMMIT      writes those of another version
"""
import pathlib
import sys
import tarfile

from features import without
from harness import ClusterTest, run

EARLIER = pathlib.Path(__file__).parent / 'earlier'
PORT = 14171  # A cluster is known by its address.
KINDS = {'plain': [], 'keyspace': ['--api-version', 'v2']}

ROWS = [f'row{i:03}' for i in range(200)]
GONE = set(ROWS[50:80]) | {ROWS[7]}


def write(at, flags, backups=None):
    def ok(*command, stdin=''):
        result = run(*command, *flags, at=at, stdin=stdin)
        if result.returncode:
            raise AssertionError(f'{command}: {result.stderr}')

    if flags:
        result = run('keyspace', 'create', flags[1], at=at)
        assert result.returncode == 0, result.stderr
    ok('batch-put', '-', stdin=''.join(f'{row}\tfirst\n' for row in ROWS))
    ok('batch-put', '-', stdin=''.join(f'{row}\tvalue of {row}\n' for row in ROWS))
    if backups:
        ok('backup', 'create', backups)
    ok('delete', ROWS[7])
    ok('delete-range', ROWS[50], ROWS[80])
    ok('put', 'lives', 'long', '--ttl', '4000000000')
    ok('txn', stdin='put t-account 1\nput t-gone 1\n')
    if backups:
        ok('backup', 'create', backups)
    ok('txn', stdin='begin pessimistic\nlock t-account\nput t-account 2\ndelete t-gone\ncommit\n')
    if backups:
        ok('backup', 'archive', backups, '--once')


@without('keyspaces', 'encryption')  # The old directories decide these.
class Earlier(ClusterTest):
    def test_directories_open_whole(self):
        found = sorted(EARLIER.glob('*/*.tar.xz'))
        self.assertTrue(found)
        for packed in found:
            kind, name = packed.name.removesuffix('.tar.xz'), f'{packed.parent.name}-{packed.name}'
            flags = ['--keyspace', 'shop'] if kind == 'keyspace' else []
            with self.subTest(name):
                with tarfile.open(packed) as tar:
                    tar.extractall(self.path(name))
                if kind == 'backup':
                    node = self.serving(f'{name}/restored')
                    self.assert_ok(run('backup', 'restore', self.path(f'{name}/data'), '--at', 'latest', at=node.address))
                else:
                    node = self.serving(f'{name}/data', *KINDS[kind], port=PORT)
                rows = ''.join(f'{row}\tvalue of {row}\n' for row in ROWS if row not in GONE)
                self.assert_ok(run('scan', 'row', 'rox', '--limit', '1000', *flags, at=node.address), rows)
                self.assert_ok(run('get', 'lives', *flags, at=node.address), 'long\n')
                self.assert_ok(run('txn', *flags, at=node.address, stdin='scan t- t.\n'), 't-account\t2\n')
                node.kill()


def main(commit):
    """A killed node's directories, so that the log has to be read."""
    test = Earlier()
    test.setUp()
    (EARLIER / commit).mkdir(parents=True)
    for kind, serve in KINDS.items():
        node = test.node(kind, *serve, port=PORT).start().await_listening()
        write(node.address, ['--keyspace', 'shop'] if kind == 'keyspace' else [],
              backups=test.path('backup') if kind == 'plain' else None)
        node.kill()
    for kind in (*KINDS, 'backup'):
        with tarfile.open(EARLIER / commit / f'{kind}.tar.xz', 'w:xz') as tar:
            tar.add(test.path(kind), 'data')
    test.doCleanups()


if __name__ == '__main__':
    main(*sys.argv[1:])
