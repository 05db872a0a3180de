"""The storage that BR's requests may name, who may send them, and where their credentials may appear."""
import os
import pathlib
import select
import socket
import tarfile
from unittest import mock

from features import without
from harness import ClusterTest, run, wait_until
from protos import encode
from s3_mock import SECRET, MockAws
from streams import Connection, framed
from wire import fields

OK, PERMISSION_DENIED = 0, 7
BACKUP, DOWNLOAD = '/backup.Backup/backup', '/import_sstpb.ImportSST/Download'
CIPHER = {'cipher_type': 2, 'cipher_key': b'cipher-key-of-16'}
ACCESS_KEY, TOKEN = 'accesskeyofbr', 'session-token-of-br'


def local(path):
    return {'local': {'path': str(path).encode()}}


def s3(endpoint, prefix='br', **options):
    values = {'endpoint': endpoint, 'bucket': 'bucket', 'prefix': prefix, 'access_key': ACCESS_KEY,
              'secret_access_key': SECRET, 'session_token': TOKEN, **options}
    return {'s3': {'force_path_style': 1, **{name: value.encode() for name, value in values.items()}}}


class ExternalStorage(ClusterTest):
    def setUp(self):
        super().setUp()
        self.aws = MockAws(self)  # This also points every default endpoint of the node at the mock.
        self.aws.tokens[ACCESS_KEY] = TOKEN
        self.listed = pathlib.Path(self.path('backups'))
        self.listed.mkdir()

    def start(self, *flags):
        self.server = self.serving('data', *flags)
        self.assert_ok(run('put', 'key', 'value', at=self.server.address))
        wait_until('the cluster version', lambda: (self.server.status() or {}).get('cluster_version', 0) >= 6)

    def call(self, method, request):
        with Connection(self.server.address) as connection:
            return connection.reply(connection.accept_responses().begin(method, framed(request)))

    def backup(self, storage):
        """Backs up all raw keys, and returns the errors of the responses."""
        is_v2 = os.environ.get('RUTILE_API_VERSION') == 'v2'
        keys = {'start_key': b'r', 'end_key': b's', 'dst_api_version': 2} if is_v2 else {}
        reply = self.call(BACKUP, encode('backup.BackupRequest', {
            'storage_backend': storage, 'is_raw_kv': 1, 'cipher_info': CIPHER, **keys}))
        self.assertEqual(reply.status, OK, 'BR would retry a failed stream forever')
        # The first response has lost its prefix, and the errors of one stream are all the same.
        if not reply.head.startswith(b'\n'):
            return []
        first = reply.head.split(b'\0\0\0', 1)[0]
        return [fields(fields(first)[1][0])[1][0].decode()] * reply.head.count(first)

    def download(self, storage, name):
        return self.call(DOWNLOAD, encode('import_sstpb.DownloadRequest', {
            'sst': {'uuid': os.urandom(16), 'cf_name': b'default', 'region_id': 2}, 'name': name.encode(),
            'storage_backend': storage, 'is_raw_kv': 1, 'cipher_info': CIPHER})).status

    def assert_backup_fails(self, storage, why):
        errors = self.backup(storage)
        self.assertGreater(len(errors), 10, 'BR tolerates ten errors')
        self.assertIn(why, errors[0])
        return errors[0]

    def assert_download_fails(self, storage, name, why):
        """The message of a gRPC status is compressed, so this finds the reason in the node's log."""
        def failures():
            return [line for line in self.server.output().splitlines() if 'download of a backup file failed' in line]
        before = len(failures())
        self.assertNotEqual(self.download(storage, name), OK)
        self.assertIn(why, wait_until('the failure to be logged', lambda: failures()[before:])[0])

    def test_the_default_allows_only_noop_and_names_the_setting(self):
        self.start()
        for storage in (local(self.listed), s3(self.aws.url), s3('')):
            self.assertIn('PermissionDenied', self.assert_backup_fails(storage, '--external-storage'))
            self.assert_download_fails(storage, 'a.sst', '--external-storage')
        self.assert_backup_fails({'hdfs': {}}, 'is not supported')
        self.assertEqual(self.backup({'noop': {}}), [])
        self.assertEqual((os.listdir(self.listed), self.aws.requests), ([], []))
        self.assert_error(run('config', 'set', 'external-storage', str(self.listed), at=self.server.address),
                          2, 'is set for each node')

    def test_the_setting_is_validated_before_the_node_starts(self):
        data = self.path('data')
        for value, why in (('backups', 'absolute directory'), (self.scratch, 'overlaps'), (f'{data}/b', 'overlaps'),
                           (f's3://bucket?secret-access-key={SECRET}', "from '?' on")):
            config = self.file('rutile.toml', f'data = "{data}"\nexternal-storage = "{value}"\n')
            for result in (self.refused('--external-storage', value), run('config', 'check', '--config', config)):
                self.assert_error(result, 2, '--external-storage', why)
                self.assertNotIn(SECRET, result.stderr)
        self.assertFalse(os.path.exists(data))
        self.assert_ok(run('config', 'check', '--data', data, '--external-storage', f'{self.listed}, s3://bucket/br'))

    def test_requests_stay_inside_a_listed_directory(self):
        outside = pathlib.Path(self.path('backups2'))
        outside.mkdir()
        (self.listed / 'link').symlink_to(outside)
        os.mkfifo(self.listed / 'fifo')
        self.start('--external-storage', str(self.listed))
        self.assertEqual(self.backup(local(self.listed / 'monday')), [])
        [file] = self.listed.glob('monday/*/*')
        self.assertEqual([path.stat().st_mode & 0o777 for path in (file, file.parent)], [0o644, 0o755])

        for path, why in ((outside, 'does not allow'), (self.listed / '../backups2', 'must not contain'),
                          (self.listed / 'link', 'symbolic link')):
            self.assert_backup_fails(local(path), why)
        self.assertEqual(os.listdir(outside), [])
        file.rename(outside / 'a.sst')
        for name, why in (('../backups2/a.sst', 'must not contain'), (f'{outside}/a.sst', 'relative'),
                          ('link/a.sst', 'symbolic link'), ('fifo', 'not a regular file')):
            self.assert_download_fails(local(self.listed), name, why)

    def test_requests_reach_only_a_listed_endpoint_and_prefix(self):
        listener = self.enterContext(socket.create_server(('127.0.0.1', 0)))
        unlisted = f'http://127.0.0.1:{listener.getsockname()[1]}'
        os.environ.update(AWS_ACCESS_KEY_ID='static', AWS_SECRET_ACCESS_KEY=SECRET)
        self.start('--external-storage', f'{self.aws.url}/bucket/br')
        for storage, why in ((s3(unlisted), 'does not allow'), (s3(self.aws.url, 'br2'), 'does not allow'),
                             (s3(self.aws.url, 'br/..'), 'must not contain'),
                             (s3(f'{self.aws.url}@{unlisted.removeprefix("http://")}'), 'without a user')):
            self.assert_backup_fails(storage, why)
            self.assert_download_fails(storage, 'a.sst', why)
        self.assert_download_fails(s3(self.aws.url), '../a.sst', 'must not contain')
        self.assertEqual(self.aws.requests, [])

        self.assertEqual(self.backup(s3(self.aws.url, 'br/a b+ü')), [])
        self.assertEqual(self.backup(s3(self.aws.url, 'br/own', access_key='', secret_access_key='')), [])
        self.assertEqual(sorted(key.split('/')[1] for key in self.aws.objects), ['a%20b%2B%C3%BC', 'own'])

        def answer(head):
            self.aws.fault = lambda request: request.wfile.write(f'HTTP/1.1 {head}\r\n\r\n'.encode())
        answer(f'307 -\r\nLocation: {unlisted}/\r\nContent-Length: 0')
        self.assert_backup_fails(s3(self.aws.url), 'HTTP 307')
        answer(f'200 -\r\nConnection: close\r\nContent-Length: {2**30 + 1}')
        self.assert_download_fails(s3(self.aws.url), 'a.sst', 'too large')
        self.assertEqual(select.select([listener], [], [], 0)[0], [])

    def test_a_silent_endpoint_does_not_keep_the_node_from_stopping(self):
        listener = self.enterContext(socket.create_server(('127.0.0.1', 0)))
        silent = f'http://127.0.0.1:{listener.getsockname()[1]}'
        self.start('--external-storage', silent)
        with Connection(self.server.address) as connection:
            connection.begin(DOWNLOAD, framed(encode('import_sstpb.DownloadRequest', {
                'sst': {'uuid': b'id', 'cf_name': b'default'}, 'name': b'a.sst', 'storage_backend': s3(silent)})))
            wait_until('the node to connect', lambda: select.select([listener], [], [], 0)[0])
            self.assertEqual(self.server.stop(), 0)  # All attempts together would take six minutes.

    @without('access')
    def test_only_an_administrator_is_served_and_no_credentials_are_recorded(self):
        os.environ['RUTILE_TOKEN_FILE'] = secret = self.file('secret', 'the-secret-of-this-cluster\n')
        audit = pathlib.Path(self.path('audit.log'))
        self.start('--external-storage', self.aws.url, '--access-control', 'on', '--secret-file', secret,
                   '--audit-log', str(audit), '--log-level', 'debug', '--slow-request-ms', '1')
        at = self.server.address
        token = self.assert_ok(run('access', 'add-user', 'writer', '--token', at=at)).stdout
        self.assert_ok(run('access', 'grant', 'writer', 'write', at=at))
        self.assert_ok(run('access', 'assign', 'writer', 'writer', at=at))
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=self.file('token', token)):
            self.assert_backup_fails(s3(self.aws.url), "user 'writer' lacks the right 'admin'")
            self.assertEqual(self.download(s3(self.aws.url), 'a.sst'), PERMISSION_DENIED)
            self.assertEqual(self.call('/import_sstpb.ImportSST/SetDownloadSpeedLimit', b'').status, PERMISSION_DENIED)
        self.assertEqual(self.aws.requests, [])

        self.assertEqual(self.backup(s3(self.aws.url)), [])
        self.aws.fault = lambda request: request.answer(
            403, f'<Error><Code>InvalidToken</Code><Message>{ACCESS_KEY} {TOKEN}</Message></Error>')
        seen = self.assert_backup_fails(s3(self.aws.url), 'InvalidToken')
        self.assert_download_fails(s3(self.aws.url), 'a.sst', 'InvalidToken')
        seen += self.assert_backup_fails(s3(self.aws.url.replace('//', f'//user:{TOKEN}@')), 'without a user')
        self.assert_backup_fails({'hdfs': b'\x32' + bytes([len(SECRET)]) + SECRET.encode()}, 'is not supported')
        self.assert_ok(run('debug-bundle', '--out', self.path('bundle.tar.gz'), '--profile-seconds', '0', at=at))
        self.server.stop()
        with tarfile.open(self.path('bundle.tar.gz')) as bundle:
            seen += ''.join(bundle.extractfile(file).read().decode('latin-1') for file in bundle if file.isfile())
        self.assertRegex(audit.read_text(), r'administration.*Backup/backup.*bucket')
        seen += audit.read_text() + self.server.output()
        for credential in (ACCESS_KEY, SECRET, TOKEN, CIPHER['cipher_key'].decode()):
            self.assertNotIn(credential, seen)
