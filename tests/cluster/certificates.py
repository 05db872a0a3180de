"""Certificates for tests, made by openssl."""
import shutil
import subprocess
import time
import unittest

from harness import ClusterTest, wait_until


@unittest.skipUnless(shutil.which('openssl'), 'there is no openssl to make certificates with')
class TlsTest(ClusterTest):
    def openssl(self, *arguments):
        subprocess.run(['openssl', *arguments], check=True, capture_output=True, cwd=self.scratch)

    def authority(self, name):
        self.openssl('req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-days', '2',
                     '-addext', 'keyUsage=keyCertSign,digitalSignature',  # Python 3.13 requires it of a CA.
                     '-subj', f'/CN={name}', '-keyout', f'{name}.key', '-out', f'{name}.pem')
        return self.path(f'{name}.pem')

    def certificate(self, name, authority, host='IP:127.0.0.1', days=2):
        """Options with a certificate for `host`, signed by the authority. With days=0, it has expired."""
        with open(self.path(f'{name}.ext'), 'w', encoding='utf-8') as file:
            file.write(f'subjectAltName={host}\n')
        self.openssl('req', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', f'/CN={name}',
                     '-keyout', f'{name}.key', '-out', f'{name}.csr')
        self.openssl('x509', '-req', '-days', str(days), '-in', f'{name}.csr', '-CA', f'{authority}.pem',
                     '-CAkey', f'{authority}.key', '-CAcreateserial', '-extfile', f'{name}.ext', '-out', f'{name}.pem')
        if days == 0:  # Recent versions of OpenSSL refuse a negative number.
            expiry = int(time.time())
            wait_until('the certificate to expire', lambda: time.time() > expiry + 1.1)
        return ['--tls-cert', self.path(f'{name}.pem'), '--tls-key', self.path(f'{name}.key')]
