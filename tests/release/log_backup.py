"""A backup by the previous release and a log backup from then on, which must restore to the final state."""
import harness
from workload import Command, succeed


def contents(cluster, endpoints):
    return {'raw': succeed(cluster, 'scan', '', '', '--format', 'hex', '--limit', '10000000', at=endpoints),
            'transactional': succeed(cluster, 'txn', '--format', 'hex', stdin='scan\n', at=endpoints)}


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

    def check_restore(self):
        """Restores into a new node, and returns how it differs from the cluster. All writers must have stopped."""
        cluster = self._cluster
        source = contents(cluster, cluster.net.endpoints())
        self.command.check_running()
        self.command.stop()
        succeed(cluster, 'backup', 'archive', '--once', *self._location)
        succeed(cluster, 'backup', 'verify', *self._location)
        target = harness.Node(f'{cluster.launcher.directory}/restored', *cluster.features.node_flags)
        target.host = 'localhost'  # The certificate has this name.
        target.flags += ('--advertise', target.address)
        try:
            target.start().await_serving()
            succeed(cluster, 'backup', 'restore', *self._location, '--at', 'latest', at=target.address)
            restored = contents(cluster, target.address)
        finally:
            target.kill()
        print('restore: ' + ', '.join(f'{len(rows.splitlines())} {kind} keys' for kind, rows in restored.items()))
        return [f'the restored {kind} keys differ from the source' for kind in source if source[kind] != restored[kind]]
