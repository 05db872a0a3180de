"""A cluster goes on without nodes that are lost for good, though a majority was on them."""
import json
import shutil
import subprocess

from harness import ClusterTest, command, endpoints, run, wait_until


def has_all(node, nodes):
    """Whether `node` has persisted and applied what any of `nodes` had in its logs just before."""
    ends = {}
    for other in nodes:
        for replica in other.status()['replicas']:
            ends[replica['region']] = max(replica['last'], ends.get(replica['region'], 0))
    # A leader applies entries before its own disk has them, and a kill would lose those.
    applied = {replica['region']: min(replica['applied'], replica['durable']) for replica in node.status()['replicas']}
    return all(applied.get(region, 0) >= end for region, end in ends.items())


def regions_of(node):
    """Returns the node's replicas of users' keys, in the order of their ranges."""
    replicas = [replica for replica in node.status()['replicas'] if replica['kind'] == 'keys']
    return sorted(replicas, key=lambda replica: (replica['start_key'] != '', replica['end_key'] == ''))


def region_counts(at):
    result = run('node', 'list', '--json', at=at)
    nodes = json.loads(result.stdout)['nodes'] if result.stdout.startswith('{') else []
    return {node['name']: node['regions'] for node in nodes}


class Recover(ClusterTest):
    def region(self, *arguments, at):
        wait_until(f'region {arguments}', lambda: run('region', *map(str, arguments), at=at).returncode == 0)

    def test_an_interrupted_run_is_finished_while_empty_nodes_wait_under_the_old_names(self):
        nodes = self.serving_cluster()
        left = nodes[0]
        wait_until('the first write', lambda: run('put', 'a', '1', at=endpoints(nodes)).returncode == 0)
        wait_until('n1 to have all', lambda: has_all(left, nodes))
        for node in nodes:
            node.kill()
        left.start().await_listening()
        for node in nodes[1:]:
            shutil.rmtree(node.directory)
            node.start()

        dry_run = run('recover', 'n2', 'n3', '--yes', '--dry-run', at=endpoints(nodes))
        self.assertIn('Nothing was changed', self.assert_ok(dry_run).stdout)
        first = subprocess.Popen(command('recover', 'n2', 'n3', '--yes', '--endpoint', endpoints(nodes)),
                                 stdout=subprocess.DEVNULL)
        self.addCleanup(first.wait)
        self.addCleanup(first.kill)
        wait_until('placement to be taken over',
                   lambda: 'without its majority' in left.output() or first.poll() is not None)
        first.kill()
        self.assertIn('without its majority', left.output())
        # On a busy machine the first run may have finished before it was killed.
        if first.wait() != 0:
            self.assertIn('done: every key is served',
                          self.assert_ok(run('recover', 'n2', 'n3', '--yes', at=endpoints(nodes))).stdout)
        self.assert_ok(run('get', 'a', at=left.address), '1\n')

        for node in nodes[1:]:
            node.await_listening()
        wait_until('the old names to have new stores', lambda: all(
            (node.status() or {}).get('store_id', 0) > 1_000_000 for node in nodes[1:]))
        self.assert_error(run('recover', 'n2', 'n3', at=left.address), 1, 'answers and is not lost')

    def test_a_stale_replica_serves_and_a_lost_range_is_restored_from_a_backup(self):
        nodes = self.serving_cluster('--replicas', '3', names=('n1', 'n2', 'n3', 'n4', 'n5'))
        n1, n2, n3, n4, n5 = nodes
        at = n5.address
        wait_until('the first write', lambda: run('batch-put', '-', at=at, stdin='a\t1\nx\t2\n').returncode == 0)
        self.assert_ok(run('backup', 'create', self.path('backups'), at=at))
        self.region('split', 2, '--at', 'm', at=at)
        wait_until('n3 to split', lambda: len(regions_of(n3)) == 2)
        low, high = regions_of(n3)
        # n3 keeps only the upper region, and misses its next split.
        self.region('move-peer', low['region'], low['peer'], n4.status()['store_id'], at=at)
        wait_until('n3 to lose the lower region', lambda: len(regions_of(n3)) == 1)
        n3.stop()
        self.region('split', high['region'], '--at', 'w', at=at)
        self.assert_ok(run('get', 'x', at=at))
        for node in (n1, n2, n4):
            node.kill()
        n3.start().await_listening()

        dry = self.assert_ok(run('recover', 'n1', 'n2', 'n4', at=at)).stdout
        self.assertRegex(dry, rf'region {low["region"]} \(first .*: no replica is left')
        self.assertRegex(dry, rf'region {high["region"]} .*: goes on with n3.*has missed a split')
        self.assert_ok(run('recover', 'n1', 'n2', 'n4', '--yes', at=at))
        self.assert_ok(run('scan', 'a', 'z', at=at), 'x\t2\n')

        self.assert_ok(run('put', 'x', 'newer', at=at))
        self.assert_ok(run('backup', 'create', self.path('backups'), at=at))  # This one lacks the lost range.
        restore, = [line.split()[1:] for line in dry.splitlines() if '--keys raw' in line]
        restore[restore.index('LOCATION')] = self.path('backups')
        self.assert_ok(run(*restore, at=at))
        self.assert_ok(run('scan', 'a', 'z', at=at), 'a\t1\nx\tnewer\n')

    def test_one_of_three_goes_on_and_gets_company(self):
        nodes = self.cluster()
        for node in nodes[1:]:  # They hold back what the cluster may write, and then never answer again.
            node.flags += ('--cluster-version', '2')
        for node in nodes:
            node.start()
        for node in nodes:
            node.await_listening()
        at = endpoints(nodes)
        rows = ''.join(f'row{i:04}\t{i}\n' for i in range(500))
        self.assert_ok(run('batch-put', '-', at=at, stdin=rows))
        self.assert_ok(run('region', 'split', '2', '--at', 'row0250', at=at))
        left = nodes[0]
        wait_until('n1 to have all', lambda: has_all(left, nodes))

        self.assert_error(run('recover', 'n2', 'n3', at=at), 1, 'answers and is not lost')
        for node in nodes[1:]:
            node.kill()
        self.assert_error(run('recover', 'n2', at=left.address), 1, 'n3 does not answer either')
        self.assert_error(run('recover', 'n7', 'n2', 'n3', at=left.address), 1, 'no node n7')
        dry = self.assert_ok(run('recover', 'n2', 'n3', at=left.address))
        self.assertIn('3 regions cannot go on without n2, n3. Nothing was changed', dry.stdout)
        self.assertIn('goes on with n1, whose log ends at', dry.stdout)
        self.assertNotEqual(run('put', 'no', 'way', '--timeout-ms', '1000', at=left.address).returncode, 0)

        self.assert_ok(run('recover', 'n2', 'n3', '--yes', at=left.address))
        self.assert_ok(run('scan', 'row', 'rox', '--limit', '1000', at=left.address), rows)
        self.assert_ok(run('put', 'more', 'data', at=left.address))

        for name in ('n4', 'n5'):
            self.node(name, '--join', left.address, name=name).start().await_listening()
        wait_until('all regions to have three replicas',
                   lambda: region_counts(left.address) == {'n1': 2, 'n4': 2, 'n5': 2})

        # Who was given up stays out.
        nodes[1].start()
        wait_until('n2 to be sent away', lambda: not nodes[1].running())
        self.assertIn('was removed from the cluster', nodes[1].output())
