"""Emulators of GCS and Azure on loopback, which `scripts/install-deps --emulators` installs, and a gateway to them."""
import base64
import hmac
import http.client
import http.server
import json
import os
import pathlib
import socket
import subprocess
import threading
import time
import unittest
import urllib.parse

from harness import free_port, wait_until

INSTALLED = pathlib.Path(__file__).resolve().parents[2] / 'build/emulators'
FAKE_GCS, AZURITE = INSTALLED / 'fake-gcs-server', INSTALLED / 'node_modules/.bin/azurite-blob'
AZURE_KEY = base64.b64encode(b'the-shared-key-of-the-test-account').decode()
TOKEN = 'the-access-token-of-the-test'


def required(program):
    return unittest.skipUnless(program.exists(), f'there is no {program.name}: scripts/install-deps --emulators')


def _start(test, port, *command, **variables):
    server = test.enterContext(subprocess.Popen(command, env={**os.environ, **variables}, cwd=test.scratch,
                                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    test.addCleanup(server.kill)

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex(('127.0.0.1', port)) == 0
    wait_until(command[0].name, listens)
    return port


def start_gcs(test):
    """Returns the port of a server with the bucket `bucket`."""
    os.makedirs(test.path('gcs/bucket'))
    port = free_port()
    return _start(test, port, FAKE_GCS, '-scheme=http', '-host=127.0.0.1', f'-port={port}', '-backend=memory',
                  f'-data={test.path("gcs")}')


def start_azure(test):
    """Returns the port of a server with the account `account`, and a signature for its container `bucket`."""
    port = free_port()
    _start(test, port, AZURITE, '--blobHost', '127.0.0.1', '--blobPort', str(port), '--inMemoryPersistence',
           '--disableTelemetry', AZURITE_ACCOUNTS=f'account:{AZURE_KEY}')
    grant = {'sp': 'rwdlc', 'ss': 'b', 'srt': 'co', 'st': '2020-01-01', 'se': '2100-01-01', 'sip': '', 'spr': '',
             'sv': '2019-12-12'}
    signed = '\n'.join(['account', *grant.values(), '']).encode()
    grant['sig'] = base64.b64encode(hmac.digest(base64.b64decode(AZURE_KEY), signed, 'sha256'))
    signature = urllib.parse.urlencode({name: value for name, value in grant.items() if value})
    assert _send(port, 'PUT', f'/account/bucket?restype=container&{signature}')[0].status == 201
    return port, signature


def _send(port, method, path, body=None, headers=()):
    connection = http.client.HTTPConnection('127.0.0.1', port)
    connection.request(method, path, body, dict(headers))
    response = connection.getresponse()
    body = response.read()
    connection.close()
    return response, body


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = 'HTTP/1.1'

    def log_message(self, *_):
        pass

    def answer(self, status, body=b'', headers=()):
        lines = [f'{name}: {value}\r\n' for name, value in headers
                 if name.lower() not in ('content-length', 'transfer-encoding')]
        self.wfile.write(f'HTTP/1.1 {status} -\r\n{"".join(lines)}Content-Length: {len(body)}\r\n\r\n'.encode() + body)

    def serve(self):
        gateway, body = self.server, self.rfile.read(int(self.headers.get('Content-Length', 0)))
        if self.path.partition('?')[0].endswith('/token'):
            if not gateway.grants_token(self.headers, dict(urllib.parse.parse_qsl(body.decode()))):
                return self.answer(400, b'{"error": "invalid_grant"}')
            return self.answer(200, json.dumps({'access_token': TOKEN, 'expires_in': 3600}).encode())
        if self.command in ('PUT', 'POST') and gateway.outage_seconds:
            gateway.down_until, gateway.outage_seconds = time.monotonic() + gateway.outage_seconds, 0
        if time.monotonic() < gateway.down_until:
            return self.answer(503)
        if self.headers['Authorization'] == f'Bearer {TOKEN}':
            del self.headers['Authorization']
            self.path += ('&' if '?' in self.path else '?') + gateway.query_for_token
        elif gateway.needs_token:
            return self.answer(401)
        response, body = _send(gateway.port, self.command, self.path, body or None, self.headers.items())
        return self.answer(response.status, body, response.getheaders())

    do_GET = do_PUT = do_POST = do_DELETE = serve


class Gateway(http.server.ThreadingHTTPServer):
    """Passes requests to the server at `port`, and adds what emulators lack: tokens and outages.

    It also takes the place of every token and metadata service for the processes that `test` starts.
    """

    def __init__(self, test, port):
        super().__init__(('127.0.0.1', 0), _Handler)
        self.port, self.url = port, f'http://127.0.0.1:{self.server_port}'
        self.grants_token = lambda headers, form: False
        self.needs_token, self.query_for_token = False, ''
        self.outage_seconds = self.down_until = 0  # An outage begins with the next upload.
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)
        for name in list(os.environ):
            if name.startswith(('AZURE_', 'GOOGLE_')) or name.lower().endswith('_proxy'):
                del os.environ[name]
        os.environ.update(GCE_METADATA_HOST=self.url.removeprefix('http://'), AZURE_AUTHORITY_HOST=self.url,
                          AZURE_POD_IDENTITY_AUTHORITY_HOST=self.url)
