"""A cluster that follows another one, and the two ways to fail over to it."""
import json
import signal

from features import NAMES, without
from followers import ACCOUNTS, Background, Bank, commit, commit_enough_for_an_sst, destroy_range, total
from harness import endpoints, free_port, run, side_flags, wait_until
from test_backup import BackupTest, rows
from test_statistics import pd


class StandbyTest(BackupTest):
    def await_following(self, standby, *flags):
        wait_until('the first copy', lambda: 'follows' in run('job', 'list', *flags, at=standby).stdout)

    def checkpoint_ms(self, standby):
        return json.loads(run('job', 'list', '--json', at=standby).stdout)['jobs'][0]['checkpoint_ms']

    def await_equal(self, primary, standby):
        def keys(at):
            return self.txn_keys(at), self.raw_keys(at)
        wait_until('equal keys', lambda: keys(primary) == keys(standby))

    def accounts(self, at):
        return dict(line.split('\t') for line in self.txn_keys(at).splitlines() if line.startswith('account/'))


class Failover(StandbyTest):
    def test_a_switch_loses_nothing_and_reverses_the_direction(self):
        node = self.serving('primary')
        primary, standby = node.address, self.serving('standby').address
        self.put(primary, rows('row', 500))
        commit_enough_for_an_sst(primary, 'big')
        self.assert_error(run('standby', 'start', '--primary', standby, at=standby), 2, 'same cluster')
        for flags in ((), ('--overwrite',)):
            self.assert_error(run('standby', 'start', '--primary', standby, *flags, at=primary), 1, 'has none')
        self.assert_error(run('standby', 'promote', at=standby), 1, 'not a standby')
        self.assert_ok(run('standby', 'start', '--primary', primary, at=standby))
        self.assertIn('fenced for a standby', run('put', 'key', '1', at=standby).stderr)
        self.assert_error(run('fence', 'lift', 'standby', at=standby), 1, 'promote')
        self.await_following(standby)
        self.assert_ok(run('delete-range', 'row00100', 'row00200', at=primary))
        destroy_range(node, 'big010', 'big020')
        self.assert_ok(run('put', 'expiring', '1', '--ttl', '1h', at=primary))
        self.await_equal(primary, standby)
        self.assertRegex(self.raw_keys(standby, '--prefix', 'expiring', '--ttl'), r'\t3[0-6]\d\d\n')

        self.assert_ok(run('job', 'pause', 'standby', at=standby))
        for flags in ((), ('--dry-run',)):
            self.assert_error(run('standby', 'switch', *flags, at=standby), 1, 'paused', 'nothing was changed')
        self.assert_ok(run('job', 'resume', 'standby', at=standby))
        bank = Bank(self, primary)
        bank.await_transfers()
        self.assertIn('has lost none', self.assert_ok(run('standby', 'switch', at=standby)).stdout)
        bank.stop()
        expected = dict(bank.opening)
        for _, writes in sorted(bank.acknowledged, key=lambda transfer: transfer[0]):
            expected.update(writes)
        self.assertEqual(self.accounts(standby), expected)
        self.assertIn('fenced for a standby', run('put', 'key', '1', at=primary).stderr)
        commit(standby, 'put after 1')
        self.assert_ok(run('put', 'after', '1', at=standby))
        self.await_equal(standby, primary)
        self.assert_ok(run('standby', 'switch', at=primary))
        commit(primary, 'put back 1')
        self.await_equal(primary, standby)
        self.assertIn('standby-', str(pd(node, 'gc/safepoint')))
        self.assertEqual(self.assert_ok(run('job', 'cancel', 'standby', at=standby)).stderr, '')
        self.assertNotIn('standby-', str(pd(node, 'gc/safepoint')))

    def test_a_promotion_without_the_primary_has_whole_transactions_up_to_the_time_that_it_names(self):
        node, nodes = self.serving('primary'), self.serving_cluster()
        standby = endpoints(nodes)
        bank = Bank(self, node.address)
        self.assert_ok(run('standby', 'start', '--primary', node.address, at=standby))
        self.await_following(standby)
        runner = json.loads(run('job', 'list', '--json', at=standby).stdout)['jobs'][0]['node']
        next(one for one in nodes if one.name == runner).kill()
        marker = commit(node.address, 'put marker 1')
        wait_until('another runner', lambda: 'marker' in run('txn', at=standby, stdin='scan\n').stdout)
        node.kill()
        self.assert_error(run('standby', 'switch', '--timeout', '1s', at=standby), 3, 'standby promote')
        promoted = json.loads(self.assert_ok(run('standby', 'promote', '--json', at=standby)).stdout)
        accounts = self.accounts(standby)
        self.assertEqual((len(accounts), total(accounts)), (len(ACCOUNTS), Bank.TOTAL))
        self.assertGreater(int(promoted['timestamp']) + (5000 << 18), marker)
        commit(standby, 'put new 1')

        node.start().await_serving()
        bank.stop()
        commit(node.address, 'put diverged 1')
        self.assert_error(run('standby', 'start', '--primary', standby, at=node.address), 1, '--overwrite')
        overwrite = ('standby', 'start', '--primary', standby, '--overwrite')
        self.assertIn('replace its keys', self.assert_ok(run(*overwrite, '--dry-run', at=node.address)).stdout)
        self.assert_ok(run('put', 'unfenced', '1', at=node.address))
        self.assertIn('standby-', str(pd(node, 'gc/safepoint')))
        self.assert_ok(run(*overwrite, at=node.address))
        self.assertNotIn('standby-', str(pd(node, 'gc/safepoint')))
        self.await_equal(standby, node.address)
        for one in nodes:
            one.kill()
        canceled = self.assert_ok(run('job', 'cancel', 'standby', '--timeout', '2s', at=node.address))
        self.assertIn("the primary's GC stays held back", canceled.stderr)

    def test_the_keys_of_an_unfinished_job_stay_fenced_after_a_promotion(self):
        node, standby, source = self.serving('primary'), self.serving('standby').address, self.serving('source').address
        self.assert_ok(run('standby', 'start', '--primary', node.address, at=standby))
        self.await_following(standby)
        commit(source, 'put app/a 1')
        migration = Background(self, 'migrate', 'start', '--from', source, '--to', node.address, '--keys', 'txn',
                               '--prefix', 'app/', *side_flags(), '--dir', self.path('migration'))
        wait_until('the copy', lambda: self.txn_keys(standby))
        migration.stop(signal.SIGKILL)
        self.assert_error(run('standby', 'switch', '--dry-run', at=standby), 1, 'fenced for the migration')
        marker = commit(node.address, 'put marker 1') >> 18
        wait_until('a later checkpoint', lambda: self.checkpoint_ms(standby) > marker + 1000)
        node.kill()
        self.assertIn('may be half changed', self.assert_ok(run('standby', 'promote', at=standby)).stderr)
        self.assertIn('fenced for the migration', run('txn', at=standby, stdin='put app/b 1\n').stderr)
        self.assert_ok(run('put', 'other', '1', at=standby))
        node.start().await_serving()
        self.assert_ok(run('standby', 'start', '--primary', standby, '--overwrite', at=node.address))


@without(*NAMES)
class Secured(StandbyTest):
    def secured(self, name, *flags):
        """Starts a node from `rutile init`, and returns it with its address and its administrator's flags."""
        address = f'127.0.0.1:{free_port()}'
        self.assert_ok(run('init', self.path(name), f'n1={address}', '--api-version', 'v2', *flags))
        node = Background(self, 'serve', '--config', self.path(f'{name}/nodes/n1/rutile.toml'),
                          '--status-listen', f'127.0.0.1:{free_port()}')
        admin = ('--credentials', self.path(f'{name}/users/admin/credentials.toml'))
        self.assert_ok(run('status', '--wait', '1m', *admin))
        return node, address, admin

    def test_keyspaces_users_settings_and_imports_follow_the_primary(self):
        node, primary, first = self.secured('first', '--external-storage', self.folder)
        _, standby, second = self.secured('second', '--standby-of', self.path('first'))

        def change(*commands):
            for command in commands:
                self.assert_ok(run(*command.split(), *first))

        def await_shown(command, text, is_shown=True):
            wait_until(f'{text} in {command}', lambda: (text in run(*command.split(), *second).stdout) == is_shown)
        change('keyspace create shop', 'put card 4111 --keyspace shop', 'access add-user early',
               'rule set orders --txn --keyspace shop --replicas 1', 'config set slow-request-ms 1234')
        self.assert_ok(run('standby', 'start', '--primary', primary, *second))
        self.assert_ok(run('cert', 'issue', self.path('first'), 'shop', '--keyspace', 'shop'))
        await_shown('rule list', 'orders')
        self.assert_error(run('keyspace', 'create', 'mine', *second), 2, 'is a standby')
        self.assert_ok(run('access', 'add-user', 'intruder', *second))
        await_shown('access show', 'intruder', False)
        change('keyspace create bank', 'put sum 7 --keyspace bank', 'access remove-user early', 'rule remove orders',
               'rule set sums --txn --keyspace bank --replicas 1', 'config unset slow-request-ms',
               'limit set --keyspace shop --rate 5000', 'keyspace create old', 'keyspace set-state old DISABLED')
        for shown in (('get sum --keyspace bank', '7'), ('access show', 'early', False), ('rule list', 'sums'),
                      ('rule list', 'orders', False), ('config show slow-request-ms', '1234', False),
                      ('limit list', '5000'), ('keyspace list', 'DISABLED')):
            await_shown(*shown)

        script = 'begin\n' + ''.join(f'put big{i:03} {"v" * 4000}\n' for i in range(150)) + 'commit\n'
        self.assert_ok(run('txn', '--keyspace', 'shop', *first, stdin=script))
        change(f'backup create {self.path("export")} --keyspace shop --keys txn',
               f'backup restore {self.path("export")} --keyspace shop --into-keyspace imported',
               f'backup schedule {self.folder}')
        scan = ('txn', '--keyspace', 'imported', *second)
        wait_until('the import', lambda: 'big149' in run(*scan, stdin='scan\n').stdout)
        self.await_following(standby, *second)

        node.stop(signal.SIGKILL)
        self.assert_ok(run('standby', 'promote', *second))
        shop = ('--credentials', self.path('first/users/shop/credentials.toml'), '--endpoint', standby)
        self.assert_ok(run('put', 'card', '5500', '--keyspace', 'shop', *shop))
        self.assert_error(run('get', 'sum', '--keyspace', 'bank', *shop), 1, 'access denied')
