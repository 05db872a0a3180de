"""Backups that the cluster runs itself, and the role that may only back up."""
import datetime
import json
import os
import pathlib
import re
import shutil
import signal

from features import without
from harness import endpoints, free_port, page, run, wait_until
from s3_mock import SECRET, MockAws
from test_backup import BackupTest, rows

QUICK = ('--segment', '1s')


def millis(time):
    return datetime.datetime.fromisoformat(time).timestamp() * 1000 if time else 0


class ScheduleTest(BackupTest):
    def job(self, at):
        """Returns the only job, or an empty one while the cluster does not respond."""
        listed = run('job', 'list', '--json', at=at).stdout
        return (json.loads(listed)['jobs'] if listed else [{}])[0]

    def await_status(self, at, text):
        wait_until(text, lambda: text in run('status', at=at).stdout)

    def await_restorable(self, at, commands):
        """Commits, and waits until the location has that."""
        committed = int(self.assert_ok(run('txn', at=at, stdin=f'begin\n{commands}commit\n')).stdout.split()[-1])
        wait_until('the log backup', lambda: any(millis(backup.get('archived_until')) > committed >> 18
                                                 for backup in self.backups()))

    def earliest(self, at):
        return wait_until('a period', lambda: re.search(r'any time from (\S+)', run('status', at=at).stdout))[1]

    def backups(self):
        return json.loads(self.backup('list', '--json').stdout or '{"backups": []}')['backups']


class Schedule(ScheduleTest):
    def test_one_command_schedules_backups_once_the_configuration_allows_the_location(self):
        port, config = free_port(), self.file('rutile.toml', '')
        at = self.serving('data', '--config', config, '--status-listen', f'127.0.0.1:{port}').address
        self.put(at, rows('row', 100))
        line = f'external-storage = "{self.folder}"'
        self.assert_error(self.backup('schedule', at=at), 1, line)
        self.assert_ok(run('job', 'list', at=at), 'the cluster runs no jobs\n')
        self.file('rutile.toml', line)
        wait_until('the new setting', lambda: self.folder in run('config', 'show', 'external-storage', at=at).stdout)
        self.assertIn('backup (running on n1)', self.assert_ok(self.backup('schedule', *QUICK, at=at)).stdout)
        self.assert_error(self.backup('schedule', '--name', 'second', at=at), 1, 'already backs up')
        self.put(at, 'later\t1\n')
        self.await_restorable(at, 'put key 1\n')
        self.restored('--at', self.earliest(at))
        wait_until('a verification', lambda: self.job(at)['verified_seconds'])
        self.assertIn(b'\nrutile_job_healthy{name="backup"} 1\n', page(port, '/metrics'))
        restored = self.restored('--at', 'latest')
        self.assertEqual((self.raw_keys(restored), self.txn_keys(restored)), (self.raw_keys(at), self.txn_keys(at)))
        self.assert_ok(run('job', 'list', at=restored), 'the cluster runs no jobs\n')

        self.assertIn('(paused)', self.assert_ok(run('job', 'pause', 'backup', at=at)).stdout)
        self.await_status(at, 'the job backup is paused')
        self.assertIn(b'\nrutile_job_healthy{name="backup"} 0\n', page(port, '/metrics'))
        self.assert_ok(run('job', 'resume', 'backup', at=at))
        self.await_restorable(at, 'put key 2\n')
        self.assert_error(run('job', 'cancel', 'typo', at=at), 1, 'no job')
        self.assert_ok(run('job', 'cancel', 'backup', at=at))
        self.assertNotIn(b'rutile_log_backup_checkpoint', page(port, '/metrics'))
        self.assert_error(self.backup('archive', '--end', at=at), 1, 'already ended')
        self.assert_ok(self.backup('verify'))

    def test_another_node_continues_after_the_runner_is_killed_or_frozen(self):
        nodes = self.serving_cluster('--external-storage', self.folder)
        os.environ['RUTILE_BACKUP_KEY_FILE'] = self.file('backup.key', os.urandom(32).hex())
        at = endpoints(nodes)
        self.assert_ok(self.backup('schedule', *QUICK, at=at))
        for how in (signal.SIGKILL, signal.SIGSTOP):
            name = wait_until('a runner', lambda: self.job(at).get('node'))
            runner = next(node for node in nodes if node.name == name)
            runner.process.send_signal(how)
            others = endpoints([node for node in nodes if node is not runner])
            wait_until('another runner', lambda: self.job(others).get('node') not in (None, '', name))
            self.await_restorable(others, f'put {how.name} 1\n')
            if how == signal.SIGKILL:
                runner.kill()
                runner.start().await_serving()
            else:
                runner.process.send_signal(signal.SIGCONT)
        self.await_restorable(at, 'put last 1\n')
        self.assertEqual(self.txn_keys(self.restored('--at', 'latest')), self.txn_keys(at))
        self.assert_ok(self.backup('verify'))

    def test_gaps_and_damage_cause_a_backup_and_a_vanished_location_is_an_error(self):
        at = self.serving('data', '--external-storage', self.folder).address
        self.put(at, rows('row', 100))
        self.assert_ok(self.backup('schedule', *QUICK, '--verify-every', '1s', '--no-raw-history', at=at))
        self.await_restorable(at, 'put key 1\n')
        self.assert_ok(run('config', 'set', 'raw-history', 'true', at=at))
        wait_until('a backup after the gap', lambda: 'after a gap' in run('events', at=at).stdout)

        for path in pathlib.Path(self.folder, 'data').iterdir():
            path.write_bytes(b'damaged')
        self.await_status(at, 'has an error in verification')
        wait_until('a backup after the damage', lambda: 'after damage' in run('events', at=at).stdout)
        self.assertEqual(self.raw_keys(self.restored('--at', self.earliest(at))), self.raw_keys(at))

        self.assert_ok(run('job', 'pause', 'backup', at=at))
        shutil.rmtree(self.folder)
        self.assert_ok(run('job', 'resume', 'backup', at=at))
        self.await_status(at, 'has no backups')
        self.assertNotIn('restore:', run('status', at=at).stdout)
        self.assert_ok(self.backup('schedule', *QUICK, '--start-over', at=at))
        self.await_restorable(at, 'put key 2\n')

    def test_backups_in_a_bucket_expire_by_age_and_no_credentials_are_stored(self):
        aws = MockAws(self)
        os.environ.update(AWS_ACCESS_KEY_ID='static', AWS_SECRET_ACCESS_KEY=SECRET)
        self.folder = 's3://bucket/cluster'
        node = self.serving('data', '--external-storage', 's3://bucket/cluster')
        at = node.address
        self.assert_error(run('backup', 'schedule', 's3://bucket/other', at=at), 1, 'does not allow')
        leaky = run('backup', 'schedule', f'{self.folder}?secret-access-key={SECRET}', at=at)
        self.assert_error(leaky, 2, 'credentials')
        self.assertNotIn(SECRET, leaky.stderr)
        self.assert_ok(self.backup('schedule', *QUICK, '--every', '2s', '--keep', '4s', at=at))
        first = wait_until('a backup', self.backups)[0]['id']
        wait_until('its removal', lambda: (ids := [one['id'] for one in self.backups()]) and first not in ids)
        self.assert_ok(run('job', 'pause', 'backup', at=at))
        ids = [int(backup['id']) >> 18 for backup in self.backups()]
        self.assertGreaterEqual(len(ids), 2)
        self.assert_ok(self.backup('verify'))
        node.stop()
        stored = [path.read_bytes() for path in pathlib.Path(node.directory).glob('**/*') if path.is_file()]
        self.assertFalse(any(SECRET.encode() in data for data in [*stored, *aws.objects.values()]))


@without('access', 'tls', 'keyspaces')
class Role(BackupTest):
    def test_a_user_with_the_right_backup_can_back_up_but_change_nothing(self):
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        at = self.serving('data', '--secret-file', secret, '--access-control', 'on').address

        def as_root(command):
            return run(*command.split(), '--token-file', secret, at=at)
        user = ('--token-file', self.file('token', self.assert_ok(as_root('access add-user saver --token')).stdout))
        self.assert_error(as_root('access grant savers backup --prefix a'), 2, 'all keys')
        for command in ('put key 1', 'access grant savers backup', 'access assign saver savers'):
            self.assert_ok(as_root(command))
        self.assertIn('role savers: backup, all keys', as_root('access show').stdout)
        wait_until('the right', lambda: run('get', 'key', *user, at=at).returncode == 0)
        for words in (['create'], ['archive', '--once'], ['archive', '--end']):
            self.assertNotIn('denied', self.assert_ok(self.backup(*words, *user, at=at)).stderr)
        self.assertIn('backup finished', as_root('events').stdout)
        for command in ('put key 2', 'access add-user other', 'config set gc-life 1s', 'node drain n1', 'gc --life 1s',
                        'upgrade hold', 'gc --min-retention 1h', f'backup schedule {self.folder}'):
            self.assert_error(run(*command.split(), *user, at=at), 1, 'denied')
