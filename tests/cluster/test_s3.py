"""Backups in S3, against a mock that verifies signatures and checksums and pages its listings."""
import json
import os

from certificates import TlsTest
from harness import run
from s3_mock import SECRET, MockAws
from test_backup import SMALL_FILES, BackupTest, rows


class S3(BackupTest, TlsTest):
    def setUp(self):
        super().setUp()
        self.aws = MockAws(self)
        self.folder = 's3://bucket/cluster'

    def use_static_keys(self):
        os.environ.update(AWS_ACCESS_KEY_ID='static', AWS_SECRET_ACCESS_KEY=SECRET)

    def assert_bucket_is_reached(self, *flags):
        self.assert_error(self.backup('list', *flags), 1, 'has no')

    def test_a_backup_survives_empty_pages_object_lock_and_a_request_timeout(self):
        self.use_static_keys()
        at = self.serving().address
        self.put(at, rows('row', 500))
        timeouts = [1, 2]
        self.aws.fault = lambda request: (request.command == 'PUT' and timeouts and timeouts.pop()
                                          and request.refuse(400, 'RequestTimeout'))
        for _ in range(3):
            self.assert_ok(self.backup('create', *SMALL_FILES, at=at))
        self.assertEqual(timeouts, [])
        self.assertEqual(len(self.listed()['backups']), 3)

        before = set(self.aws.objects)
        self.aws.fault = lambda request: 'list-type' in request.query and request.answer(200, '<html>Sign in</html>')
        os.environ['AWS_MAX_ATTEMPTS'] = '1'
        self.assert_error(self.backup('prune', '--keep', '1'), 3, 'not a valid S3 response')
        self.assertLessEqual(before, set(self.aws.objects))
        self.aws.fault = lambda request: False
        self.assertEqual(self.raw_keys(self.restored()), self.raw_keys(at))

    def test_the_standard_variables_select_region_and_endpoint(self):
        self.use_static_keys()
        self.aws.region = 'eu-west-1'
        self.assert_error(self.backup('list'), 1, 'SignatureDoesNotMatch')
        os.environ.update(AWS_DEFAULT_REGION='eu-west-1', AWS_ENDPOINT_URL_S3=self.aws.url,
                          AWS_ENDPOINT_URL=f'{self.aws.url}/other')
        self.assert_bucket_is_reached()
        self.assert_error(run('backup', 'list', 's3://absent/x'), 1, 'NoSuchBucket', 'create the bucket')

    def test_profiles_supply_keys_processes_and_roles(self):
        self.aws.region = 'eu-west-1'
        output = self.file('output', json.dumps({'Version': 1, **self.aws.issue('SessionToken')}))
        os.mkdir(self.path('.aws'))
        self.file('.aws/credentials', f'[default]\naws_access_key_id = static\naws_secret_access_key = {SECRET}\n')
        os.environ['AWS_CONFIG_FILE'] = self.file('config', f'''
            [default]
            region = eu-west-1
            [profile process]
            region = eu-west-1
            credential_process = cat {output}
            [profile role]
            region = eu-west-1
            role_arn = arn:aws:iam::1:role/backup
            source_profile = default''')
        self.assert_bucket_is_reached()
        self.assert_bucket_is_reached('--s3-profile', 'process')
        self.assertNotIn('POST /', self.aws.requests)
        os.environ['AWS_PROFILE'] = 'role'
        self.assert_bucket_is_reached()
        self.assertIn('POST /', self.aws.requests)
        self.assert_error(self.backup('list', '--s3-profile', 'absent'), 2, 'no AWS profile absent')

    def test_roles_are_used_only_on_request(self):
        token = self.file('token', self.aws.identity + '\n')
        os.environ.update(AWS_ROLE_ARN='arn:aws:iam::1:role/backup', AWS_WEB_IDENTITY_TOKEN_FILE=token,
                          AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=token)
        self.assert_error(self.backup('list'), 2, 'AWS_ACCESS_KEY_ID', '--s3-role')
        self.assertEqual(self.aws.requests, [])
        for role, first in (('web-identity', 'POST /'), ('container', 'GET /container'),
                            ('instance', 'PUT /latest/api/token')):
            self.aws.requests.clear()
            self.assert_bucket_is_reached('--s3-role', role)
            self.assertEqual(self.aws.requests[0], first)
        self.aws.identity = 'second'
        self.assert_error(self.backup('list', '--s3-role', 'web-identity'), 1, 'InvalidIdentityToken')

    def test_a_private_authority_needs_the_ca_bundle(self):
        authority = self.authority('ca')
        MockAws(self, tls=self.certificate('server', 'ca')[1::2])
        self.use_static_keys()
        self.assert_error(self.backup('list'), 1, 'AWS_CA_BUNDLE')
        os.environ['AWS_CA_BUNDLE'] = authority
        self.assert_bucket_is_reached()
