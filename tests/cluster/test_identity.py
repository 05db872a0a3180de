"""Founding a cluster, emptied disks, clusters that meet, and copies of data directories."""
import os
import shutil
import signal
import urllib.error

import releases
from features import without
from harness import ClusterTest, endpoints, free_port, page, run, wait_until


class IdentityTest(ClusterTest):
    def await_healthy(self, nodes):
        wait_until('the cluster to be healthy', lambda: run('status', at=endpoints(nodes)).returncode == 0)

    def cluster_with_data(self, *flags):
        nodes = self.serving_cluster(*flags)
        self.await_healthy(nodes)
        self.assert_ok(run('put', 'precious', 'value', at=endpoints(nodes)))
        return nodes

    def assert_has_data(self, nodes):
        self.assert_ok(run('get', 'precious', '--timeout-ms', '60000', at=endpoints(nodes)), 'value\n')

    @staticmethod
    def status_of(node):
        return wait_until(f'the status of {node.name}', node.status)

    @staticmethod
    def wipe(*nodes):
        for node in nodes:
            node.kill()
        for node in nodes:
            shutil.rmtree(node.directory)

    @staticmethod
    def await_output(node, text):
        wait_until(f'{node.name} to say "{text}"', lambda: text in node.output())

    def assert_refuses_to_run(self, node, *words):
        wait_until(f'{node.name} to exit', lambda: not node.running())
        self.assertEqual(node.process.returncode, 1, node.output())
        for word in words:
            self.assertIn(word, node.output())


class Founding(IdentityTest):
    def test_a_rebuilt_cluster_has_another_id(self):
        for names in (('n1',), ('a', 'b', 'c')):
            nodes, ids = self.cluster(names=names), []
            for _ in range(2):
                for node in nodes:
                    node.start()
                ids.append({self.status_of(node)['cluster_id'] for node in nodes})
                self.wipe(*nodes)
            self.assertEqual([len(found) for found in ids], [1, 1])
            self.assertNotEqual(ids[0], ids[1])

    def test_founders_that_start_one_after_the_other(self):
        first, second, third = nodes = self.cluster()
        port = free_port()
        third.flags += ('--status-listen', f'127.0.0.1:{port}')
        third.start().await_listening()
        self.assert_error(run('status', at=third.address), 3, 'needs a majority', 'Node n1 does not answer')
        self.assertEqual(page(port, '/livez'), b'ok\n')
        with self.assertRaises(urllib.error.HTTPError) as refused:
            page(port, '/readyz')
        self.assertEqual(refused.exception.code, 503)
        refused.exception.close()

        third.kill()
        third.start()
        second.start().await_listening()
        self.assert_ok(run('put', 'precious', 'value', '--timeout-ms', '60000', at=endpoints([second, third])))
        first.start().await_listening()
        self.await_healthy(nodes)
        self.assertEqual(self.status_of(first)['store_id'], 1)

    @without('encryption')
    def test_an_unencrypted_founder_does_not_found_with_an_encrypted_one(self):
        first, second = self.cluster(names=('n1', 'n2'))
        key = self.file('key', os.urandom(32).hex() + '\n')
        os.chmod(key, 0o600)
        first.flags += ('--encryption-key-file', key)
        first.start().await_listening()
        self.assert_refuses_to_run(second.start(), '--encryption-key-file', '--allow-unencrypted')


class EmptiedDisks(IdentityTest):
    def test_one_emptied_founder_returns_as_a_new_store(self):
        nodes = self.cluster_with_data('--cluster-token', 'secret')
        node = nodes[0]
        node.kill()
        for directory in os.listdir(node.directory):
            if directory.startswith(('wal', 'kv', 'snapshot')):  # Each log stream has a directory.
                shutil.rmtree(os.path.join(node.directory, directory))
        self.assert_refuses_to_run(node.start(), 'wal/, kv/', 'empty the whole directory')

        # What is left beside IDENTITY does not make it the store that it was.
        os.remove(os.path.join(node.directory, 'IDENTITY'))
        node.start().await_listening()
        self.await_healthy(nodes)
        store = self.status_of(node)['store_id']
        self.assertGreater(store, 3)

        node.kill()
        os.remove(os.path.join(node.directory, 'IDENTITY'))
        self.assert_ok(run('serve', '--data', node.directory, '--name', 'n1', *node.flags, '--restore-identity'))
        node.start().await_listening()
        self.assertEqual(self.status_of(node)['store_id'], store)
        nodes[1].kill()
        self.assert_has_data(nodes)

    def test_two_emptied_nodes_wait_for_the_operator(self):
        survivor, *emptied = nodes = self.cluster_with_data()
        self.wipe(*emptied)
        for node in emptied:
            node.start()
        for node in emptied:
            self.await_output(node, 'rutile recover')
        self.assertEqual(run('status', at=endpoints(nodes)).returncode, 4)

        # They do not use the survivor's absence to found a cluster of their own.
        survivor.kill()
        for node in emptied:
            self.await_output(node, 'will not found another')
        survivor.start().await_listening()
        self.assert_ok(run('recover', 'n2', 'n3', '--yes', at=survivor.address))
        wait_until('the emptied nodes to join', lambda: all(node.status() for node in emptied))
        self.await_healthy(nodes)
        self.assert_has_data(nodes)

    def test_two_emptied_nodes_that_start_first_conflict_with_the_third(self):
        survivor, *emptied = nodes = self.cluster_with_data()
        for node in nodes:
            node.kill()
        for node in emptied:
            os.rename(node.directory, node.directory + '.volume')
            node.start()
        self.assert_ok(run('put', 'new', 'value', '--timeout-ms', '60000', at=endpoints(emptied)))
        survivor.start().await_listening()

        for node in nodes:
            self.await_output(node, 'cluster conflict')
        for at in (survivor.address, endpoints(emptied), endpoints(nodes)):
            wait_until('status to name the conflict',
                       lambda at=at: 'mount their original' in run('status', at=at).stdout)
            self.assertEqual(run('status', at=at).returncode, 4)
        for command in (('get', 'precious'), ('txn',), ('gc',), ('backup', 'create', self.path('backups'))):
            wait_until(f'{command[0]} to refuse the endpoints',
                       lambda command=command: 'different clusters' in run(*command, at=endpoints(nodes)).stderr)

        self.wipe(*emptied)
        for node in emptied:
            os.rename(node.directory + '.volume', node.directory)
            node.start()
        self.await_healthy(nodes)
        self.assert_has_data(nodes)


class Copies(IdentityTest):
    def copy_of(self, node):
        """Copies the directory of a running node, as a snapshot of its machine would."""
        node.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
        try:
            return shutil.copytree(node.directory, node.directory + '.copy')
        finally:
            node.process.send_signal(signal.SIGCONT)

    def stale_copy_of(self, nodes):
        """Returns the first node, stopped, with a directory that lacks its last run."""
        node = nodes[0]
        copy = self.copy_of(node)
        node.kill()
        node.start().await_listening()
        self.await_healthy(nodes)
        self.assert_ok(run('put', 'later', 'value', at=endpoints(nodes)))
        self.wipe(node)
        os.rename(copy, node.directory)
        return node

    def test_a_clone_does_not_take_the_place_of_a_running_node(self):
        nodes = self.cluster_with_data()
        original = nodes[0]
        copy = os.path.basename(self.copy_of(original))
        for flags in (original.flags, (), ('--join', nodes[1].address)):
            with self.subTest(flags=flags):
                clone = self.node(copy, *flags)
                if flags != original.flags:
                    clone.flags += ('--advertise', clone.address)
                self.assert_refuses_to_run(clone.start(), f'already running at {original.address}', '--join')
        self.await_healthy(nodes)
        self.assertIn(original.address, [member['address'] for member in self.status_of(nodes[1])['members']])

    def test_a_stale_copy_is_refused_until_it_is_emptied(self):
        nodes = self.cluster_with_data()
        node = self.stale_copy_of(nodes)
        self.assert_refuses_to_run(node.start(), 'stale copy', 'empty this one')
        shutil.rmtree(node.directory)
        node.start().await_listening()
        self.await_healthy(nodes)

    def test_a_stale_copy_that_starts_alone_stops_when_it_meets_the_others(self):
        nodes = self.cluster_with_data()
        node = self.stale_copy_of(nodes)
        for other in nodes[1:]:
            other.stop()
        node.start().await_listening()
        for other in nodes[1:]:
            other.start()
        self.assert_refuses_to_run(node, 'stale copy', '--accept-stale-copy')
        self.assert_ok(run('get', 'later', '--timeout-ms', '60000', at=endpoints(nodes[1:])), 'value\n')

        self.assert_ok(run('serve', '--data', node.directory, '--accept-stale-copy'))
        node.start().await_listening()
        self.await_healthy(nodes)


class DerivedIds(IdentityTest):
    def test_a_cluster_of_the_previous_release_keeps_its_id_and_is_protected(self):
        first, second, third = nodes = self.cluster()
        first.program = releases.binary()  # It derives the cluster id from the list.
        cluster = self.status_of(first.start())['cluster_id']
        self.assertEqual(self.status_of(second.start())['cluster_id'], cluster)
        self.assert_ok(run('put', 'precious', 'value', '--timeout-ms', '60000', at=first.address))

        first.kill()
        first.program = None
        first.start().await_listening()
        self.assertEqual(self.status_of(third.start())['store_id'], 3)
        self.await_healthy(nodes)

        self.wipe(second)
        status = self.status_of(second.start())
        self.assertEqual(status['cluster_id'], cluster)
        self.assertGreater(status['store_id'], 3)
        self.assert_has_data(nodes)
