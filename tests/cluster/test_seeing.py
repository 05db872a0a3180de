"""What tells why a node is slow: its log, profiles, and the bundle of all of it."""
import os
import re
import signal
import subprocess
import tarfile

import harness
from features import without
from harness import ClusterTest, await_leader, endpoints, free_port, page, run, wait_until


class Seeing(ClusterTest):
    @without('keyspaces')  # The client would first need placement's leader, which may be one of the stopped nodes.
    def test_a_slow_request_is_logged_with_its_stages(self):
        nodes = self.serving_cluster('--slow-request-ms', '200', '--election-timeout-ms', '5000')
        self.assert_ok(run('put', 'k', 'v', '--timeout-ms', '60000', at=endpoints(nodes)))
        leader = await_leader(nodes)
        followers = [node for node in nodes if node is not leader]

        def is_logged():  # The followers stand still for a while, with a write on its way to them.
            for node in followers:
                node.process.send_signal(signal.SIGSTOP)
            run('put', 'k', 'private', '--timeout-ms', '600', at=leader.address)
            for node in followers:
                node.process.send_signal(signal.SIGCONT)
            self.assert_ok(run('put', 'k', 'private', '--timeout-ms', '60000', at=leader.address))
            return [line for line in leader.output().splitlines() if re.search(r'replicate \d{3}', line)]
        line = wait_until('a slow request', is_logged)[0]
        self.assertRegex(line, r'slow request.*call=RawPut.*region=2')
        self.assertNotIn('private', leader.output())

    @without('keyspaces')  # `rutile bench` writes keys of API V1.
    def test_profiles_come_over_http(self):
        port = free_port()
        node = self.serving('data', '--status-listen', f'127.0.0.1:{port}')
        load = subprocess.Popen([harness.binary, 'bench', '--endpoint', node.address, '--duration', '600'],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(load.wait)
        self.addCleanup(load.kill)
        processor = page(port, '/debug/pprof/profile?seconds=1')
        self.assertEqual(processor[:16], bytes(8) + (3).to_bytes(8, 'little'))  # As pprof knows it.
        self.assertIn(os.path.basename(harness.binary).encode(), processor)
        self.assertTrue(page(port, '/debug/pprof/heap?seconds=1').startswith(b'heap_v2/'))

    def test_a_bundle_has_all_nodes_that_answer_and_no_values(self):
        nodes = self.serving_cluster()
        self.assert_ok(run('put', 'k', 'private', at=endpoints(nodes)))
        nodes[2].kill()
        out = self.path('bundle.tar.gz')
        made = run('debug-bundle', '--out', out, '--profile-seconds', '1', at=endpoints(nodes))
        self.assertIn('not in it:\nn3', self.assert_ok(made).stdout)
        with tarfile.open(out) as archive:
            files = {member.name.partition('/')[2]: archive.extractfile(member).read()
                     for member in archive if member.isfile()}
        for name in ('n1', 'n2'):
            everything = b''.join(content for path, content in files.items() if path.startswith(name))
            for word in (b'"replicas"', b'gc-life-ms', b'process_cpu_seconds_total', b'node is serving'):
                self.assertIn(word, everything, sorted(files))
            self.assertNotIn(b'private', everything)
        self.assert_error(run('debug-bundle', '--out', out, at=endpoints(nodes)), 1, 'another --out')
