"""Who may do what: tokens, certificates, roles, and the audit log."""
import pathlib

from certificates import TlsTest
from features import without
from followers import Background
from harness import endpoints, free_port, page, run, wait_until

DENIED = 'access denied'


@without('access')
class Access(TlsTest):
    def setUp(self):
        super().setUp()
        self.secret = self.file('secret', 'the-secret-of-this-cluster\n')
        self.root = ('--token-file', self.secret)
        self.guarded = ('--access-control', 'on', '--secret-file', self.secret)

    def administer(self, *words):
        return self.assert_ok(run(*words, *self.root, at=self.at))

    def user(self, name, right, *keys):
        """Options with the token of a new user, who has a role of that name."""
        token = self.administer('access', 'add-user', name, '--token').stdout
        self.administer('access', 'grant', name, right, *keys)
        self.administer('access', 'assign', name, name)
        return '--token-file', self.file(f'{name}.token', token)

    def assert_denied(self, *words, stdin='', why=DENIED):
        self.assert_error(run(*words, at=self.at, stdin=stdin), 1, DENIED, why)

    @without('keyspaces', 'tls')  # It tests callers without any identity, and grants outside keyspaces.
    def test_users_have_the_rights_of_their_roles_on_all_nodes(self):
        nodes = self.serving_cluster(*self.guarded)
        self.at = endpoints(nodes)
        self.administer('put', 'pay/1', '100')
        clerk, reader = self.user('clerk', 'write', '--prefix', 'shop/'), self.user('reader', 'read')

        self.assert_denied('get', 'pay/1', why='provide a token')
        self.assert_denied('get', 'pay/1', '--token-file', self.file('wrong', 'x' * 64), why='no user has this token')
        self.assert_ok(run('put', 'shop/1', 'v', *clerk, at=self.at))
        self.assert_ok(run('scan', 'shop/', 'shop0', *clerk, at=self.at), 'shop/1\tv\n')
        self.assert_ok(run('txn', *clerk, at=self.at, stdin='put shop/t 1\nget shop/t\n'))
        self.assert_ok(run('get', 'pay/1', *reader, at=self.at), '100\n')
        for words in (('get', 'pay/1'), ('scan', 'shop/'), ('scan', 'shop0', '--reverse'), ('put', 'shop', 'v'),
                      ('delete-range', 'shop/', 'z'), ('cas', 'pay/1', '0', '--expect', '100'),
                      ('access', 'assign', 'clerk', 'reader'), ('config', 'set', 'log-level', 'warn'),
                      ('backup', 'create', self.path('loot')), ('region', 'split', '2', '--at', 'q'),
                      ('status',), ('node', 'drain', 'n1'), ('gc',)):
            with self.subTest(words=words):
                self.assert_denied(*words, *clerk, why="user 'clerk' lacks")
        self.assert_denied('batch-put', '-', *clerk, stdin='shop/2\tv\nz\tv\n', why='"z"')
        self.assert_error(run('txn', *clerk, at=self.at, stdin='begin\nput shop/u 1\nput z 1\ncommit\n'), 2, DENIED)
        self.assert_denied('delete', 'pay/1', *reader)
        self.assertEqual(self.administer('scan').stdout, 'pay/1\t100\nshop/1\tv\n')

        for node in nodes:
            node.kill()
        for node in nodes[1:]:
            node.start().await_listening()
        self.assert_ok(run('get', 'shop/1', *clerk, at=self.at), 'v\n')
        self.assertIn('role clerk: write, prefix shop/', self.administer('access', 'show').stdout)
        self.administer('access', 'remove-user', 'reader')
        self.assert_denied('get', 'pay/1', *reader)

    @without('keyspaces', 'tls')
    def test_an_idle_follower_fails_when_it_loses_its_rights(self):
        source, self.at = self.serving('source').address, self.serving('data', *self.guarded).address
        copy = Background(self, 'copy', '--from', source, '--to', self.at, '--keys', 'txn', '--follow', '--json',
                          '--state', self.path('state'), '--to-token-file', self.user('copier', 'write')[1])
        copy.await_line('following')
        self.administer('access', 'unassign', 'copier', 'copier')
        self.assert_error(copy.finish(), 1, DENIED)

    @without('keyspaces')
    def test_rights_to_a_keyspace(self):
        self.at = self.serving('data', '--api-version', 'v2', *self.guarded).address
        for name in ('shop', 'bank'):
            self.administer('keyspace', 'create', name)
        tenant = self.user('tenant', 'write', '--keyspace', 'shop')
        self.assert_ok(run('put', 'k', 'v', '--keyspace', 'shop', *tenant, at=self.at))
        self.assert_ok(run('scan', '--keyspace', 'shop', *tenant, at=self.at), 'k\tv\n')
        self.assert_ok(run('txn', '--keyspace', 'shop', *tenant, at=self.at, stdin='put t 1\nscan\n'))
        self.assert_denied('get', 'k', '--keyspace', 'bank', *tenant)
        self.assert_denied('keyspace', 'create', 'more', *tenant)

    @without('tls')
    def test_users_are_known_by_their_certificates(self):
        ca = ('--tls-ca', self.authority('ours'))
        self.at = self.serving('data', *self.certificate('node', 'ours'), *ca, *self.guarded).address
        ada, bob = ((*self.certificate(name, 'ours'), *ca) for name in ('ada', 'bob'))
        self.root += bob
        self.administer('access', 'add-user', 'ada', '--token')
        self.assertIn('no longer authenticate by token', self.administer('access', 'add-user', 'ada').stderr)
        self.administer('access', 'grant', 'operator', 'admin')
        self.administer('access', 'assign', 'ada', 'operator')
        self.assert_ok(run('put', 'k', 'v', *ada, at=self.at))
        self.assert_ok(run('backup', 'create', self.path('backups'), *ada, at=self.at))
        self.assert_denied('get', 'k', *bob, why="certificate for 'bob'")

    def test_only_nodes_with_the_secret_join(self):
        self.at = self.serving('first', *self.guarded).address
        self.assert_error(self.refused('--join', self.at), 1, '--secret-file')
        self.assert_error(self.refused('--access-control', 'on'), 2, '--secret-file')
        joined = self.serving('second', '--join', self.at, *self.guarded, name='n2')
        self.administer('put', 'k', 'v')
        self.assert_ok(run('get', 'k', *self.root, at=joined.address), 'v\n')

    @without('tls')  # A certificate would identify the caller without any token.
    def test_a_lost_secret_is_replaced_on_all_nodes_at_once(self):
        nodes = self.serving_cluster(*self.guarded)
        self.at = endpoints(nodes)
        self.administer('put', 'k', 'v')
        reader = self.user('reader', 'read')
        old = self.file('old', pathlib.Path(self.secret).read_text())
        for node in nodes:
            node.kill()
        self.file('secret', 'the-new-secret-of-this-cluster\n')
        for node in nodes:
            node.start()
        for node in nodes:
            node.await_listening()
        self.assert_ok(run('get', 'k', *reader, at=self.at), 'v\n')
        self.administer('access', 'show')
        self.assert_denied('get', 'k', '--token-file', old)

    @without('keyspaces', 'tls')  # It tests callers without any identity.
    def test_a_cluster_that_serves_is_audited_and_then_closed(self):
        audit, port = pathlib.Path(self.path('audit')), free_port()
        node = self.serving('data', '--secret-file', self.secret, '--audit-log', str(audit),
                            '--status-listen', f'127.0.0.1:{port}')
        self.at = node.address
        self.administer('config', 'set', 'access-control', 'audit')
        self.assert_ok(run('put', 'k', 'a value', at=self.at))
        clerk = self.user('clerk', 'read', '--prefix', 'shop/')
        self.assert_error(run('config', 'set', 'access-control', 'on', at=self.at), 2, 'show the secret')
        self.administer('config', 'set', 'access-control', 'on')
        self.assert_denied('get', 'k', *clerk)
        self.assertNotIn(b'rutile_access_denied_total 0\n', page(port, '/metrics'))

        wait_until('the refusal to be written', lambda: 'audit: refused' in audit.read_text())
        lines = audit.read_text().splitlines()
        for words in (('would be refused', 'RawPut'), ('administration', 'ChangeAccess', 'clerk'),
                      ('audit: refused', 'clerk', 'RawGet', '127.0.0.1:')):
            self.assertTrue(any(all(word in line for word in words) for line in lines), (words, lines))
        for private in ('a value', 'the-secret', pathlib.Path(clerk[1]).read_text().strip()):
            self.assertNotIn(private, audit.read_text() + node.output())
        node.kill()
        node.start().await_listening()
        self.assert_denied('get', 'k')
