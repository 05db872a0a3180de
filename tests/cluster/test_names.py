"""Names, zones and addresses are checked where they enter a cluster."""
import json
import os

from features import without
from harness import ClusterTest, run, wait_until
from wire import call, fields, message

LATIN_1 = os.fsdecode(b'z\xfcrich')


class Names(ClusterTest):
    def test_a_new_node_refuses_text_that_is_not_printable(self):
        for flag, text, why in (('--zone', LATIN_1, 'z\\xfcrich'), ('--zone', 'a\nb', 'control'),
                                ('--zone', 'z' * 256, 'limit is 255'), ('--name', LATIN_1, 'UTF-8'),
                                ('--name', '\x1b[2J', 'control'), ('--name', 'n' * 256, 'limit is 255'),
                                ('--advertise', f'{LATIN_1}:1', 'UTF-8')):
            with self.subTest(flag=flag, text=text):
                self.assert_error(run('config', 'check', '--data', self.path('data'), flag, text), 2, flag, why)
        self.assert_error(self.refused('--config', self.file('node.toml', 'zone = "a\\u0007"\n')), 2, '--zone')
        self.assertFalse(os.path.exists(self.path('data')), 'a refused start left a directory')
        self.assert_ok(run('config', 'check', '--data', self.path('data'), '--name', 'nœud', '--zone', '東京'))

    def test_an_existing_node_starts_with_such_a_zone_and_shows_it_escaped(self):
        node = self.serving()
        node.kill()
        node.flags = ('--zone', LATIN_1)
        node.start().await_listening()
        self.assertIn("warning: --zone 'z\\xfcrich'", node.output())
        wait_until('the zone', lambda: 'z\\xfcrich' in run('node', 'list', at=node.address).stdout)
        shown = json.loads(self.assert_ok(run('config', 'show', 'zone', '--json', at=node.address)).stdout)
        self.assertEqual(shown['n1']['zone']['value'], 'z\\xfcrich')

    def test_the_join_call_checks_name_and_address(self):
        node = self.serving()
        self.assert_ok(run('put', 'k', 'v', at=node.address))
        for name, address, why in ((b'a\nb', b'127.0.0.1:1', b'control'), (b'n' * 300, b'127.0.0.1:1', b'limit'),
                                   (b'n2', b'', b'host:port'), (b'n2', b'h' * 300 + b':1', b'limit')):
            for store in (0, 77):  # A node first asks for an id, and then joins with it.
                with self.subTest(name=name, address=address, store=store):
                    request = message((1, name), (2, address), (4, 1000), (6, store))
                    self.assertIn(why, fields(call(node.address, '/rutile.Node/Join', request))[1][0])
        self.assertEqual(len(node.status()['members']), 1)

    @without('keyspaces')  # It turns them on itself.
    def test_names_of_users_roles_and_keyspaces_and_keyspace_labels_are_checked(self):
        at = self.serving('data', '--api-version', 'v2').address
        for name in ('a\nb', 'n' * 65):
            self.assert_error(run('access', 'add-user', name, at=at), 2, 'printable ASCII')
            self.assert_error(run('access', 'grant', name, 'read', at=at), 2, 'printable ASCII')

        def create(name, *labels):
            request = message((1, name), *[(2, message((1, key), (2, value))) for key, value in labels])
            return fields(call(at, '/rutile.Node/CreateKeyspace', request)).get(1, [b''])[0]
        self.assertIn(b"invalid keyspace name 'a\\x0ab'", create(b'a\nb'))
        self.assertIn(b'control', create(b'shop', (b'a\n', b'v')))
        self.assertIn(b'16 KiB', create(b'shop', (b'owner', b'v' * 17000)))
        self.assertEqual(create(b'shop', (b'owner', b'sales')), b'')
