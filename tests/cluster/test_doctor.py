"""`rutile doctor` finds staged causes on a machine and in a cluster.

The machine that runs the tests may have findings of its own, so each test looks only at those that it has staged.
"""
import json
import os
import resource
import subprocess

import releases
from certificates import TlsTest
from features import NAMES, without
from harness import PATIENCE_SECONDS, command, endpoints, free_port, run, wait_until


def doctor_with_file_limit(limit, *flags):
    return subprocess.run(command('doctor', *flags), capture_output=True, text=True, timeout=PATIENCE_SECONDS,
                          preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit)))


class Doctor(TlsTest):
    def examine(self, *flags, at=None):
        """Returns the findings by (check, node), after checking that they are complete and agree with the exit code."""
        result = run('doctor', '--json', *flags, at=at)
        self.assertIn(result.returncode, (0, 4), result.stdout + result.stderr)
        report = json.loads(result.stdout)
        self.assertEqual(result.returncode, 4 if report['failures'] else 0)
        for finding in report['findings']:
            self.assertTrue(finding['measured'] and finding['threshold'], finding)
        return {(finding['check'], finding['node']): finding for finding in report['findings']}

    def assert_finding(self, finding, level, measured):
        self.assertEqual(finding['level'], level, finding)
        self.assertIn(measured, finding['measured'])
        self.assertEqual(bool(finding['fix']), level != 'ok')

    def test_a_machine_is_checked_without_leaving_anything_behind(self):
        findings = self.examine('--data', self.path('not/yet'))
        self.assertLessEqual({'fsync', 'disk_space', 'file_limit', 'memory', 'swap'}, {check for check, _ in findings})
        self.assertIn(self.scratch, findings['fsync', '']['measured'])
        self.assertEqual(os.listdir(self.scratch), [])
        self.assert_error(run('doctor', '--data', self.file('file', '')), 2, 'is not a directory')

    def test_a_low_file_limit_is_reported_with_its_threshold_and_fix(self):
        result = doctor_with_file_limit(128, '--data', self.scratch)
        self.assertEqual(result.returncode, 4)
        self.assertRegex(result.stdout, r'failure +file_limit: .* 128 .*\n +threshold: .*256\n +fix: .*ulimit')
        result = doctor_with_file_limit(1024, '--data', self.scratch, '--strict')
        self.assertEqual(result.returncode, 4)
        self.assertRegex(result.stdout, 'warning +file_limit')

    def test_no_node_is_a_finding_with_its_own_exit_code(self):
        result = run('doctor', '--json', at=f'127.0.0.1:{free_port()}')
        self.assertEqual(result.returncode, 3, result.stderr)
        self.assertEqual(json.loads(result.stdout)['findings'][-1]['check'], 'connection')

    def test_each_node_reports_its_own_facts_and_a_dead_one_is_a_finding(self):
        nodes = self.cluster()
        nodes[1].most_files = 1024
        for node in [node.start() for node in nodes]:
            node.await_listening()
        at = endpoints(nodes)
        wait_until('health', lambda: run('status', at=at).returncode == 0)
        findings = self.examine(at=at)
        self.assert_finding(findings['file_limit', 'n2'], 'warning', '1024')
        self.assertNotIn('is 1024 ', findings['file_limit', 'n1']['measured'])
        self.assert_finding(findings['version', ''], 'ok', 'n1, n2, n3')
        self.assert_finding(findings['backup', ''], 'warning', 'no record')
        for node in nodes:
            self.assert_finding(findings['clock', node.name], 'ok', 'median')
        self.assertIn(('fsync', ''), self.examine('--data', nodes[0].directory))

        self.assert_ok(run('backup', 'create', self.path('backup'), at=at))
        wait_until('the backup to count', lambda: self.examine(at=at)['backup', '']['level'] == 'ok')
        nodes[2].kill()
        findings = self.examine(at=at)
        self.assert_finding(findings['node_down', 'n3'], 'failure', nodes[2].address)
        self.assertIn(('memory', 'n1'), findings)

    @without('tls')
    def test_a_certificate_that_is_about_to_expire(self):
        ca = ['--tls-ca', self.authority('ca')]
        node = self.serving('data', *ca, *self.certificate('node', 'ca', days=1))
        findings = self.examine(*ca, *self.certificate('user', 'ca', days=10), at=node.address)
        self.assert_finding(findings['certificate', 'n1'], 'failure', 'expires in 24 hours')
        self.assert_finding(findings['certificate', ''], 'warning', 'user.pem expires in 10 days')
        self.assert_finding(findings['ca', 'n1'], 'warning', 'expires in')
        self.assert_finding(findings['tls', 'n1'], 'ok', 'use TLS')

    @without(*NAMES)
    def test_missing_security_is_a_warning(self):
        findings = self.examine(at=self.shared_address())
        for check, measured in (('tls', 'not encrypted'), ('access_control', 'is off'), ('encryption', 'not')):
            self.assert_finding(findings[check, 'n1'], 'warning', measured)

    @without(*NAMES)
    def test_a_node_of_the_previous_release_is_version_skew(self):
        previous = releases.binary()
        nodes = self.cluster()
        for node in nodes:
            node.program = previous
            node.start()
        for node in nodes:
            node.await_listening()
        wait_until('a write', lambda: run('put', 'k', 'v', at=endpoints(nodes)).returncode == 0)
        nodes[0].stop()
        nodes[0].program = None
        nodes[0].start().await_listening()
        findings = self.examine(at=endpoints(nodes))
        self.assert_finding(findings['version', ''], 'warning', 'older on n2, n3')
        self.assert_finding(findings['not_examined', 'n2'], 'warning', 'older version')
        self.assertIn(('fsync', 'n1'), findings)
