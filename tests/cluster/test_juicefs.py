"""An unmodified JuiceFS keeps its metadata in the cluster."""
import contextlib
import fcntl
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import unittest
from unittest import mock

import harness
import juicefs
import juicefs_writer
from features import selected, without
from followers import Background
from harness import ClusterTest, await_leader, endpoints, run, wait_until

PREFIX = ('--format', 'escaped', '--prefix', r'myjfs\xfd')


class Writer:
    """Runs juicefs_writer.py in a new directory of a mount. Any error of the file system fails the test."""

    def __init__(self, test, mount):
        self._name = f'from-{mount.name}'
        self._output = pathlib.Path(test.path(f'{self._name}.out'))
        with open(self._output, 'wb') as output:
            self._process = subprocess.Popen([sys.executable, '-S', juicefs_writer.__file__, mount / self._name],
                                             stdin=subprocess.PIPE, stdout=output, stderr=output)
        test.enterContext(self._process)
        test.addCleanup(self._process.kill)

    def _count(self):
        assert not self._process.poll(), f'the writer has failed: {self._output.read_text()[-500:]}'
        return self._output.read_text().count('\n')

    def await_progress(self):
        goal = self._count() + 5
        wait_until(f'more files in {self._name}', lambda: self._count() >= goal)

    def stop(self):
        self._process.stdin.close()
        self._process.wait(harness.PATIENCE_SECONDS)

    def verify(self, mount):
        """Checks that `mount` shows exactly the acknowledged files."""
        names = [str(number) for number in range(self._count())]
        found = sorted(os.listdir(mount / self._name))
        assert found == sorted(names), f'{self._name} differs in {set(found) ^ set(names)}'
        for name in names:
            assert (mount / self._name / name).read_bytes() == juicefs_writer.contents(int(name)), f'{name} has changed'


@without('keyspaces')  # JuiceFS speaks only API V1.
class JuiceFsTest(ClusterTest):
    needs_fuse = True

    def setUp(self):
        if not juicefs.program():
            raise unittest.SkipTest(juicefs.NO_PROGRAM)
        if self.needs_fuse and not juicefs.can_mount():
            raise unittest.SkipTest(juicefs.NO_FUSE)
        if 'access' in selected():  # JuiceFS cannot send a token, so a certificate has to name its user.
            self.enterContext(mock.patch.dict(os.environ, RUTILE_TEST_FEATURES=','.join(selected() | {'tls'})))
        super().setUp()

    def volume(self, nodes, name='myjfs'):
        """Returns a volume that is not formatted yet. With access control, JuiceFS has rights only on its prefix."""
        at = endpoints(nodes)
        self.await_healthy(nodes)
        if 'access' in harness.enabled.names:
            for words in (('add-user', 'rutile-test'), ('grant', name, 'write', '--prefix', name),
                          ('assign', 'rutile-test', name)):
                self.assert_ok(run('access', *words, at=at))
        query = ''
        if 'tls' in harness.enabled.names:
            query = '&'.join(f'{part}={os.environ["RUTILE_TLS_" + part.upper()]}' for part in ('ca', 'cert', 'key'))
        return juicefs.Volume(self.scratch, at, name, query)

    def await_healthy(self, nodes):
        self.assert_ok(run('status', '--wait', '100s', at=endpoints(nodes)))

    @contextlib.contextmanager
    def two_writing_mounts(self):
        """Yields three nodes, and a function that waits for more files. Then each mount reads the other's files."""
        nodes = self.serving_cluster()
        volume = self.volume(nodes).format()
        with volume.mounted('a') as a, volume.mounted('b') as b:
            writers = [Writer(self, a), Writer(self, b)]

            def await_progress():
                for writer in writers:
                    writer.await_progress()
            await_progress()
            yield nodes, await_progress
            await_progress()
            for writer, other_mount in zip(writers, (b, a)):
                writer.stop()
                writer.verify(other_mount)
        volume.fsck()
        self.await_healthy(nodes)


def placement_leader(nodes):
    def leads(node):
        replicas = (node.status() or {}).get('replicas', ())
        return any(one['kind'] == 'placement' and one['role'] == 'leader' for one in replicas)
    return wait_until('a placement leader', lambda: next(filter(leads, nodes), None))


class Commands(JuiceFsTest):
    needs_fuse = False

    def test_files_are_copied_in_dumped_loaded_and_copied_out(self):
        nodes = [self.serving()]
        volume = self.volume(nodes).format()
        original = shutil.copytree(juicefs.ROOT / 'docs/start', self.path('original'))
        volume.run('sync', '--perms', f'{original}/', 'jfs://myjfs/docs/')
        volume.run('dump', volume.url, self.path('dump.json'))
        loaded = self.volume(nodes, 'loaded')
        loaded.run('load', loaded.url, self.path('dump.json'))
        loaded.fsck()
        loaded.run('sync', '--perms', 'jfs://loaded/docs/', self.path('copy') + '/')
        self.assertEqual(juicefs.tree(self.path('copy')), juicefs.tree(original))


class Mounts(JuiceFsTest):
    def test_two_mounts_write_through_a_killed_node(self):
        with self.two_writing_mounts() as (nodes, await_progress):
            leader = await_leader(nodes)
            leader.kill()
            await_progress()
            leader.start().await_serving()


class Faults(JuiceFsTest):
    def test_a_rolling_restart(self):
        with self.two_writing_mounts() as (nodes, await_progress):
            for node in nodes:
                self.assertEqual(node.stop(), 0)
                await_progress()
                node.start().await_serving()
                self.await_healthy(nodes)

    def test_the_placement_leader_and_then_all_nodes_are_killed(self):
        with self.two_writing_mounts() as (nodes, await_progress):
            placement_leader(nodes).kill()
            await_progress()
            for node in nodes:
                node.kill()
            for node in nodes:
                node.start()

    def test_leaders_are_frozen(self):
        with self.two_writing_mounts() as (nodes, await_progress):
            for find_leader in (await_leader, placement_leader):
                leader = find_leader(nodes)
                leader.process.send_signal(signal.SIGSTOP)
                try:
                    await_progress()
                finally:
                    leader.process.send_signal(signal.SIGCONT)
                self.await_healthy(nodes)


class Operations(JuiceFsTest):
    def test_one_mount_sees_the_links_locks_clones_and_deletions_of_another(self):
        volume = self.volume([self.serving()]).format()
        with volume.mounted('a') as a, volume.mounted('b') as b:
            shutil.copytree(juicefs.ROOT / 'docs/start', a / 'docs')
            os.link(a / 'docs/juicefs.md', a / 'docs/hard')
            os.symlink('hard', a / 'docs/soft')
            self.assertEqual((b / 'docs/soft').stat().st_nlink, 2)
            with open(a / 'docs/hard') as first, open(b / 'docs/hard') as second:
                fcntl.flock(first, fcntl.LOCK_EX)
                self.assertRaises(BlockingIOError, fcntl.flock, second, fcntl.LOCK_EX | fcntl.LOCK_NB)
                fcntl.flock(first, fcntl.LOCK_UN)
                fcntl.flock(second, fcntl.LOCK_EX | fcntl.LOCK_NB)
            expected = juicefs.tree(a / 'docs')
            volume.run('clone', '--preserve', a / 'docs', a / 'clone')
            volume.run('rmr', b / 'docs')
            self.assertFalse((a / 'docs').exists())
            volume.run('gc', '--compact', '--delete', volume.url)
            self.assertEqual(juicefs.tree(b / 'clone'), expected)
        volume.fsck()

    def test_a_mounted_volume_is_migrated(self):
        old, new = self.serving('old'), self.serving('new')
        before, after = self.volume([old]).format(), self.volume([new])
        state = ('--dir', self.path('migration'))
        credentials = [f'--{side}-{flag}={value}' for side in ('from', 'to')
                       for flag in ('tls-ca', 'tls-cert', 'tls-key', 'token-file')
                       if (value := os.environ.get('RUTILE_' + flag.upper().replace('-', '_')))]
        asked, stopped = pathlib.Path(self.path('asked')), pathlib.Path(self.path('stopped'))
        with before.mounted('a') as mount:
            writer = Writer(self, mount)
            writer.await_progress()
            migration = Background(self, 'migrate', 'start', *state, '--from', old.address, '--to', new.address,
                                   '--keys', 'txn', *PREFIX, *credentials, '--json')
            migration.await_line('"following"')
            writer.await_progress()
            cutover = Background(self, 'migrate', 'cutover', *state, '--stop-writers',
                                 f'touch {asked}; while [ -e {asked} ] && [ ! -e {stopped} ]; do sleep 0.1; done')
            wait_until('the cutover to stop the writers', lambda: asked.exists() or cutover.process.poll())
            writer.stop()
        stopped.touch()
        self.assertIn('switch now', self.assert_ok(cutover.finish()).stdout)
        self.assert_ok(migration.finish())
        old.kill()
        after.fsck()
        with after.mounted('b') as mount:
            later = Writer(self, mount)
            later.await_progress()
            later.stop()
            # If the volume's counters were stale, the new files would have taken the inodes of the old ones.
            writer.verify(mount)
            later.verify(mount)
