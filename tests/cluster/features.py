"""The features that any suite of real processes can run with.

RUTILE_TEST_FEATURES is a comma-separated list of NAMES, or `all`. The cluster and chaos suites read it
here, and the client suites in tests/clients/go/cluster/features.go.
"""
import os
import pathlib
import subprocess

NAMES = ('encryption', 'tls', 'access', 'keyspaces', 'tiny-regions')
TINY_REGION_BYTES = 64 << 10
# Many tests expect their keys in region 2. test_splits.py and the client suites split at keyspaces.
ONE_FIRST_REGION = '--split-keyspaces=off'


def selected():
    """Returns the features that the environment turns on."""
    names = set(filter(None, os.environ.get('RUTILE_TEST_FEATURES', '').split(',')))
    if unknown := names - {*NAMES, 'all'}:
        raise SystemExit(f'RUTILE_TEST_FEATURES: unknown feature {min(unknown)!r}; use all or {", ".join(NAMES)}')
    return set(NAMES) if 'all' in names else names


def keyspace_flags(names):
    """Returns the flags that a command needs to name a key."""
    return ['--keyspace', 'DEFAULT'] if 'keyspaces' in names else []


def without(*names):
    """Decorates a test or a class that must run with these features off, usually because it configures them itself."""
    assert set(names) <= set(NAMES), names

    def mark(test):
        test.features_off = {*names, *getattr(test, 'features_off', ())}
        return test
    return mark


class Features:
    """The keys, flags and environment for one cluster. `hosts` are the IP addresses of its nodes."""

    def __init__(self, names=(), directory=None, hosts=('127.0.0.1',)):
        self.names = set(names)
        self.node_flags = []  # For `rutile serve`.
        self.disk_flags = []  # For commands that read a data directory.
        self.environment = {}  # For clients.
        self._directory = pathlib.Path(directory or '.')
        if 'encryption' in names:
            self.disk_flags = ['--encryption-key-file', self._secret('disk.key')]
            self.node_flags += self.disk_flags
        if 'tls' in names:
            certificate, key = self._certificate(hosts)
            self.node_flags += ['--tls-ca', certificate, '--tls-cert', certificate, '--tls-key', key]
            self.environment.update(RUTILE_TLS_CA=certificate, RUTILE_TLS_CERT=certificate, RUTILE_TLS_KEY=key)
        if 'access' in names:
            secret = self._secret('secret')
            self.node_flags += ['--access-control', 'on', '--secret-file', secret]
            self.environment['RUTILE_TOKEN_FILE'] = secret
        if 'keyspaces' in names:
            self.node_flags += ['--api-version', 'v2', ONE_FIRST_REGION]
            self.environment['RUTILE_API_VERSION'] = 'v2'
        if 'tiny-regions' in names:
            # The regions are spread over several threads of each pool, however few CPUs the machine has.
            self.node_flags += ['--region-bytes', str(TINY_REGION_BYTES), '--processors', '16']

    def _secret(self, name):
        path = self._directory / name
        path.write_text(os.urandom(32).hex() + '\n')
        path.chmod(0o600)
        return str(path)

    def _certificate(self, hosts):
        """Creates one self-signed certificate, which serves as the CA's, the nodes' and the clients'."""
        certificate, key = str(self._directory / 'tls.pem'), str(self._directory / 'tls.key')
        names = ','.join(['DNS:localhost', *(f'IP:{host}' for host in hosts)])
        subprocess.run(['openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes',
                        '-days', '30', '-subj', '/CN=rutile-test', '-addext', f'subjectAltName={names}',
                        '-keyout', key, '-out', certificate], check=True, capture_output=True)
        return certificate, key
