"""A JuiceFS volume, whose files are written through one mount and finally read through another."""
import contextlib
import os
import subprocess

import juicefs
import juicefs_writer
from workload import Loops, await_commit, grant

RECENT_FILES = 100
MAX_WRITE_SECONDS = 600  # A mount waits while there is no leader.


def is_available():
    if juicefs.program() and juicefs.can_mount():
        return True
    print(f'SKIPPED: the JuiceFS volume: {juicefs.NO_FUSE if juicefs.program() else juicefs.NO_PROGRAM}')
    return False


class Volume:
    """Writes and renames numbered files, and deletes most old ones.

    An outage can outlast the retries of JuiceFS, so an operation may fail. Its file may then be in either state.
    """

    def __init__(self, cluster, cleanup):
        query = ''
        if 'access' in cluster.features.names:
            grant(cluster, 'files', 'write', '--prefix', 'myjfs')
        if 'tls' in cluster.features.names:
            query = '&'.join(f'{part}={os.environ["RUTILE_TLS_" + part.upper()]}' for part in ('ca', 'cert', 'key'))
        self._volume = juicefs.Volume(cluster.launcher.directory, cluster.net.endpoints(), 'myjfs', query).format()
        self._mounts = cleanup.enter_context(contextlib.ExitStack())
        self._directory = self._mounts.enter_context(self._volume.mounted('writing-mount')) / 'files'
        self._directory.mkdir()
        self._next, self._commits = 0, 0
        self._present = set()
        self._failed = {}  # It has the error for the number of each file whose state is unknown.
        self._loop = Loops(0.25, self._step)
        cleanup.callback(self._loop.stop)
        await_commit(self)

    def commits(self):
        return self._commits

    def failures(self):
        return [f'JuiceFS has failed on file {number}: {error}' for number, error in self._failed.copy().items()]

    def finish(self):
        """Stops writing, unmounts the volume, and returns what is wrong."""
        problems = self._loop.stop()
        with self._mounts:
            directory = self._mounts.enter_context(self._volume.mounted('reading-mount')) / 'files'
            found = {path.name: path.read_bytes() for path in directory.iterdir()}
        self._volume.fsck()
        print(f'JuiceFS: {self._commits} files were acknowledged, {len(found)} remain, {len(self._failed)} failed')
        expected = {str(number): juicefs_writer.contents(number) for number in self._present}
        for number in self._failed:
            found.pop(f'{number}.new', None)
            if str(number) in found:
                expected[str(number)] = juicefs_writer.contents(number)
        if names := juicefs.differences(found, expected):
            problems.append(f'{len(names)} files differ in the second mount, the first are {names[:5]}')
        return problems

    def _step(self):
        number, old = self._next, self._next - RECENT_FILES
        self._next += 1
        with self._noting_failure(number):
            new = self._directory / f'{number}.new'
            # Another process opens the file, for the reason that juicefs_writer.py gives.
            written = subprocess.run(['dd', f'of={new}', 'bs=64K', 'conv=excl,fsync', 'status=none'],
                                     input=juicefs_writer.contents(number), capture_output=True,
                                     timeout=MAX_WRITE_SECONDS)
            if written.returncode != 0:
                raise OSError(written.stderr.decode().strip())
            new.rename(self._directory / str(number))
            self._present.add(number)
            self._commits += 1
        if old in self._present and old % 10 != 0:
            self._present.remove(old)
            with self._noting_failure(old):
                # A deletion must not hide that the file was lost.
                assert (self._directory / str(old)).exists(), f'the acknowledged file {old} has vanished'
                (self._directory / str(old)).unlink()

    @contextlib.contextmanager
    def _noting_failure(self, number):
        try:
            yield
        except OSError as error:
            self._failed[number] = error
