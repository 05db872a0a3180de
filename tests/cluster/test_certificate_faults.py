"""Certificates and keys that cannot work get their cause and their remedy."""
import os
import pathlib

from certificates import TlsTest
from features import without
from harness import run, wait_until


@without('tls', 'access')
class Faults(TlsTest):
    def check(self, *flags):
        return run('config', 'check', '--data', self.path('unused'), *flags)

    def joined(self, name, *parts):
        return self.file(name, ''.join(pathlib.Path(self.path(part)).read_text() for part in parts))

    def test_a_key_of_another_algorithm_is_refused_at_a_start_in_a_check_and_at_a_reload(self):
        ca, good = self.authority('ours'), self.certificate('node', 'ours')
        self.openssl('genrsa', '-out', 'old.key', '2048')
        wrong = (*good[:2], '--tls-key', self.path('old.key'))
        for result in (self.check(*wrong), self.refused(*wrong), run('get', 'k', *wrong, at='127.0.0.1:1')):
            self.assert_error(result, 2, 'old.key', 'whose key is EC while this one is RSA')
        self.assert_error(self.check('--tls-cert', self.joined('reversed.pem', 'ours.pem', 'node.pem'), *good[2:]), 2,
                          'belongs to a later certificate')
        node = self.serving('data', *good)
        os.replace(self.path('old.key'), self.path('node.key'))
        wait_until('a warning', lambda: 'does not match the certificate' in node.output())
        self.assert_ok(run('put', 'k', 'v', '--tls-ca', ca, at=node.address))

    def test_an_incomplete_chain_names_the_missing_issuer(self):
        root = self.authority('root')
        self.openssl('req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-days', '2',
                     '-CA', 'root.pem', '-CAkey', 'root.key', '-subj', '/CN=middle', '-keyout', 'middle.key',
                     '-out', 'middle.pem')
        bare = self.certificate('node', 'middle')
        whole = ('--tls-cert', self.joined('chain.pem', 'node.pem', 'middle.pem'), *bare[2:])
        peers = ('--listen', '127.0.0.1:1', '--join', '127.0.0.1:2')
        self.assert_error(self.check(*peers, *bare, '--tls-ca', root), 2, 'incomplete', 'CN=middle', 'append')
        self.assert_error(self.check(*peers, *bare, '--tls-ca', self.path('middle.pem')), 2, 'not its issuer CN=root')
        self.assert_ok(self.check(*peers, *whole, '--tls-ca', root))
        self.assertIn('CN=middle', self.assert_ok(self.check(*bare, '--tls-ca', root)).stderr)

        def get(node, *flags):
            return run('get', 'k', '--timeout', '1s', '--tls-ca', root, *flags, at=node.address).stderr
        self.assertIn('the issuer CN=middle is neither', get(self.serving('bare', *bare)))
        self.assertIn('append any intermediate CAs', get(self.serving('whole', *whole, '--tls-ca', root), *bare))

    def test_a_wildcard_that_cannot_match_is_explained(self):
        self.authority('ours')
        for name, host, words in (('*.tikv-peer', 'n1.tikv-peer', 'needs two labels after the *'),
                                  ('*.ns.svc', 'n1.tikv-peer.ns.svc', 'this host needs *.tikv-peer.ns.svc'),
                                  ('*.example.com', 'example.com', 'does not match the domain itself'),
                                  ('*.*.example.com', 'a.b.example.com', 'only the first label'),
                                  ('*.0.0.1', '127.0.0.1', 'never matches an IP address'),
                                  ('127.0.0.1', '127.0.0.1', 'must be listed as IP:127.0.0.1')):
            with self.subTest(name):
                flags = self.certificate('node', 'ours', f'DNS:other.example,DNS:{name}')
                self.assert_error(self.check('--advertise', f'{host}:20160', *flags), 2, words)
