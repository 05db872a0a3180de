"""Data directories that are encrypted."""
import os
import pathlib
import random

from features import without
from harness import ClusterTest, endpoints, run, wait_until

FIRST, SECOND = '1a' * 32, '2b' * 32
MARK = 'confidential'
HEX = ('--format', 'hex')


def rows(begin, end):
    """With so much noise that nobody compresses them."""
    return ''.join(f'{i:08}\t{(random.Random(i).randbytes(1000) + MARK.encode()).hex()}\n' for i in range(begin, end))


def telling_files(node):
    return [path.name for path in pathlib.Path(node.directory).rglob('*')
            if path.is_file() and MARK.encode() in path.read_bytes()]


@without('encryption')
class Encryption(ClusterTest):
    def setUp(self):
        super().setUp()
        self.key = ('--encryption-key-file', self.file('key', FIRST + '\n'))

    def put(self, node, begin, end):
        self.assert_ok(run('batch-put', '-', *HEX, at=node.address, stdin=rows(begin, end)))

    def test_no_file_tells_what_is_stored(self):
        for name, flags in (('plain', ()), ('encrypted', self.key)):
            node = self.serving(name, *flags, '--log-streams', '2')
            self.put(node, 0, 500)
            node.stop()  # Into tables.
            self.put(node.start().await_listening(), 500, 1000)
            node.kill()  # In the log alone.
            self.assertEqual({os.path.splitext(name)[1] for name in telling_files(node)} & {'.sst', '.log'},
                             set() if flags else {'.sst', '.log'})
            self.assertEqual(bool(telling_files(node)), not flags)
            self.assert_ok(run('scan', *HEX, at=node.start().await_listening().address), rows(0, 1000))

    def test_a_directory_opens_with_its_key_only(self):
        for name, flags in (('data', self.key), ('plain', ())):
            node = self.serving(name, *flags)
            self.put(node, 0, 10)
            node.stop()
        self.assert_error(self.refused(), 2, 'is encrypted', '--encryption-key-file')
        self.assert_error(self.refused(self.key[0], self.file('other', SECOND)), 1, 'another key')
        self.assert_error(self.refused(self.key[0], self.file('short', 'abc')), 2, '64 hexadecimal')
        self.assert_error(self.refused(*self.key, data='plain'), 2, 'not encrypted', 'join')
        self.assert_error(run('wal', 'verify', '--data', self.path('data')), 2, '--encryption-key-file')
        self.assert_ok(run('wal', 'verify', '--data', self.path('data'), *self.key))

    def test_the_key_is_rotated_while_the_node_serves(self):
        node = self.serving('data', *self.key)
        self.put(node, 0, 100)
        self.file('key', f'{SECOND}\n{FIRST}\n')
        wait_until('the rotation', lambda: 'is rotated' in node.output())
        self.put(node, 100, 200)
        node.kill()
        self.assert_error(self.refused(self.key[0], self.file('old', FIRST)), 1, 'another key')
        self.file('key', SECOND)
        for _ in range(2):
            self.assert_ok(run('scan', *HEX, at=node.start().await_listening().address), rows(0, 200))
            node.stop()

    def test_a_cluster_is_encrypted_by_a_node_that_takes_the_place_of_another(self):
        old = self.serving('old', '--kept-log-entries', '1')
        self.put(old, 0, 2000)
        new = self.serving('new', '--join', old.address, *self.key, name='n2')
        self.assert_ok(run('node', 'replicas', '1', at=old.address))
        self.assert_ok(run('node', 'remove', 'n1', at=endpoints([old, new])))
        old.stop()
        new.kill()
        self.assertEqual(telling_files(new), [])
        self.assert_ok(run('scan', *HEX, at=new.start().await_listening().address), rows(0, 2000))

    def assert_scrubbed_clean(self, node):
        wait_until('a scrub pass', lambda: node.status()['engine']['scrub_passes'] > 0)
        for sign in ('damaged data', 'size mismatch'):
            self.assertNotIn(sign, node.output())

    @without('tiny-regions')  # The snapshot must be large.
    def test_an_ingested_snapshot_is_not_damage(self):
        old = self.serving('old', *self.key)
        self.put(old, 0, 3000)
        new = self.serving('new', '--join', old.address, *self.key, name='n2')
        self.assert_ok(run('region', 'add-peer', '2', str(new.status()['store_id']), at=old.address))
        self.assertGreater(new.status()['engine']['table_file_bytes'], 1 << 20)
        new.kill()
        self.assert_scrubbed_clean(new.start().await_listening())
        self.assert_ok(run('scan', *HEX, at=new.address), rows(0, 3000))

    def test_ssts_with_the_stray_header_of_an_earlier_release_are_repaired(self):
        node = self.serving('data', *self.key)
        self.put(node, 0, 500)
        node.stop()
        ssts = {path: path.read_bytes() for path in pathlib.Path(node.directory, 'kv').glob('*.sst')}
        for path, contents in ssts.items():
            path.write_bytes(contents + contents[:4096])
        self.assert_scrubbed_clean(node.start().await_listening())
        self.assertRegex(node.output(), rf'stray encryption header.*files={len(ssts)}\]')
        self.assert_ok(run('scan', *HEX, at=node.address), rows(0, 500))

    def test_files_that_a_loss_of_power_has_left_empty_do_no_harm(self):
        node = self.serving('data', *self.key)
        self.put(node, 0, 100)
        node.kill()
        for log in pathlib.Path(node.directory, 'kv').glob('*.log'):
            log.write_bytes(b'')
        pathlib.Path(node.directory, 'kv/999999.sst').write_bytes(b'')
        self.assert_ok(run('scan', *HEX, at=node.start().await_listening().address), rows(0, 100))
