"""What the tests of this directory stand on."""
import os
import tempfile
import unittest

import tidb
from tidb import harness

SEED = int(os.environ.get('RUTILE_TEST_SEED', '1'))
SCALE = float(os.environ.get('RUTILE_TEST_SCALE', '1'))


class SqlTest(unittest.TestCase):
    """A cluster with a TiDB on it, for all tests of a class."""
    NODES = 1
    FLAGS = ()

    @classmethod
    def setUpClass(cls):
        scratch = tempfile.TemporaryDirectory(prefix='rutile-tidb-test-')
        cls.addClassCleanup(scratch.cleanup)
        cls.scratch = scratch.name
        ports = {f'n{i + 1}': harness.free_port() for i in range(cls.NODES)}
        members = ','.join(f'{name}=127.0.0.1:{port}' for name, port in ports.items())
        cls.nodes = [harness.Node(f'{cls.scratch}/{name}', '--cluster', members, *cls.FLAGS,
                                  name=name, port=port).start() for name, port in ports.items()]
        for node in cls.nodes:
            cls.addClassCleanup(node.kill)
        cls.endpoints = harness.endpoints([node.await_listening() for node in cls.nodes])
        cls.server = cls.start_tidb('tidb', cls.endpoints)
        cls.sql = cls.server.session()
        cls.addClassCleanup(cls.sql.close)

    @classmethod
    def start_tidb(cls, name, endpoints):
        server = tidb.Server(f'{cls.scratch}/{name}', endpoints)
        cls.addClassCleanup(server.kill)
        return server

    def session(self, server=None):
        session = (server or self.server).session()
        self.addCleanup(session.close)
        return session

    def tearDown(self):
        for node in self.nodes:
            self.assertTrue(node.running(), node.output()[-2000:])
