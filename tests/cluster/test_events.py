"""The cluster's event log and `rutile events`."""
import json
import os
import shutil
import subprocess
import tarfile

import harness
from features import without
from harness import ClusterTest, await_leader, endpoints, run, wait_until


class Events(ClusterTest):
    def events(self, at, *flags):
        printed = self.assert_ok(run('events', '--json', '--since', '1h', *flags, at=at)).stdout
        return [json.loads(line) for line in printed.splitlines()]

    def await_event(self, at, *flags, **fields):
        """The events with these fields or details, once there is one."""
        return wait_until(f'an event with {fields}', lambda: [
            event for event in self.events(at, *flags) if fields.items() <= (event | event['details']).items()])

    @without('tiny-regions')
    def test_the_survivors_explain_the_death_of_a_leader(self):
        nodes = self.serving_cluster()
        self.assert_ok(run('put', 'k', 'v', at=endpoints(nodes)))
        dead = await_leader(nodes)
        survivors = [node for node in nodes if node is not dead]
        for node in survivors:
            self.await_event(node.address, node=dead.name, message='node is ready')
        follow = harness.command('events', '--follow', '--json', '--since', '1h', '--endpoint', dead.address)
        with open(self.path('followed'), 'w', encoding='utf-8') as out:
            follower = subprocess.Popen(follow, stdout=out)
        self.addCleanup(follower.wait)
        self.addCleanup(follower.kill)

        def followed():
            with open(self.path('followed'), encoding='utf-8') as file:
                return [json.loads(line)['id'] for line in file if line.endswith('\n')]
        wait_until('the first events', followed)
        dead.kill()
        self.assert_ok(run('put', 'k', 'w', '--timeout-ms', '60000', at=endpoints(survivors)))
        for node in survivors:
            self.await_event(node.address, '--kind', 'election', '--region', '2', from_node=dead.name)
            self.await_event(node.address, node=dead.name, message='node is disconnected', reason='no heartbeats')
        self.assertTrue(any('"leader elected"' in node.output() for node in survivors))

        everything = {event['id'] for event in self.events(survivors[0].address)}
        wait_until('--follow to have all events', lambda: everything <= set(followed()))
        printed = followed()
        self.assertEqual(len(printed), len(set(printed)))

        dead.start().await_listening()
        self.await_event(dead.address, node=dead.name, message='node is up')
        self.await_event(survivors[0].address, node=dead.name, reason='restart after a crash or a kill')

    @without('tiny-regions')
    def test_changes_are_recorded_once_and_reach_nodes_that_lack_them(self):
        nodes = self.serving_cluster()
        at = endpoints(nodes)
        for value in ('700', '800'):
            self.assert_ok(run('config', 'set', 'slow-request-ms', value, at=at))
        self.assert_ok(run('put', 'k', 'private', at=at))
        split = json.loads(self.assert_ok(run('region', 'split', '2', '--at', 'm', '--json', at=at)).stdout)
        new_region, = set(split['regions']) - {2}
        drained = await_leader(nodes)
        self.assert_ok(run('node', 'drain', drained.name, at=at))
        self.assert_ok(run('backup', 'create', self.path('backup'), at=at))
        self.assertNotEqual(run('backup', 'restore', self.path('backup'), at=at).returncode, 0)  # It is not empty.

        nodes[2].stop()
        self.await_event(nodes[0].address, node='n3', message='node is stopping')
        shutil.rmtree(self.path('n3/events'))
        nodes[2].start().await_listening()
        joined = self.serving('n4', '--join', nodes[0].address, name='n4')
        for node in (nodes[2], joined):
            for once in ({'name': 'slow-request-ms', 'from': '700', 'to': '800'},
                         {'kind': 'split', 'reason': 'requested', 'new_regions': str(new_region)},
                         {'message': 'node is draining', 'node': drained.name},
                         {'message': 'node joined', 'node': 'n4'},
                         {'message': 'backup finished'},
                         {'message': 'restore failed', 'level': 'error'}):
                self.assertEqual(len(self.await_event(node.address, **once)), 1, once)
        self.await_event(at, kind='transfer', reason='drain', node=drained.name)
        self.await_event(at, kind='election', reason='leader transfer', from_node=drained.name)
        self.assert_ok(run('node', 'remove', drained.name, at=at))
        self.await_event(joined.address, kind='move', reason='decommission', from_node=drained.name, to_node='n4')
        self.await_event(joined.address, kind='move', reason='completed', to_node='n4')
        self.await_event(joined.address, node=drained.name, message='node was removed')

        out = self.path('bundle.tar.gz')
        self.assert_ok(run('debug-bundle', '--out', out, '--profile-seconds', '0', at=at))
        with tarfile.open(out) as archive:
            text = archive.extractfile('rutile-debug/events.txt').read()
        self.assertIn(b'setting changed', text)
        self.assertNotIn(b'private', text)

    def test_the_journal_survives_a_kill_and_its_damage_stops_nothing(self):
        node = self.serving()
        journal = self.path('data/events/journal')
        first = self.await_event(node.address, message='node started')[0]
        self.assertRegex(first['details']['version'], r'^\d+\.\d+')
        wait_until('the journal', lambda: os.path.exists(journal))
        node.kill()
        with open(journal, 'r+b') as file:
            is_encrypted = os.path.exists(self.path('data/KEYS'))
            self.assertEqual(b'rutile-events' in file.read(), not is_encrypted)
            file.write(b'a torn tail')
        node.start().await_listening()
        self.assertIn(first, self.events(node.address))

        node.stop()
        shutil.rmtree(self.path('data/events'))
        self.file('data/events', 'not a directory')
        node.start().await_listening()
        self.await_event(node.address, message='node started')
        wait_until('a warning', lambda: 'cannot save the event log' in node.output())
        self.assert_ok(run('put', 'k', 'v', at=node.address))

    def test_flags_select_events_and_reject_bad_input(self):
        at = self.serving().address
        self.await_event(at, kind='election', regions=[2], reason='new cluster')
        self.assertRegex(self.assert_ok(run('events', '--kind', 'election,split', '--region', '2', at=at)).stdout,
                         r'^\S+Z +info +election +n1 +leader elected: new cluster +region=2 term=\d+\n')
        self.assertEqual(len(self.events(at, '--limit', '1')), 1)
        self.assert_ok(run('events', '--node', 'other', at=at), '')
        self.assert_ok(run('events', '--since', '2999-01-01T00:00:00Z', at=at), '')
        self.assert_error(run('events', '--since', '10', at=at), 2, '--since', '10m')
        self.assert_error(run('events', '--since', '2026-02-31T00:00:00Z', at=at), 2, '--since')
        self.assertIn('no event involves a node named n9', run('events', '--node', 'n9', at=at).stderr)
        self.assert_error(run('events', '--kind', 'elections', at=at), 2, 'election')
