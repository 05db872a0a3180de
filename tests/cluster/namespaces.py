"""Gives tests and their nodes networks of their own, without privileges."""
import functools
import os
import pathlib
import subprocess
import sys

import harness

UNSHARE = ['unshare', '--map-root-user', '--net']


def _shell(script):
    return ['sh', '-ec', 'PATH=$PATH:/usr/sbin; ' + script]


def in_namespace(setup):
    """Returns a decorator that runs a test in a new network namespace, after the shell commands in `setup`."""
    def decorate(test):
        @functools.wraps(test)
        def wrapper(self):
            if 'RUTILE_TEST_IN_NAMESPACES' in os.environ:
                subprocess.run(_shell(setup), check=True)
                return test(self)
            if subprocess.run([*UNSHARE, *_shell(setup)], capture_output=True).returncode:
                self.skipTest('this user may not make and configure network namespaces')
            result = subprocess.run(
                [*UNSHARE, sys.executable, pathlib.Path(__file__).with_name('run.py'), harness.binary, self.id()],
                env={**os.environ, 'RUTILE_TEST_IN_NAMESPACES': '1'}, capture_output=True, text=True)
            print(self.assert_ok(result).stdout, end='')
        return wrapper
    return decorate


class Bridge:
    """Connects the test to nodes that each have a network namespace. The test needs `in_namespace(Bridge.SETUP)`."""

    HOSTS = ('192.0.2.1', '192.0.2.2', '192.0.2.3')
    SETUP = ('ip link set lo up; ip link add name hub address 02:00:00:00:00:fe type bridge; '
             'ip address add 192.0.2.254/24 dev hub; ip link set hub up')

    def __init__(self, test):
        self._test = test
        self._hosts = iter(self.HOSTS)
        self._cut = []

    def node(self, *arguments, **named):
        """Returns a node like ClusterTest.node()."""
        host = next(self._hosts)
        node = self._test.node(*arguments, host=host, **named)
        # This process keeps the namespace until its input is closed.
        holder = self._test.enterContext(subprocess.Popen(
            ['unshare', '--net', 'sh', '-c', 'echo; read _'], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        holder.stdout.readline()
        node.host, node.prefix = host, ('nsenter', f'--net=/proc/{holder.pid}/ns/net')
        self._run(None, f'ip link add name {node.name} type veth peer name hub netns {holder.pid}; '
                        f'ip link set {node.name} master hub up')
        self._run(node, f'ip address add {host}/24 dev hub; ip link set hub up; ip link set lo up')
        return node

    def cut(self, *links):
        """Silently drops the packets of each (source, target). The source None is the test with its commands."""
        self._cut += links
        for source, target in links:
            self._run(source, f'ip neighbor replace {target.host} lladdr 02:00:00:00:00:01 dev hub nud permanent')

    def heal(self):
        while self._cut:
            source, target = self._cut.pop()
            self._run(source, f'ip neighbor delete {target.host} dev hub')

    @staticmethod
    def _run(node, script):
        subprocess.run([*(node.prefix if node else ()), *_shell(script)], check=True)
