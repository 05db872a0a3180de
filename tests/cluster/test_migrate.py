"""`rutile migrate`, from Rutile and from a cluster that behaves as TiKV does."""
import json
import os
import pathlib
import pty
import re
import signal
from unittest import mock

import harness
import test_copy_follow
import test_from_tikv
from features import keyspace_flags, without
from followers import Background, Bank, destroy_range
from harness import run, wait_until
from test_br_backup import checksum
from test_copy_command import rows


class MigrateTest(test_copy_follow.FollowTest):
    def command(self, verb, *flags):
        if verb == 'start':
            flags = self.arguments(*flags)[1:]
            at = flags.index('--state')
            del flags[at:at + 2]
        return ['migrate', verb, '--dir', self.path('migration'), *flags]

    def migrate(self, verb, *flags):
        return run(*self.command(verb, *flags))

    def started(self, verb='start', phase='following', flags=()):
        migration = Background(self, *self.command(verb, '--json', *flags))
        migration.await_line(f'"{phase}"')
        return migration

    def progress(self):
        """Returns the step, whether a command runs, whether it has switched, and the application's endpoints."""
        status = json.loads(self.assert_ok(self.migrate('status', '--json')).stdout)
        return status['step'], status['running'], status['switched'], status['application']['endpoints']

    def edit_plan(self, pattern, replacement):
        plan = pathlib.Path(self.path('migration/plan'))
        saved = plan.read_text()
        edited = re.sub(pattern, replacement, saved[:saved.rindex('end ')])
        plan.write_text(f'{edited}end {checksum({b"": edited.encode()})[0]:016x}\n')

    def delete_range_during_first_copy(self, phase, *flags):
        self.keys = 'txn'
        self.write(self.source, {b'a' + key: value for key, value in rows(6000).items()})
        migration = Background(self, *self.command('start', '--json', '--rate-mib', '0.1', *flags))
        wait_until('the first keys', lambda: b'arow00000' in self.read(self.destination))
        destroy_range(self.nodes[0], 'arow00000', 'arow05900')
        migration.await_line(f'"{phase}"')
        self.assertIn('the source has deleted a range', migration.errors())
        self.assertEqual(self.switch(lambda: None)['repaired_keys'], 0)
        self.assert_ok(migration.finish())

    def prompted(self, *flags):
        """Starts a cutover on a terminal, and returns it and its keyboard once it asks to stop the writers."""
        keyboard, terminal = pty.openpty()
        for descriptor in (keyboard, terminal):
            self.addCleanup(os.close, descriptor)
        cutover = Background(self, *self.command('cutover', '--json', *flags), stdin=terminal)
        wait_until('the prompt', lambda: 'Stop all writers' in cutover.errors() or cutover.process.poll())
        return cutover, keyboard

    def switch(self, meanwhile, *flags):
        cutover, keyboard = self.prompted(*flags)
        meanwhile()
        os.write(keyboard, b'stopped\n')
        report = json.loads(self.assert_ok(cutover.finish()).stdout.splitlines()[-1])
        self.assertEqual(report['phase'], 'switch')
        self.assertEqual(self.read(self.destination), self.read(self.source))
        return report


class FromRutile(MigrateTest):
    keys = 'txn'

    def test_a_bank_moves_there_and_back(self):
        self.start_pair()
        bank = Bank(self, self.source)
        self.started().stop(signal.SIGKILL)
        migration = self.started()
        self.assert_error(self.migrate('start'), 1, 'is in use by process')
        self.assert_error(self.migrate('back'), 1, 'has not been cut over')
        self.assert_error(self.migrate('cutover'), 2, '--stop-writers')
        self.assert_error(self.migrate('cutover', '--stop-writers', 'false'), 1, 'do not switch', 'has failed')
        self.assertEqual(self.switch(bank.stop)['repaired_keys'], 0)
        self.assert_ok(migration.finish())

        self.write(self.destination, {b'new': b'application'})
        self.assert_error(self.migrate('start', '--overwrite'), 1, 'has been cut over')
        self.assert_error(self.migrate('cutover', '--writers-stopped', '--overwrite'), 1, 'already been cut over')
        self.write(self.source, {b'stray': b'1'})
        self.assert_error(self.migrate('back'), 1, 'something else has written', '--overwrite')
        self.assert_error(self.migrate('cutover', '--writers-stopped'), 1, 'already been cut over')
        self.write(self.source, {b'stray': None})
        plan = pathlib.Path(self.path('migration/plan'))
        saved = plan.read_text()
        self.edit_plan(r'\npairs \d+', '\npairs 0')
        self.assert_error(self.migrate('back'), 1, 'no checksum shows', '--overwrite')
        plan.write_text(saved)
        result = self.assert_ok(self.migrate('back', '--stop-writers', 'true'))
        self.assertIn(f'switch now: start the application on {self.source}', result.stdout)
        self.assertEqual(self.read(self.source), self.read(self.destination))
        self.assertIn(b'new', self.read(self.source))
        self.assertNotIn('the destination has keys', result.stdout)

    def test_status_says_where_the_application_belongs_and_what_to_run(self):
        def assert_says(*words):
            text = self.assert_ok(self.migrate('status')).stdout
            for word in words:
                self.assertIn(word, text)

        self.start_pair()
        self.assert_error(self.migrate('status'), 1, 'does not exist')
        self.write(self.source, {b'a': b'1'})
        migration = self.started()
        wait_until('the first copy', lambda: self.progress() == ('following', True, False, self.source))
        assert_says(f'belongs on the old cluster, {self.source}', 'next: run `rutile migrate cutover --dir')
        migration.stop(signal.SIGKILL)
        assert_says('step: stopped', 'running: no', 'the same `rutile migrate start`')
        self.switch(lambda: self.assertEqual(self.progress(), ('cutover', True, False, self.source)))
        self.assertEqual(self.progress(), ('switched', False, True, self.destination))
        assert_says('cutover: succeeded', f'belongs on the new cluster, {self.destination}', '`rutile migrate back')

        self.assert_error(self.migrate('back', '--stop-writers', 'false'), 1, 'do not switch')
        assert_says('none has succeeded', f'belongs on the new cluster, {self.destination}', 'run `rutile migrate back')
        self.assert_ok(self.migrate('cutover', '--writers-stopped'))
        for node in self.nodes:
            node.kill()
        assert_says('cutover: succeeded', f'belongs on the old cluster, {self.source}', 'a new --dir')

    def test_a_cutover_that_fails_does_not_go_on_asking_to_stop_the_writers(self):
        self.start_pair()
        self.write(self.source, {b'a': b'1'})
        self.started()
        cutover, _ = self.prompted()
        Background(self, *self.arguments('--take-over', '--overwrite'))
        self.assert_error(cutover.finish(), 1, 'do not switch')

    @without('keyspaces')  # Their raw keys have a feed.
    def test_passes_go_on_at_once_after_a_crash_of_the_destination(self):
        self.keys = 'raw'
        self.start_pair()
        self.write(self.source, {b'%d' % n: bytes(10000) for n in range(300)})
        migration = Background(self, *self.command('start', '--json', '--rate-mib', '1', '--timeout', '2s'))
        wait_until('the claim', lambda: os.path.exists(self.path('migration/copy.state')))
        self.nodes[1].kill()
        wait_until('the pass to fail', lambda: 'retrying' in migration.errors())
        self.nodes[1].start()
        migration.await_line('"pass"')
        self.assertNotIn('waiting to see', migration.errors())

    @without('access', 'tls')
    def test_the_check_finds_missing_rights(self):
        secret = self.file('secret', 'the-secret-of-these-clusters\n')
        self.enterContext(mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=secret))
        self.source, self.destination = (self.serving(name, '--access-control', 'on', '--secret-file', secret).address
                                         for name in ('source', 'destination'))
        self.write(self.source, {b'a': b'1'})
        check = self.command('start', '--dry-run')
        self.assert_ok(run(*check))
        for side, at, right in (('from', self.source, "'admin'"), ('to', self.destination, "'write'")):
            token = self.file(side, self.assert_ok(run('access', 'add-user', 'ada', '--token', at=at)).stdout)
            self.assert_ok(run('access', 'grant', 'reader', 'read', at=at))
            self.assert_ok(run('access', 'assign', 'ada', 'reader', at=at))
            flag = f'--{side}-token-file='
            self.assert_error(run(*(word.replace(flag + secret, flag + token) for word in check)), 1, right)
        keyspace = keyspace_flags(harness.enabled.names)
        self.assert_ok(run('access', 'grant', 'reader', 'write', '--prefix', 'a', *keyspace, at=self.destination))
        as_ada = [word.replace(flag + secret, flag + token) for word in check]
        wait_until('the grant', lambda: run(*as_ada, '--prefix', 'a').returncode == 0)
        self.assert_error(run(*as_ada, '--start', 'a'), 1, "'write'")

    def test_the_check_lists_what_stays_behind_and_refuses_tidb(self):
        self.start_pair()
        self.assert_error(self.migrate('start'), 1, 'has no keys of this kind')
        self.write(self.source, {b'jfs\xfdA': b'1', b'jfs\xfdsetting': b'{}', b'mBootstra\xffpKey': b'1'})
        self.write(self.source, {b'cached': b'1'}, keys='raw')
        self.assert_error(self.migrate('start'), 1, "TiDB's data")
        text = self.assert_ok(self.migrate('start', '--prefix', 'jfs', '--dry-run')).stdout
        for words in ("after the range, such as 'mBoot", "raw keys, such as 'cached'", "JuiceFS volume 'jfs'"):
            self.assertIn(words, text)
        self.assertNotIn('before the range', text)
        self.assertEqual((self.read(self.destination), os.path.exists(self.path('migration'))), ({}, False))


class RangeDeletions(MigrateTest):
    def test_one_during_the_first_copy_is_repaired(self):
        self.start_pair()
        self.delete_range_during_first_copy('following')


class RangeDeletionsInTikv(MigrateTest, test_from_tikv.TikvTest):
    def test_one_during_the_first_copy_is_repaired_before_the_feed(self):
        self.delete_range_during_first_copy('following', *test_from_tikv.WITH_FEED)

    def test_one_during_the_first_pass_is_repaired(self):
        self.delete_range_during_first_copy('pass')


class UnsafeFeeds(MigrateTest, test_from_tikv.TikvTest):
    keys = 'txn'

    def test_raw_keys_may_appear_after_the_check(self):
        self.write(self.source, {b'shop:1': b'1'})
        migration = Background(self, *self.command('start', '--json', '--prefix', 'shop:'))
        wait_until('the copy', lambda: self.read(self.destination))
        for number in (b'2', b'3'):
            self.write(self.source, {b'shop:1': number})
            self.await_equal()
            self.write(self.source, {b'config': number}, keys='raw')
        self.assertIn('under 8 bytes', json.loads(migration.lines()[0])['why_no_feed'])
        self.switch(lambda: self.write(self.source, {b'shop:1': None, b'shop:2': b'2'}))
        self.assert_ok(migration.finish())
        self.assertFalse(self.has_opened_feed())


class Promises(MigrateTest, test_from_tikv.TikvTest):
    keys = 'txn'

    def test_raw_keys_or_keys_that_begin_with_r_rule_out_the_feed(self):
        def check(*flags):
            return self.assert_ok(self.migrate('start', '--dry-run', *flags)).stdout

        self.write(self.source, {b'research\xfdsetting': b'{}', b'a': b'1'})
        self.assertRegex(check('--assume-no-raw-writes', '--prefix', 'research'), "passes, because .* begin with 'r'")
        self.write(self.source, {b'config': b'1'}, keys='raw')
        self.assertIn('passes, because the source has raw keys', check(*test_from_tikv.WITH_FEED))
        self.assertFalse(self.has_opened_feed())

    def test_the_plan_of_an_earlier_release_goes_on_without_its_feed(self):
        self.write(self.source, {b'a': b'1'})
        self.started(flags=test_from_tikv.WITH_FEED).stop(signal.SIGKILL)
        self.assertTrue(self.has_opened_feed())
        self.edit_plan('^rutile migration plan 2', 'rutile migration plan 1')
        self.switch(lambda: self.write(self.source, {b'a': None, b'b': b'2'}))
        self.assertFalse(self.has_opened_feed())

    def test_passes_notice_a_writer_that_has_not_stopped(self):
        bank = Bank(self, self.behind)
        migration = self.started(phase='pass')
        self.assert_error(self.migrate('cutover', '--stop-writers', 'true'), 1, 'do not switch', 'should have stopped')
        self.switch(bank.stop)
        self.assert_ok(migration.finish())


class FromTikv(MigrateTest, test_from_tikv.TikvTest):
    def test_what_the_feed_omits_is_found_before_and_during_the_pause(self):
        self.keys = 'txn'
        imported = {b'bulk%03d' % i: b'i' * 4000 for i in range(150)}
        self.write(self.behind, imported)
        self.assert_ok(run('backup', 'create', self.path('backups'), at=self.behind))
        # An even number of equal changes leaves the XOR of the CRCs as it is.
        self.write(self.behind, dict.fromkeys(imported, b'o' * 4000))
        migration = self.started(flags=test_from_tikv.WITH_FEED)
        self.assert_ok(run('backup', 'restore', self.path('backups'), '--overwrite', at=self.behind))
        stopped = self.path('stopped')
        self.assert_error(self.migrate('cutover', '--stop-writers', f'touch {stopped}'), 1, "'bulk000'", '--overwrite')
        self.assertFalse(os.path.exists(stopped))
        self.write(self.behind, {b'later': b'1'})
        wait_until('the migration to go on', lambda: b'later' in self.read(self.destination))
        report = self.switch(lambda: destroy_range(self.nodes[0], 'bulk010', 'bulk020'), '--overwrite')
        self.assertEqual(report['repaired_keys'], 160)
        self.assert_ok(migration.finish())

    def test_raw_keys_move_in_passes_that_predict_the_pause(self):
        self.write(self.source, {b'a': b'1', b'b': b'2'})
        migration = self.started(phase='pass')
        self.assertFalse(json.loads(migration.lines()[0])['has_feed'])
        self.assertEqual(self.progress(), ('passes', True, False, self.source))
        self.assertGreater(json.loads(migration.lines()[1])['predicted_pause_ms'], 0)
        self.switch(lambda: self.write(self.source, {b'a': None, b'c': b'3'}))
        self.assert_ok(migration.finish())
        back = self.started('back', phase='pass')
        self.switch(lambda: self.write(self.destination, {b'b': None, b'd': b'4'}))
        self.assertEqual(self.read(self.source), {b'c': b'3', b'd': b'4'})
        self.assert_ok(back.finish())
