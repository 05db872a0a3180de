"""How a node and a playground respond to signals."""
import os
import pathlib
import signal
import subprocess

import harness
from features import NAMES, without
from harness import PATIENCE_SECONDS, ClusterTest, run, wait_until


@without(*NAMES)
class Signals(ClusterTest):
    def spawn(self, *command):
        process = self.enterContext(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                                     text=True))
        self.addCleanup(process.kill)
        return process

    def playground(self, *prefix):
        """Returns the process, its endpoints and its directory."""
        process = self.spawn(*prefix, harness.binary, 'playground', '--nodes', '1')
        at = next(line for line in process.stdout if 'RUTILE_ENDPOINTS=' in line).strip().split('=')[1]
        return process, at, next(line for line in process.stdout if 'Ctrl-C stops' in line).split()[2]

    def test_a_node_ignores_reload_signals_while_it_starts_and_serves(self):
        os.mkfifo(self.path('config'))
        node = self.node('data', '--config', self.path('config')).start()
        with open(self.path('config'), 'w', encoding='utf-8'):  # The node waits for the end of this file.
            node.process.send_signal(signal.SIGHUP)
        node.await_listening()
        for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
            node.process.send_signal(number)
        self.assert_ok(run('put', 'k', 'v', at=node.address))
        self.assertEqual(node.stop(), 0)

    def test_a_starting_node_can_be_stopped_as_process_1(self):
        if subprocess.run(['unshare', '-rpf', 'true'], capture_output=True).returncode:
            self.skipTest('unshare cannot create a PID namespace')
        os.mkfifo(self.path('config'))
        parent = self.spawn('unshare', '-rpf', '--kill-child', harness.binary, 'serve', '--config', self.path('config'),
                            '--data', self.path('data'), '--listen', f'127.0.0.1:{harness.free_port()}')
        with open(self.path('config'), 'w', encoding='utf-8'):
            os.kill(int(pathlib.Path(f'/proc/{parent.pid}/task/{parent.pid}/children').read_text()), signal.SIGTERM)
            self.assertEqual(parent.wait(PATIENCE_SECONDS), 128 + signal.SIGTERM)

    def test_a_playground_cleans_up_when_its_terminal_closes(self):
        process, _, directory = self.playground()
        process.stdout.close()
        process.send_signal(signal.SIGHUP)
        self.assertEqual(process.wait(PATIENCE_SECONDS), 0)
        self.assertFalse(os.path.exists(directory))

    def test_a_playground_under_nohup_keeps_running(self):
        process, at, directory = self.playground('nohup')
        process.send_signal(signal.SIGHUP)
        self.assert_ok(run('put', 'k', 'v', at=at))
        self.assertNotIn('stopping', pathlib.Path(directory, 'n1.log').read_text())
        process.terminate()
        wait_until('the playground to clean up', lambda: not os.path.exists(directory))
