"""Data directories that are encrypted."""
import os
import pathlib
import random
import shutil

import harness
from features import without
from harness import NEWEST_VERSION, ClusterTest, endpoints, run, wait_until

FIRST, SECOND = '1a' * 32, '2b' * 32
MARK = 'confidential'
HEX = ('--format', 'hex')


def rows(begin, end, size=1000):
    """With so much noise that nobody compresses them."""
    return ''.join(f'{i:08}\t{(random.Random(i).randbytes(size) + MARK.encode()).hex()}\n' for i in range(begin, end))


def telling_files(node):
    return [path.name for path in pathlib.Path(node.directory).rglob('*')
            if path.is_file() and MARK.encode() in path.read_bytes()]


@without('encryption')
class Encryption(ClusterTest):
    def setUp(self):
        super().setUp()
        self.key = ('--encryption-key-file', self.file('key', FIRST + '\n'))
        os.chmod(self.key[1], 0o600)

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

    def status_text(self, node):
        return run('status', at=node.address).stdout

    def test_a_key_file_that_lost_the_key_is_reported_and_rotates_nothing(self):
        node = self.serving('data', *self.key)
        self.put(node, 0, 10)
        for accident, why in ((lambda: self.file('key', ''), 'there is no key in it'),
                              (lambda: os.remove(self.key[1]), 'No such file'),
                              (lambda: self.file('key', SECOND), 'other keys only')):
            accident()
            wait_until(f'status to say {why}', lambda: why in self.status_text(node))
            self.assertRegex(node.output(), f'ERROR.*could not restart.*{why}')
            self.assertEqual(run('status', at=node.address).returncode, 4)
            self.assertIn('could not restart', run('node', 'can-stop', node.address, at=node.address).stderr)
        check = ('config', 'check', '--data', node.directory, *harness.enabled.node_flags, *self.key)
        self.assert_error(run(*check), 1, 'another key')
        self.file('key', FIRST)
        wait_until('health', lambda: run('status', at=node.address).returncode == 0)
        os.remove(os.path.join(node.directory, 'KEYS'))
        wait_until('KEYS to be rewritten', lambda: 'rewritten from memory' in node.output())
        self.assertNotIn('is rotated', node.output())
        node.kill()
        self.assert_ok(run('scan', *HEX, at=node.start().await_listening().address), rows(0, 10))

    def test_a_key_file_that_all_can_read_is_a_warning(self):
        check = ('config', 'check', '--data', self.path('data'), *self.key)
        self.assertNotIn('readable', self.assert_ok(run(*check)).stderr)
        os.chmod(self.key[1], 0o644)
        self.assertIn('readable by all users', self.assert_ok(run(*check)).stderr)
        node = self.serving('data', *self.key)
        self.assertIn('readable by all users', node.output())
        wait_until('the warning', lambda: 'chmod o-rwx' in self.status_text(node))

    def test_a_node_without_a_key_joins_only_when_allowed_and_can_decrypt_the_cluster(self):
        old = self.serving('old', *self.key)
        self.put(old, 0, 10)
        self.assert_error(self.refused('--join', old.address, data='new'), 1,
                          '--encryption-key-file', '--allow-unencrypted')
        self.assertEqual(len(old.status()['members']), 1)
        new = self.serving('new', '--join', old.address, '--allow-unencrypted', name='n2')
        wait_until('the warning', lambda: 'n2 stores its data unencrypted' in self.status_text(old))
        new.kill()
        new.flags = ('--join', old.address)  # The flag is needed at the first start only.
        new.start().await_listening()
        self.assert_ok(run('node', 'replicas', '1', at=old.address))
        self.assert_ok(run('node', 'remove', 'n1', at=endpoints([old, new])))
        self.assert_ok(run('scan', *HEX, at=new.address), rows(0, 10))

    def test_a_late_or_wiped_founder_needs_a_key_too(self):
        first, second, third = self.cluster(*self.key)
        for node in (first.start(), second.start()):
            node.await_listening()
        self.put(first, 0, 10)
        for _ in ('late', 'wiped'):
            self.assert_error(self.refused('--name', 'n3', *third.flags[:2], data='n3', listen=third.address), 1,
                              '--allow-unencrypted')
            third.start().await_serving().kill()
            shutil.rmtree(third.directory)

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
        wait_until('the ingestion', lambda: new.status()['engine']['table_file_bytes'] > 1 << 20)
        new.kill()
        self.assert_scrubbed_clean(new.start().await_listening())
        self.assert_ok(run('scan', *HEX, at=new.address), rows(0, 3000))

    @without('tiny-regions')  # All values must be in one region.
    def test_values_in_blob_files_survive_a_restart_and_move_in_a_snapshot(self):
        large = rows(0, 5, size=300_000)
        old = self.serving('old', *self.key)
        wait_until('the version', lambda: old.status()['cluster_version'] == NEWEST_VERSION)
        self.assert_ok(run('batch-put', '-', *HEX, at=old.address, stdin=large))
        old.stop()  # This flushes.
        self.assertTrue(any(pathlib.Path(old.directory, 'kv').glob('*.blob')))
        self.assertEqual(telling_files(old), [])
        old.start().await_serving()
        new = self.serving('new', '--join', old.address, *self.key, name='n2')
        self.assert_ok(run('region', 'add-peer', '2', str(new.status()['store_id']), at=old.address))
        wait_until('the ingestion', lambda: new.status()['engine']['table_file_bytes'] > 1 << 20)
        new.kill()
        self.assertEqual(telling_files(new), [])
        self.assert_scrubbed_clean(new.start().await_listening())
        peer = next(one['peer'] for one in new.status()['replicas'] if one['region'] == 2)
        wait_until('the transfer',
                   lambda: run('region', 'transfer-leader', '2', str(peer), at=old.address).returncode == 0)
        self.assert_ok(run('scan', *HEX, at=new.address), large)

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
