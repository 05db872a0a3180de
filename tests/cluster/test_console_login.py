"""Who may use the web console: TLS on both ports, the login, and its sessions."""
import http.client
import json
import os
import ssl
import subprocess

import harness
from certificates import TlsTest
from features import keyspace_flags, selected, without
from harness import PATIENCE_SECONDS, free_port, run, wait_until

SESSION = '/console/api/session'
DATA = '/console/api/nodes'
USERS = '/console/api/users'


def bearer(token):
    return {'Authorization': 'Bearer ' + token}


def fetch(port, path, tls=None, method='GET', headers=None):
    """Returns the response, with its body as `text`. `tls` is an SSL context, or None for plaintext."""
    if tls is None:
        connection = http.client.HTTPConnection('127.0.0.1', port, timeout=PATIENCE_SECONDS)
    else:
        connection = http.client.HTTPSConnection('127.0.0.1', port, timeout=PATIENCE_SECONDS, context=tls)
    try:
        connection.request(method, path, headers=headers or {})
        response = connection.getresponse()
        response.text = response.read().decode()
        return response
    finally:
        connection.close()


@without('tls', 'access')
class ConsoleLogin(TlsTest):
    def start(self, tls=False, mutual=False, access=False):
        self.status_port = free_port()
        flags = ['--status-listen', f'127.0.0.1:{self.status_port}']
        self.client_flags = []
        if tls:
            ca = ['--tls-ca', self.authority('ca')]
            flags += self.certificate('node', 'ca') + (ca if mutual else [])
            self.client_flags += ca + self.certificate('operator', 'ca')
        if access:
            self.secret = os.urandom(32).hex()
            path = self.file('secret', self.secret + '\n')
            os.chmod(path, 0o600)
            flags += ['--access-control', 'on' if access is True else access, '--secret-file', path]
            self.client_flags += ['--token-file', path]
        self.server = self.serving('data', *flags)

    def browser(self, certificate=None, ca='ca'):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.path(ca + '.pem'))
        if certificate:
            context.load_cert_chain(self.path(certificate + '.pem'), self.path(certificate + '.key'))
        return context

    def access(self, *arguments):
        return self.assert_ok(run('access', *arguments, *self.client_flags, at=self.server.address)).stdout.strip()

    def add_reader(self, name, *scope, token=True):
        self.access('grant', name, 'read', *scope)
        printed = self.access('add-user', name, *(['--token'] if token else []))
        self.access('assign', name, name)
        return printed

    def log_in(self, port, token):
        """Returns the headers that carry the new session."""
        def attempt():
            response = fetch(port, SESSION, self.browser(), 'POST', bearer(token))
            return response.status == 200 and response
        attributes = wait_until('the login', attempt).getheader('Set-Cookie').split('; ')
        self.assertLessEqual({'Secure', 'HttpOnly', 'SameSite=Strict'}, set(attributes))
        self.assertNotIn(token, attributes[0])
        return {'Cookie': 'other=1; ' + attributes[0]}

    def test_by_default_both_ports_serve_the_console_without_a_login(self):
        self.start()
        for port in (self.server.port, self.status_port):
            page = fetch(port, '/console/')
            self.assertEqual(page.status, 200)
            self.assertIn("default-src 'self'", page.getheader('Content-Security-Policy'))
            self.assertEqual(page.getheader('X-Frame-Options'), 'DENY')
            self.assertEqual(fetch(port, DATA).status, 200)
            self.assertEqual(json.loads(fetch(port, SESSION).text), {'user': None, 'can_log_out': False})

    def test_with_tls_only_the_console_leaves_plaintext(self):
        self.start(tls=True, access=True)
        port = self.status_port
        for path in ('/metrics', '/livez', '/status'):
            self.assertEqual(fetch(port, path).status, 200)
            self.assertEqual(fetch(port, path, self.browser()).status, 200)
        for path in ('/', '/console/', DATA + '?a=b'):
            response = fetch(port, path)
            self.assertEqual(response.status, 307)
            self.assertEqual(response.getheader('Location'), f'https://127.0.0.1:{port}{path}')
        for method, path in (('POST', SESSION), ('GET', DATA)):
            response = fetch(port, path, None, method, bearer(self.secret))
            self.assertEqual((response.status, response.getheader('Set-Cookie')), (403, None))
        self.assertEqual(fetch(port, '/', headers={'Host': 'a/b'}).status, 403)

    def test_a_session_lasts_until_logout_or_until_its_user_is_removed(self):
        self.start(tls=True, mutual=True, access=True)
        port, browser = self.status_port, self.browser()
        self.assertEqual(fetch(port, '/console/', browser).status, 200)
        self.assertEqual(fetch(port, DATA, browser).status, 401)
        self.assertEqual(fetch(port, SESSION, browser, 'POST', bearer('wrong')).status, 401)
        self.assertEqual(fetch(port, SESSION, browser, 'POST').status, 400)

        partial = self.add_reader('shop', '--prefix', 'shop/', *keyspace_flags(selected()))
        token = self.add_reader('ada')
        first, second = self.log_in(port, token), self.log_in(port, token)
        self.assertEqual(fetch(port, SESSION, browser, 'POST', bearer(partial)).status, 403)
        self.assertEqual(json.loads(fetch(port, SESSION, browser, headers=first).text),
                         {'user': 'ada', 'can_log_out': True})
        self.assertEqual(fetch(port, DATA, browser, headers=first).status, 200)
        self.assertEqual(fetch(port, '/console/api/settings', browser, headers=second).status, 403)
        self.assertEqual(fetch(port, '/console/api/settings', browser, headers=bearer(self.secret)).status, 200)

        self.assertEqual(fetch(port, SESSION, browser, 'DELETE', first).status, 200)
        self.assertEqual(fetch(port, DATA, browser, headers=first).status, 401)
        self.assertEqual(fetch(port, DATA, browser, headers=second).status, 200)
        self.access('remove-user', 'ada')
        wait_until('the session to end', lambda: fetch(port, DATA, browser, headers=second).status == 401)

        self.add_reader('operator', token=False)
        wait_until('a certificate to identify its user',
                   lambda: '"user":"operator"' in fetch(port, SESSION, self.browser('operator')).text)

    def test_only_administrators_see_the_users(self):
        self.start(tls=True, access=True)
        browser, token = self.browser(), self.add_reader('ada')
        for port in (self.server.port, self.status_port):
            self.assertEqual(fetch(port, USERS, browser).status, 401)
            self.assertEqual(fetch(port, USERS, browser, headers=self.log_in(port, token)).status, 403)
            self.assertEqual(json.loads(fetch(port, USERS, browser, headers=bearer(self.secret)).text), {
                'users': [{'name': 'ada', 'authentication': 'token', 'roles': ['ada']}],
                'roles': [{'name': 'ada', 'grants': [{'right': 'read', 'keyspace': None, 'prefix': ''}]}]})
        self.assertEqual(fetch(self.status_port, USERS).status, 307)

    def test_nobody_sees_the_users_while_access_control_only_audits(self):
        self.start(access='audit')
        self.assertEqual([fetch(self.status_port, path).status for path in (DATA, USERS)], [200, 403])

    def test_the_client_port_keeps_a_session_over_http2_for_the_console_only(self):
        self.start(tls=True, access=True)
        port = self.server.port
        self.assertEqual(fetch(port, DATA, self.browser()).status, 401)
        session = self.log_in(port, self.secret)
        self.assertEqual(fetch(port, '/pd/api/v1/stores', self.browser(), headers=session).status, 401)
        # Browsers send each cookie in a header of its own.
        cookies = [f'-HCookie: {cookie}' for cookie in reversed(session['Cookie'].split('; '))]
        result = subprocess.run(['curl', '-sS', '--noproxy', '*', '--http2', '--cacert', self.path('ca.pem'), *cookies,
                                 '-o', os.devnull, '-w', '%{http_version} %{http_code}',
                                 f'https://127.0.0.1:{port}{DATA}'],
                                capture_output=True, text=True, timeout=PATIENCE_SECONDS)
        self.assert_ok(result, '2 200')

    def test_mutual_tls_without_access_control_needs_a_client_certificate(self):
        self.start(tls=True, mutual=True)
        for method, path in (('GET', DATA), ('POST', SESSION)):
            response = fetch(self.status_port, path, self.browser(), method, bearer('any'))
            self.assertEqual(response.status, 403)
            self.assertIn('client certificate', response.text)
        self.authority('other')
        self.certificate('stranger', 'other')
        for port in (self.status_port, self.server.port):
            self.assertEqual(fetch(port, DATA, self.browser('operator')).status, 200)
            self.assertRaises(OSError, fetch, port, DATA, self.browser('stranger'))
        self.assertRaises(OSError, fetch, self.server.port, DATA, self.browser())

    def test_access_control_without_tls_has_no_login(self):
        self.start(access=True)
        for response in (fetch(self.status_port, DATA), fetch(self.status_port, USERS),
                         fetch(self.status_port, SESSION, None, 'POST', bearer(self.secret))):
            self.assertEqual(response.status, 403)
            self.assertIn('needs TLS', response.text)

    def test_the_status_port_uses_a_reloaded_certificate(self):
        self.start(tls=True)
        self.assertEqual(fetch(self.status_port, DATA, self.browser()).status, 200)
        self.authority('next')
        self.certificate('node', 'next')
        wait_until('the reload', lambda: 'reloaded the TLS certificates' in self.server.output())
        self.assertEqual(fetch(self.status_port, DATA, self.browser(ca='next')).status, 200)
        self.assertEqual(harness.page(self.status_port, '/livez'), b'ok\n')
