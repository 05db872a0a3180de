"""S3, STS and the metadata services of containers and instances, all on one loopback port."""
import base64
import hashlib
import hmac
import http.server
import itertools
import json
import os
import re
import ssl
import threading
import time
import urllib.parse
from unittest import mock

SECRET = 'secret/of+every=key'
INSTANCE_ROLES = '/latest/meta-data/iam/security-credentials/'


def isolate_from_aws(test, url):
    """Hides the user's AWS settings and proxies from a ClusterTest, and points every endpoint at `url`."""
    kept = {name: value for name, value in os.environ.items()
            if not name.startswith('AWS_') and not name.lower().endswith('_proxy')}
    test.enterContext(mock.patch.dict(
        os.environ, kept, clear=True, HOME=test.scratch, AWS_ENDPOINT_URL=url, AWS_ENDPOINT_URL_STS=url,
        AWS_EC2_METADATA_SERVICE_ENDPOINT=url, AWS_CONTAINER_CREDENTIALS_FULL_URI=f'{url}/container'))


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = 'HTTP/1.1'

    def log_message(self, *_):
        pass

    def answer(self, status, body=b''):
        body = body.encode() if isinstance(body, str) else body
        self.wfile.write(b'HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s' % (status, len(body), body))
        return True

    def refuse(self, status, code):
        return self.answer(status, f'<Error><Code>{code}</Code></Error>')

    def serve(self):
        self.url = urllib.parse.urlsplit(self.path)
        self.query = dict(urllib.parse.parse_qsl(self.url.query))
        self.body = self.rfile.read(int(self.headers.get('Content-Length', 0)))
        self.server.requests.append(f'{self.command} {self.path}')
        if self.command == 'POST':
            self.serve_sts()
        elif self.path.startswith(('/latest/', '/container')):
            self.serve_metadata()
        elif not self.server.fault(self) and not self.refuse_signature('s3'):
            self.serve_bucket()

    do_GET = do_PUT = do_POST = do_DELETE = serve

    def refuse_signature(self, service):
        key, scope, names, signature = re.fullmatch(
            r'AWS4-HMAC-SHA256 Credential=(\w+)/(\S+), SignedHeaders=(\S+), Signature=(\w+)',
            self.headers['Authorization']).groups()
        query = urllib.parse.urlencode(sorted(self.query.items()), quote_via=urllib.parse.quote)
        canonical = '\n'.join([self.command, self.url.path, query,
                               *(f'{name}:{self.headers[name]}' for name in names.split(';')), '', names,
                               hashlib.sha256(self.body).hexdigest()])
        signed = f'AWS4-HMAC-SHA256\n{self.headers["x-amz-date"]}\n{scope}\n'
        digest = f'AWS4{SECRET}'.encode()
        for part in (scope[:8], self.server.region, service, 'aws4_request',
                     signed + hashlib.sha256(canonical.encode()).hexdigest()):
            digest = hmac.digest(digest, part.encode(), 'sha256')
        if digest.hex() != signature:
            return self.refuse(403, 'SignatureDoesNotMatch')
        if key not in self.server.tokens:
            return self.refuse(403, 'InvalidAccessKeyId')
        return self.server.tokens[key] != self.headers.get('x-amz-security-token') and self.refuse(400, 'ExpiredToken')

    def serve_bucket(self):
        _, bucket, key = self.url.path.split('/', 2)
        objects = self.server.objects
        if bucket != 'bucket':
            self.refuse(404, 'NoSuchBucket')
        elif 'list-type' in self.query:
            self.serve_listing()
        elif self.command == 'DELETE':
            objects.pop(key, None)
            self.answer(204)
        elif self.command == 'GET' and 'Range' in self.headers and key in objects:
            first, last = map(int, self.headers['Range'].removeprefix('bytes=').split('-'))
            self.answer(206, objects[key][first:last + 1])
        elif self.command == 'GET':
            self.answer(200, objects[key]) if key in objects else self.refuse(404, 'NoSuchKey')
        elif self.headers.get('Content-MD5') != base64.b64encode(hashlib.md5(self.body).digest()).decode():
            self.refuse(400, 'InvalidRequest')  # As a bucket with Object Lock does.
        else:
            objects[key] = self.body
            self.answer(200)

    def serve_listing(self):
        """The first page is empty, as it can be behind delete markers. Later ones have two keys."""
        token = self.query.get('continuation-token')
        after = token.removeprefix('+/= ') if token else ''
        keys = sorted(key for key in list(self.server.objects) if key.startswith(self.query['prefix']) and key > after)
        page = keys[:2] if token else []
        more = f'<NextContinuationToken>+/= {page[-1] if page else "!"}</NextContinuationToken>'
        self.answer(200, f'<ListBucketResult><IsTruncated>{str(page != keys).lower()}</IsTruncated>'
                    + ''.join(f'<Contents><Key>{key}</Key></Contents>' for key in page)
                    + f'{more if page != keys else ""}</ListBucketResult>')

    def serve_sts(self):
        form = dict(urllib.parse.parse_qsl(self.body.decode()))
        action = form['Action']
        if action == 'AssumeRole' and self.refuse_signature('sts'):
            return
        if action == 'AssumeRoleWithWebIdentity' and form['WebIdentityToken'] != self.server.identity:
            self.answer(400, '<ErrorResponse><Error><Code>InvalidIdentityToken</Code></Error></ErrorResponse>')
            return
        fields = ''.join(f'<{name}>{value}</{name}>' for name, value in self.server.issue('SessionToken').items())
        self.answer(200, f'<{action}Response><{action}Result><Credentials>{fields}</Credentials>'
                         f'</{action}Result></{action}Response>')

    def serve_metadata(self):
        header = 'Authorization' if self.path == '/container' else 'x-aws-ec2-metadata-token'
        if (self.command, self.path) == ('PUT', '/latest/api/token'):
            self.answer(200, self.server.identity)
        elif self.headers.get(header) != self.server.identity:
            self.answer(401)
        elif self.path == INSTANCE_ROLES:
            self.answer(200, 'role')
        elif self.path in ('/container', INSTANCE_ROLES + 'role'):
            self.answer(200, json.dumps(self.server.issue('Token')))
        else:
            self.answer(404)


class MockAws(http.server.ThreadingHTTPServer):
    """Has the bucket `bucket`, and serves until `test` ends. `tls` is the paths of a certificate and its key."""

    def __init__(self, test, tls=None):
        super().__init__(('127.0.0.1', 0), Handler)
        self.objects = {}
        self.requests = []
        self.region = 'us-east-1'
        self.tokens = {'static': None}  # The session token of each valid access key.
        self.identity = 'first'  # What a client must present to get temporary credentials.
        self.fault = lambda request: False  # May answer a request to S3 instead, and then returns True.
        self._serials = itertools.count()
        self.url = f'{"https" if tls else "http"}://127.0.0.1:{self.server_port}'
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)
        isolate_from_aws(test, self.url)

    def issue(self, token_field):
        key = f'temporary{next(self._serials)}'
        self.tokens[key] = f'token-of-{key}'
        return {'AccessKeyId': key, 'SecretAccessKey': SECRET, token_field: self.tokens[key],
                'Expiration': time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(time.time() + 3600))}

    def expire_sessions(self):
        self.tokens = {key: token and 'expired' for key, token in self.tokens.items()}
