"""One contract for every kind of storage, through `rutile backup` and through BR's calls."""
import base64
import hashlib
import json
import os
import pathlib
import subprocess

import emulators
import s3_server
import test_br_calls
from br_log import set_gc_ratio
from emulators import AZURE_KEY, TOKEN, Gateway
from features import without
from followers import Background
from harness import await_ingestion, free_port, run
from s3_mock import MockAws
from test_br_backup import V1TTL, files_of

PAIRS = ''.join(f'key{i:03}\t{i:0200}\n' for i in range(100))
SST_MAGIC = bytes.fromhex('f7cff485b741e288')
ODD_PREFIX = 'br/a b+ü%'


def backend(kind, **values):
    return {kind: {name: value.encode() if isinstance(value, str) else value for name, value in values.items()}}


@without('keyspaces', 'access')
class Contract:
    """A subclass sets `location` for `rutile backup`, `backend` for BR, and `listed` for the nodes."""
    secrets = ()
    folder = pathlib.Path()  # The base class names it in requests, until `backend` replaces it.

    def start_with_keys(self, *flags):
        self.nodes = [self.serving('data', '--external-storage', self.listed, '--log-level', 'debug', *flags)]
        self.at = self.nodes[0].address
        await_ingestion(self.nodes)
        self.assert_ok(run('batch-put', at=self.at, stdin=PAIRS))

    def command(self, verb, *flags):
        result = run('backup', verb, *self.location, *flags, at=self.at)
        for secret in self.secrets:
            self.assertNotIn(secret, result.stdout + result.stderr)
        return result

    def assert_br_round_trip(self, storage):
        pieces = self.call(storage_backend=storage, is_raw_kv=1, dst_api_version=V1TTL)
        self.assertEqual([piece.error for piece in pieces], [{}])
        self.assert_ok(run('delete-range', 'key', 'kez', at=self.at))
        self.restore(files_of(pieces), api_version=V1TTL, storage_backend=storage)
        self.assert_ok(run('scan', at=self.at), PAIRS)
        for secret in self.secrets:
            self.assertNotIn(secret, self.nodes[0].output())

    def test_backups_are_created_pruned_verified_and_restored(self):
        self.start_with_keys()
        self.assert_error(self.command('list'), 1, 'has no')
        for _ in range(2):
            self.assert_ok(self.command('create', '--file-bytes', '4096', '--full'))
        self.assert_ok(self.command('prune', '--keep', '1'))
        self.assertEqual(len(json.loads(self.command('list', '--json').stdout)['backups']), 1)
        self.assert_ok(self.command('verify'))
        self.assert_ok(run('delete-range', 'key', 'kez', at=self.at))
        self.assert_ok(self.command('restore'))
        self.assert_ok(run('scan', at=self.at), PAIRS)

    def test_br_restores_its_backup_and_its_credentials_are_not_logged(self):
        os.environ['RUTILE_TOKEN_FILE'] = self.file('secret', 'the-secret-of-this-cluster\n')
        self.start_with_keys('--access-control', 'on', '--secret-file', os.environ['RUTILE_TOKEN_FILE'])
        self.assert_br_round_trip(self.backend)
        self.assertIn('Backup/backup', self.nodes[0].output())

    def test_the_restore_of_a_log_reads_exactly_its_range(self):
        """The end of an SST stands in for a part. Only the right bytes pass the checksum and reach the parser."""
        self.start_with_keys()
        file, = files_of(self.call(storage_backend=self.backend, is_raw_kv=1, dst_api_version=V1TTL))
        set_gc_ratio(self.nodes, '-1')
        part = {'name': file['name'], 'range_offset': file['size'] - 8, 'range_length': 7, 'length': 7,
                'sha256': hashlib.sha256(SST_MAGIC[:7]).digest()}
        self.send(self.nodes[0], test_br_calls.IMPORT + 'Apply', {'meta': part, 'storage_backend': self.backend})
        self.nodes[0].await_log('restore of a log backup failed')
        self.assertIn('its last entry is truncated', self.nodes[0].output())


class BucketContract(Contract):
    """A subclass also sets `gateway`."""

    def test_both_kinds_of_backup_outlast_an_outage(self):
        self.start_with_keys()
        self.gateway.outage_seconds = 10
        backup = Background(self, 'backup', 'create', *self.location, '--endpoint', self.at, '--allow-empty')
        self.assert_br_round_trip(self.backend)
        self.assert_ok(backup.finish())
        self.assertNotEqual(self.gateway.down_until, 0)


class Directory(Contract, test_br_calls.RestoreTest):
    def setUp(self):
        super().setUp()
        self.listed = self.path('backups')
        self.location = [f'{self.listed}/own']
        self.backend = backend('local', path=f'{self.listed}/{ODD_PREFIX}')


@s3_server.required
class S3(BucketContract, test_br_calls.RestoreTest):
    secrets = (s3_server.SECRET_KEY,)

    def setUp(self):
        super().setUp()
        self.gateway = Gateway(self, free_port())
        s3_server.start(self, self.path('s3'), self.gateway.port)
        self.listed = self.gateway.url
        self.location = ['s3://bucket/own', '--storage-endpoint', self.listed]
        self.backend = backend('s3', endpoint=self.listed, bucket='bucket', prefix=ODD_PREFIX,
                               access_key=s3_server.ACCESS_KEY, secret_access_key=s3_server.SECRET_KEY)

    def test_a_node_uses_its_role(self):
        self.listed = MockAws(self).url
        self.start_with_keys('--external-storage-role', 'instance')
        self.assert_br_round_trip(backend('s3', endpoint=self.listed, bucket='bucket'))


@emulators.required(emulators.FAKE_GCS)
class Gcs(BucketContract, test_br_calls.RestoreTest):
    secrets = (TOKEN, 'PRIVATE KEY')

    def setUp(self):
        super().setUp()
        self.gateway = Gateway(self, emulators.start_gcs(self))
        self.gateway.needs_token, self.gateway.grants_token = True, self.is_signed
        url = self.gateway.url
        key = subprocess.check_output(['openssl', 'genrsa'], text=True)
        self.file('key.pem', key)
        account = json.dumps({'type': 'service_account', 'client_email': 'backup@example.test', 'private_key': key,
                              'token_uri': f'{url}/token'})
        os.environ['GOOGLE_APPLICATION_CREDENTIALS'] = self.file('account.json', account)
        self.listed, self.location = f'gcs+{url}/bucket', ['gcs://bucket/own', '--storage-endpoint', url]
        self.backend = backend('gcs', endpoint=f'{url}/storage/v1/', bucket='bucket', prefix=ODD_PREFIX,
                               storage_class='NEARLINE', predefined_acl='private', credentials_blob=account)

    def is_signed(self, _, form):
        """RS256 is deterministic, so this signs the JWT again."""
        signed, _, signature = form['assertion'].rpartition('.')
        claims = json.loads(base64.urlsafe_b64decode(signed.split('.')[1] + '=='))
        wanted = subprocess.check_output(['openssl', 'dgst', '-sha256', '-sign', self.path('key.pem')],
                                         input=signed.encode())
        return base64.urlsafe_b64decode(signature + '==') == wanted and claims['aud'] == f'{self.gateway.url}/token'

    def test_a_node_and_the_command_use_their_role_on_request(self):
        self.gateway.grants_token = lambda headers, _: headers['Metadata-Flavor'] == 'Google'
        self.start_with_keys('--external-storage-role', 'instance')
        self.assert_br_round_trip(backend('gcs', endpoint=self.gateway.url, bucket='bucket'))
        self.assert_error(self.command('create'), 1, 'invalid_grant')
        del os.environ['GOOGLE_APPLICATION_CREDENTIALS']
        self.assert_error(self.command('create'), 1, 'set GOOGLE_APPLICATION_CREDENTIALS')
        self.assert_ok(self.command('create', '--storage-role', 'instance'))


@emulators.required(emulators.AZURITE)
class Azure(BucketContract, test_br_calls.RestoreTest):
    def setUp(self):
        super().setUp()
        port, self.signature = emulators.start_azure(self)
        self.secrets = (TOKEN, AZURE_KEY, self.signature.rpartition('=')[2])
        self.gateway = Gateway(self, port)
        self.gateway.query_for_token = self.signature
        url = f'{self.gateway.url}/account'
        os.environ.update(AZURE_STORAGE_ACCOUNT='account', AZURE_STORAGE_KEY=AZURE_KEY)
        self.listed, self.location = f'azure+{url}/bucket', ['azure://bucket/own', '--storage-endpoint', url]
        self.place = {'endpoint': url, 'bucket': 'bucket', 'prefix': ODD_PREFIX}
        self.backend = backend('azure_blob_storage', **self.place, storage_class='Cool', shared_key=AZURE_KEY)

    def test_signatures_identities_and_applications_take_the_place_of_the_key(self):
        os.environ['AZURE_STORAGE_KEY'] = base64.b64encode(b'wrong').decode()
        self.gateway.grants_token = lambda headers, form: headers['Metadata'] or form['client_secret'] == 'right'
        self.start_with_keys('--external-storage-role', 'instance')
        self.assert_br_round_trip(backend('azure_blob_storage', **self.place))
        self.assert_br_round_trip(backend('azure_blob_storage', **self.place, access_sig=self.signature))
        self.assert_error(self.command('create'), 1, 'HTTP 403', 'AZURE_STORAGE_KEY')
        os.environ['AZURE_STORAGE_SAS_TOKEN'] = self.signature
        self.assert_ok(self.command('create'))
        os.environ.update(AZURE_CLIENT_ID='client', AZURE_TENANT_ID='tenant', AZURE_CLIENT_SECRET='wrong')
        self.assert_error(self.command('verify'), 1, 'invalid_grant')
        os.environ['AZURE_CLIENT_SECRET'] = 'right'
        self.assert_ok(self.command('verify'))
        self.location[0] = 'azure://absent/own'
        self.assert_error(self.command('list'), 1, 'create the container')
