"""A backup by the previous release and a log backup from then on, which must restore to the final state."""
import contents
from workload import Command, succeed


class LogBackup:
    def __init__(self, cluster, old_binary, cleanup):
        self._cluster = cluster
        self._location = (f'{cluster.launcher.directory}/backups', *cluster.features.disk_flags)
        full = Command(cluster, 'backup', 'backup', 'create', *self._location, binary=old_binary)
        assert full.process.wait() == 0, f'the backup has failed: {full.path}.log'
        self._start(old_binary)
        cleanup.callback(lambda: self.command.stop())

    def upgrade(self):
        self.command.check_running()
        self.command.stop()
        self._start(self._cluster.binary)

    def _start(self, binary):
        self.command = Command(self._cluster, 'log-backup', 'backup', 'archive', *self._location, binary=binary)

    def check_restore(self, expected):
        """Returns how a restore differs from the cluster's contents. All writers must have stopped."""
        self.command.check_running()
        self.command.stop()
        succeed(self._cluster, 'backup', 'archive', '--once', *self._location)
        return contents.check_restore(self._cluster, 'log-backup', self._location, 'latest', expected)
