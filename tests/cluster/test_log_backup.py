"""`rutile backup archive` through outages and rotations, and the metrics that show its lag."""
import itertools
import os
import pathlib
import re
import subprocess

import harness
import wire
from certificates import TlsTest
from features import without
from harness import free_port, page, wait_until
from s3_mock import SECRET, MockAws
from test_backup import BackupTest

LAST_BACKUP = 'rutile_backup_last_success_timestamp_seconds'
CHECKPOINT = 'rutile_log_backup_checkpoint_timestamp_seconds'


class LogBackup(BackupTest, TlsTest):
    def setUp(self):
        super().setUp()
        self.aws = MockAws(self)
        self.serials = itertools.count()

    def start_archive(self, at, *flags):
        self.assert_ok(self.backup('create', *flags, at=at))
        self.launch_archive(at, *flags)
        self.await_output('archived up to')

    def launch_archive(self, at, *flags):
        with open(self.path('archive.log'), 'wb') as log:
            self.archive = subprocess.Popen(
                harness.command('backup', 'archive', self.folder, '--every-seconds', '1', '--endpoint', at, *flags),
                stdout=log, stderr=log)
        self.addCleanup(self.archive.wait)
        self.addCleanup(self.archive.kill)
        self.read_up_to = 0

    def output(self):
        return pathlib.Path(self.path('archive.log')).read_text()

    def await_output(self, pattern):
        """Waits for a match after the previous one."""
        def find():
            self.assertIsNone(self.archive.poll(), self.output())
            return re.compile(pattern).search(self.output(), self.read_up_to)
        self.read_up_to = wait_until(pattern, find).end()

    def commit_next(self, at):
        self.commit(at, f'put t{next(self.serials)} v\n')

    def await_next_segment(self):
        """Waits for a segment that began after this call."""
        self.read_up_to = len(self.output())
        self.await_output('(?s)archived up to.*archived up to')

    def assert_nothing_is_lost(self, at, *flags, serve=()):
        self.commit_next(at)
        self.await_next_segment()
        self.archive.kill()
        self.archive.wait()
        self.assert_ok(self.backup('verify', *flags))
        self.assertEqual(self.txn_keys(self.restored('--at', 'latest', *flags, serve=serve)), self.txn_keys(at))

    def write_keys(self, access_key):
        self.aws.tokens = {access_key: None}
        os.environ['AWS_SHARED_CREDENTIALS_FILE'] = self.file(
            'keys', f'[default]\naws_access_key_id = {access_key}\naws_secret_access_key = {SECRET}\n')

    def test_it_outlasts_failures_of_the_bucket_and_rotated_keys(self):
        self.folder = 's3://bucket/cluster'
        os.environ['AWS_MAX_ATTEMPTS'] = '1'
        self.write_keys('first')
        at = self.serving().address
        self.start_archive(at)

        def store_but_fail(request):
            if request.command != 'PUT' or '/archive/' not in request.path:
                return False
            self.aws.objects[request.path.removeprefix('/bucket/')] = request.body
            return request.refuse(500, 'InternalError')

        for reason, fault in (
                ('ServiceUnavailable', lambda request: request.refuse(503, 'ServiceUnavailable')),
                ('free space', lambda request: request.command == 'PUT' and request.refuse(403, 'QuotaExceeded')),
                ('AccessDenied', lambda request: request.refuse(403, 'AccessDenied')),
                ('InternalError', store_but_fail)):
            self.aws.fault = fault
            self.commit_next(at)
            self.await_output(f'waiting for its next segment in {self.folder}: .*{reason}.*complete up to')
        self.write_keys('second')
        self.aws.fault = lambda request: False
        self.await_output('has resumed')
        self.assert_nothing_is_lost(at)

    def test_it_holds_back_gc_even_if_it_restarts_during_an_outage(self):
        self.folder = 's3://bucket/cluster'
        os.environ['AWS_MAX_ATTEMPTS'] = '1'
        self.write_keys('first')
        at = self.serving().address
        self.assert_ok(self.backup('create', at=at))
        self.assert_ok(self.backup('archive', '--once', at=at))

        def barrier():
            state = wire.fields(wire.fields(wire.call(at, '/pdpb.PD/GetGCState', b''))[2][0])
            found, = (one for one in map(wire.fields, state[5]) if one[1][0].startswith(b'archive-'))
            return found[1][0], found[2][0], found[3][0]

        service, timestamp, _ = barrier()
        wire.call(at, '/pdpb.PD/UpdateServiceGCSafePoint', wire.message((2, service), (3, 1000), (4, timestamp)))
        self.assertLessEqual(barrier()[2], 1000)
        self.aws.fault = lambda request: request.refuse(503, 'ServiceUnavailable')
        self.commit_next(at)
        self.launch_archive(at)
        self.await_output('waiting for .*ServiceUnavailable')
        self.assertEqual(barrier()[1], timestamp)
        self.assertGreater(barrier()[2], 1000)
        self.aws.fault = lambda request: False
        self.assert_nothing_is_lost(at)

    def test_it_renews_temporary_credentials(self):
        self.folder = 's3://bucket/cluster'
        os.environ.update(AWS_ROLE_ARN='arn', AWS_WEB_IDENTITY_TOKEN_FILE=self.file('token', self.aws.identity))
        at = self.serving().address
        self.start_archive(at, '--s3-role', 'web-identity')
        self.aws.identity = 'second'
        self.aws.expire_sessions()
        self.commit_next(at)
        self.await_output('waiting for .*ExpiredToken.*InvalidIdentityToken')
        self.file('token', 'second')
        self.assert_nothing_is_lost(at, '--s3-role', 'web-identity')

    def test_a_wrong_configuration_fails_at_once(self):
        self.write_keys('first')
        self.folder = 's3://absent/cluster'
        self.assert_error(self.backup('archive', at=self.serving().address), 1, 'NoSuchBucket')

    def test_it_does_not_write_where_a_volume_was_mounted(self):
        node = self.serving()
        at = node.address
        os.mkdir(self.path('volume'))
        os.mkdir(self.path('mount-point'))
        os.symlink(self.path('volume'), self.folder)

        def point_at(name):
            os.symlink(self.path(name), self.path('link'))
            os.replace(self.path('link'), self.folder)

        self.start_archive(at, '--timeout-ms', '4000')
        node.stop()  # So that no segment is being written during the switch.
        self.await_output('waiting for the cluster')
        point_at('mount-point')
        node.start().await_listening()
        self.commit_next(at)
        self.await_output('mount the volume again')
        self.assertEqual(os.listdir(self.path('mount-point')), [])
        point_at('volume')
        self.assert_nothing_is_lost(at)

    @without('tls', 'access')
    def test_it_follows_a_new_authority_certificate_and_token(self):
        def install(name):
            self.authority(name)
            self.certificate(f'{name}-leaf', name)
            for source, target in ((f'{name}.pem', 'ca.pem'), (f'{name}-leaf.pem', 'tls.pem'),
                                   (f'{name}-leaf.key', 'tls.key')):
                self.file(target, pathlib.Path(self.path(source)).read_text())
            self.file('secret', os.urandom(32).hex())

        install('first')
        ca, certificate, key, secret = map(self.path, ('ca.pem', 'tls.pem', 'tls.key', 'secret'))
        os.environ.update(RUTILE_TLS_CA=ca, RUTILE_TLS_CERT=certificate, RUTILE_TLS_KEY=key, RUTILE_TOKEN_FILE=secret)
        flags = ('--tls-ca', ca, '--tls-cert', certificate, '--tls-key', key, '--access-control', 'on',
                 '--secret-file', secret)
        node = self.serving('data', *flags)
        self.start_archive(node.address, '--timeout-ms', '4000')
        self.commit_next(node.address)
        node.stop()
        self.await_output('waiting for the cluster')
        self.file('tls.key', 'half written')
        self.await_output('the old ones stay in use')
        install('second')
        node.start().await_listening()
        self.await_output('reloaded')
        self.assert_nothing_is_lost(node.address, serve=flags)

    def test_nodes_export_the_progress_after_the_command_has_died(self):
        port = free_port()
        node = self.serving('data', '--status-listen', f'127.0.0.1:{port}')

        def metric(name):
            found = re.findall(rf'^{name}{{location="(.*)"}} (\d+)$', page(port, '/metrics').decode(), re.M)
            return {location: int(seconds) for location, seconds in found}

        self.assertEqual((metric(LAST_BACKUP), metric(CHECKPOINT)), ({}, {}))
        self.start_archive(node.address)
        backup_seconds = (int(self.listed()['backups'][0]['id']) >> 18) // 1000
        self.assertEqual(metric(LAST_BACKUP), {self.folder: backup_seconds})
        wait_until('the checkpoint to advance', lambda: metric(CHECKPOINT)[self.folder] > backup_seconds)
        self.archive.kill()
        node.stop()
        node.start().await_listening()
        wait_until('the checkpoint after a restart', lambda: metric(CHECKPOINT).get(self.folder, 0) > backup_seconds)

        self.assert_ok(self.backup('archive', '--end', at=node.address))
        self.assertEqual(metric(CHECKPOINT), {})
        for day in range(16):
            self.folder = self.path(f'day{day}')
            self.assert_ok(self.backup('create', at=node.address))
        self.assertEqual(set(metric(LAST_BACKUP)), {self.path(f'day{day}') for day in range(16)})
