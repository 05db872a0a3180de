"""The common parts of the release test's workloads."""
import functools
import subprocess
import threading
import traceback

import harness


def succeed(cluster, *words, stdin='', at=None):
    """Returns the output of a command that must succeed."""
    result = harness.run(*words, at=at or cluster.net.endpoints(), stdin=stdin, timeout=1800)
    assert result.returncode == 0, f'rutile {" ".join(words)}: {result.stdout[-500:]}{result.stderr[-2000:]}'
    return result.stdout


def await_commit(writer):
    before = writer.commits()
    harness.wait_until(f'a commit of the {type(writer).__name__}', lambda: writer.commits() > before)


@functools.cache
def _add_user(cluster):
    succeed(cluster, 'access', 'add-user', 'rutile-test')


def grant(cluster, role, *rights):
    """Gives a new role to the user whom the clients' certificate names."""
    _add_user(cluster)
    succeed(cluster, 'access', 'grant', role, *rights)
    succeed(cluster, 'access', 'assign', 'rutile-test', role)


def outside_node(cluster, name, *flags):
    """Returns a node that forms a cluster of its own, with the same CA and secret. It is not started yet."""
    node = harness.Node(f'{cluster.launcher.directory}/{name}', *flags, *cluster.features.node_flags,
                        name=name, host=cluster.net.bridge_address)
    node.host = cluster.net.bridge_address
    return node


class Command:
    """A command that must run through all faults. Its output goes to the files NAME.out and NAME.log."""

    def __init__(self, cluster, name, *words, binary=None):
        self.path = f'{cluster.launcher.directory}/{name}'
        with open(self.path + '.out', 'ab') as out, open(self.path + '.log', 'ab') as log:
            self.process = subprocess.Popen([binary or cluster.binary, *words, '--endpoint', cluster.net.endpoints()],
                                            stdout=out, stderr=log)

    def check_running(self):
        assert self.process.poll() is None, f'a command has exited with {self.process.returncode}: {self.path}.log'

    def lines(self):
        self.check_running()
        with open(self.path + '.out', encoding='utf-8') as out:
            return [line for line in out if line.endswith('\n')]

    def stop(self):
        self.process.terminate()
        self.process.wait(harness.PATIENCE_SECONDS)


class Loops:
    """Calls each function again and again on a thread of its own, with a pause in between."""

    def __init__(self, pause_seconds, *functions):
        self._stopped, self._errors = threading.Event(), []
        self._threads = [threading.Thread(target=self._repeat, args=(pause_seconds, one), daemon=True)
                         for one in functions]
        for thread in self._threads:
            thread.start()

    def stop(self):
        """Returns the exceptions that have ended a loop."""
        self._stopped.set()
        for thread in self._threads:
            thread.join()
        return self._errors

    def _repeat(self, pause_seconds, function):
        try:
            while not self._stopped.wait(pause_seconds):
                function()
        except Exception:
            self._errors.append(traceback.format_exc())
