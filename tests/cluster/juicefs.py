"""JuiceFS volumes and their mounts. `scripts/install-deps --juicefs` installs the program, or JUICEFS names it."""
import contextlib
import functools
import hashlib
import os
import pathlib
import shutil
import signal
import stat
import subprocess

from harness import PATIENCE_SECONDS, free_port, wait_until

ROOT = pathlib.Path(__file__).resolve().parents[2]
NO_PROGRAM = 'no juicefs; run scripts/install-deps --juicefs'
NO_FUSE = 'this user may not mount with FUSE'


def program():
    return shutil.which(os.environ.get('JUICEFS') or ROOT / 'build/juicefs/bin/juicefs')


@functools.cache
def can_mount():
    if not os.access('/dev/fuse', os.R_OK | os.W_OK):
        return False
    if os.geteuid() != 0:
        return bool(shutil.which('fusermount3') or shutil.which('fusermount'))
    # A container may have the device without the right to mount. This mount ends with its namespace.
    probe = 'mount -n -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 probe /dev/shm 3<>/dev/fuse'
    return subprocess.run(['unshare', '--mount', 'sh', '-c', probe], capture_output=True).returncode == 0


def tree(directory):
    """Returns the mode and the contents of everything under `directory`, by relative path."""
    found = {}
    for path in pathlib.Path(directory).rglob('*'):
        mode = path.lstat().st_mode
        if stat.S_ISREG(mode):
            contents = hashlib.sha256(path.read_bytes()).hexdigest()
        else:
            contents = os.readlink(path) if stat.S_ISLNK(mode) else ''
        found[str(path.relative_to(directory))] = (stat.filemode(mode), contents)
    return found


def differences(first, second):
    """Returns the paths in which two results of tree() differ."""
    return sorted(path for path in first.keys() | second.keys() if first.get(path) != second.get(path))


class Volume:
    """A volume with its metadata in a cluster, and its blocks and logs in `directory`."""

    def __init__(self, directory, endpoints, name='myjfs', query=''):
        self.directory, self.name = pathlib.Path(directory), name
        self.url = f'tikv://{endpoints}/{name}' + (f'?{query}' if query else '')
        # `juicefs sync` finds the URL of jfs://NAME/ in the variable NAME.
        self.environment = os.environ | {name: self.url, 'HOME': str(directory),
                                         'JFS_MOUNT_TIMEOUT': str(PATIENCE_SECONDS)}

    def command(self, *words):
        # As root, a mount would give itself the highest CPU priority, and starve the nodes.
        limit = ('setpriv', '--bounding-set', '-sys_nice') if os.geteuid() == 0 and can_mount() else ()
        return [*limit, program(), '--no-agent', *map(str, words)]

    def run(self, *words):
        """Runs a command of JuiceFS, which must succeed, and returns its output."""
        result = subprocess.run(self.command(*words), env=self.environment, stdin=subprocess.DEVNULL, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=2 * PATIENCE_SECONDS)
        assert result.returncode == 0, f'juicefs {words[0]} exited with {result.returncode}: {result.stdout[-2000:]}'
        return result.stdout

    def format(self):
        self.run('format', '--storage', 'file', '--bucket', f'{self.directory}/blocks/', self.url, self.name)
        return self

    def fsck(self):
        """Checks that every file has its blocks, and that every directory's attributes match its entries."""
        self.run('fsck', self.url)
        self.run('fsck', '--path', '/', '--recursive', self.url)

    @contextlib.contextmanager
    def mounted(self, name, cache_seconds=0):
        """Yields a new mount point. It sees the writes of other mounts after at most `cache_seconds`."""
        point, log = self.directory / name, self.directory / f'{name}.log'
        point.mkdir()
        caches = [f'--{kind}-cache={cache_seconds}' for kind in ('attr', 'entry', 'dir-entry')]
        with open(log, 'wb') as output:
            process = subprocess.Popen(
                self.command('mount', '--no-usage-report', '--no-syslog', '--log', log, '--backup-meta=0',
                             f'--metrics=127.0.0.1:{free_port()}', '--cache-size=0', *caches, self.url, point),
                env=self.environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0)
        try:
            wait_until(f'the mount {name}', lambda: point.is_mount() or process.poll() is not None)
            assert process.poll() is None, f'the mount {name} has failed: {log.read_text()[-2000:]}'
            yield point
            # The mount is busy until the kernel has released the last closed file.
            wait_until(f'{name} to be unmounted', lambda: _unmount(point))
            point.rmdir()  # This also ends the copies of the mount in other tests' mount namespaces.
            process.wait(PATIENCE_SECONDS)
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)  # The process is a supervisor, and its child serves the mount.
                process.wait()
            _unmount(point, lazy=True)


def _unmount(point, lazy=False):
    if os.geteuid() == 0:
        words = ['umount', '--no-canonicalize', *(['-l'] if lazy else [])]
    else:
        words = [shutil.which('fusermount3') or 'fusermount', '-uz' if lazy else '-u']
    return subprocess.run([*words, point], capture_output=True).returncode == 0
