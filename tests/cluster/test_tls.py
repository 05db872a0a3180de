"""Connections with TLS: nodes, clients and commands."""
import os
import socket
import ssl
import subprocess

from certificates import TlsTest
from features import without
from harness import command, endpoints, run, wait_until


@without('tls')
class Tls(TlsTest):
    def test_a_node_with_other_settings_does_not_join(self):
        ca = ['--tls-ca', self.authority('ours')]
        ours = [*self.certificate('node', 'ours'), *ca]
        encrypted, plain = self.serving('encrypted', *ours), self.serving('plain')
        self.assert_error(self.refused('--join', encrypted.address), 1, 'if the cluster uses TLS', '--tls-cert')
        self.assert_error(self.refused('--join', plain.address, *ours), 1, 'does not seem to use TLS', 'none if they do not use TLS')
        self.serving('data', '--join', encrypted.address, *ours, name='n2')

    @without('access')
    def test_a_command_with_a_long_timeout_names_a_mismatch_at_once(self):
        tls = ['--tls-ca', self.authority('ours'), *self.certificate('node', 'ours')]
        encrypted, plain = self.serving('encrypted', *tls).address, self.serving('plain').address
        migrate = ('migrate', 'start', '--keys', 'raw', '--dir', self.path('migration'))
        for words, flag, why in [
                ((*migrate, '--from', plain, '--to', encrypted), '--to', 'it may require TLS'),
                (('backup', 'create', self.path('backup'), '--endpoint', encrypted), '--endpoint',
                 'it may require TLS'),
                (('get', 'k', '--endpoint', plain, *tls), '--endpoint', 'does not seem to use TLS')]:
            with subprocess.Popen(command(*words, '--timeout-ms', '90s'), stderr=subprocess.PIPE, text=True) as process:
                first_line = process.stderr.readline()
                process.kill()
            self.assertRegex(first_line, f'^warning: {flag}: .*{why}.*; retrying for up to 90 s$')

    def test_tls_can_be_turned_on_node_by_node(self):
        nodes = self.serving_cluster()
        at = endpoints(nodes)
        self.assert_ok(run('put', 'k', 'v', at=at))
        tls = ['--tls-ca', self.authority('ours'), *self.certificate('node', 'ours')]
        for node in nodes:
            node.stop()
            node.flags = (*node.flags, *tls)
            node.start().await_listening()
        wait_until('a healthy cluster', lambda: run('status', *tls, at=at).returncode == 0)
        self.assert_ok(run('get', 'k', *tls, at=at), 'v\n')

    def test_peers_wait_for_a_slow_handshake(self):
        nodes = self.serving_cluster('--tls-ca', self.authority('ours'), *self.certificate('node', 'ours'))
        nodes[2].kill()
        host, port = nodes[2].address.split(':')
        with socket.create_server((host, int(port))) as overloaded:
            overloaded.settimeout(60)

            def next_client_outwaits_a_ping():
                with overloaded.accept()[0] as connection:
                    connection.settimeout(4)
                    try:
                        while connection.recv(4096):
                            pass
                    except TimeoutError:
                        return True
                return False
            wait_until('a patient handshake', next_client_outwaits_a_ping)

    def test_a_cluster_of_which_all_connections_are_encrypted(self):
        ca = ['--tls-ca', self.authority('ours')]
        self.authority('others')
        nodes = self.cluster(*self.certificate('node', 'ours'), *ca)
        for node in nodes:
            node.start()
        for node in nodes:
            node.await_listening()
        at = endpoints(nodes)
        user = [*self.certificate('user', 'ours', 'DNS:user'), *ca]

        self.assert_ok(run('put', 'k', 'v', *user, at=at))
        self.assert_ok(run('get', 'k', *user, at=at), 'v\n')
        self.assert_ok(run('txn', *user, at=at, stdin='begin\nput a 1\nput b 2\ncommit\n'))
        self.assert_ok(run('txn', *user, at=at, stdin='scan a c\n'), 'a\t1\nb\t2\n')
        wait_until('a healthy cluster', lambda: run('status', *user, at=at).returncode == 0)
        self.assert_ok(run('gc', *user, at=at))

        # Who shows nothing, something of others, or speaks no TLS, is not served; and says why.
        def assert_refused(why, *flags):
            def said():  # As soon as the node's answer comes in the time that is given.
                result = run('get', 'k', '--timeout-ms', '500', *flags, at=at)
                self.assert_error(result, 3)
                return why in result.stderr
            wait_until(f'an error with "{why}"', said)

        assert_refused('certificate required', *ca)
        stranger = self.certificate('stranger', 'others')
        assert_refused('unknown ca', *stranger, *ca)
        assert_refused('unable to get local issuer certificate', *user[:4], '--tls-ca', self.path('others.pem'))
        assert_refused('it may require TLS')

        # A node that is not one of them has no say.
        nodes[2].stop()
        nodes[2].flags = (*nodes[2].flags[:2], *stranger, *ca)
        nodes[2].start().await_listening()
        self.assert_ok(run('put', 'k', 'w', *user, at=endpoints(nodes[:2])))
        # A node rarely repeats this warning, and has already logged it for the refused connection to n3.
        nodes[0].kill()
        nodes[0].start()
        wait_until('why nobody talks to it', lambda: 'unable to get local issuer certificate' in nodes[0].output())
        self.assertIn('cannot be reached', nodes[0].output())

    def test_files_of_no_use_are_said_before_anything_is_done(self):
        self.authority('ours')
        self.authority('others')
        good = self.certificate('node', 'ours')
        absent = self.path('absent.pem')
        for flags, words in [((*good[:2], '--tls-key', absent), (absent, 'No such file', 'name a file in PEM')),
                             ((*good[:2], '--tls-key', self.path('others.key')), ('others.key', 'does not match')),
                             (good[:2], ('has no key',)),
                             (('--tls-ca', self.path('ours.pem')), ('needs a certificate',))]:
            self.assert_error(self.refused(*flags), 2, 'TLS', *words)
        self.assert_error(run('get', 'k', '--tls-ca', absent, at='127.0.0.1:1'), 2, absent, 'name a file in PEM')
        self.assert_error(run('status', *good[:2], at='127.0.0.1:1'), 2, 'has no key')

    def test_certificates_that_nobody_would_trust(self):
        self.authority('ours')
        for flags, words in (
                (self.certificate('old', 'ours', days=0), ('old.pem has expired on', 'have a new one signed')),
                (self.certificate('other', 'ours', 'DNS:a.example'), ('is not for 127.0.0.1', 'DNS:a.example'))):
            with self.subTest(flags=flags):
                self.assert_error(self.refused(*flags), 2, 'TLS', *words)
                self.assert_error(self.refused('--check-config', *flags), 2, 'TLS', *words)
        with open(self.path('ours.pem'), 'rb') as file:
            marked = b'\xef\xbb\xbf' + file.read()
        with open(self.path('marked.pem'), 'wb') as file:
            file.write(marked)
        self.assert_error(self.refused(*self.certificate('node', 'ours'), '--tls-ca', self.path('marked.pem')), 2,
                          'marked.pem', 'byte-order mark')

    def test_without_a_ca_clients_need_no_certificate(self):
        ca = self.authority('ours')
        node = self.serving('data', *self.certificate('node', 'ours'), '--gc-interval-ms', '0')
        self.assert_ok(run('put', 'k', 'v', '--tls-ca', ca, at=node.address))
        self.assert_ok(run('get', 'k', '--tls-ca', ca, at=node.address), 'v\n')

    def test_a_node_takes_new_certificates_while_it_runs(self):
        ca = self.authority('ours')
        node = self.serving('data', *self.certificate('node', 'ours'))

        def shown():
            context = ssl.create_default_context(cafile=ca)
            context.set_alpn_protocols(['h2'])
            with socket.create_connection(('127.0.0.1', node.port)) as plain:
                with context.wrap_socket(plain, server_hostname='127.0.0.1') as connection:
                    return dict(part[0] for part in connection.getpeercert()['subject'])['commonName']

        def install(name):
            for kind in ('pem', 'key'):
                os.replace(self.path(f'{name}.{kind}'), self.path(f'node.{kind}'))

        self.certificate('expired', 'ours', days=0)
        install('expired')
        wait_until('a warning', lambda: 'has expired on' in node.output())
        self.assertEqual(shown(), 'node')

        self.certificate('renewed', 'ours')
        install('renewed')
        wait_until('the new certificate', lambda: shown() == 'renewed')
        self.assert_ok(run('put', 'k', 'v', '--tls-ca', ca, at=node.address))

    def test_a_node_that_listens_beyond_the_machine_without_tls_says_so(self):
        self.authority('ours')
        for name, host, flags, warns in (('near', '127.0.0.1', [], False),
                                         ('far', '0.0.0.0', ['--log-level', 'error'], True),
                                         ('safe', '0.0.0.0', self.certificate('node', 'ours'), False)):
            node = self.node(name, host=host)
            node.flags = ('--advertise', node.address, *flags)
            for _ in range(2):
                self.assertEqual('without TLS' in node.start().await_listening().output(), warns, name)
                node.stop()
