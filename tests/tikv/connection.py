"""Starts the node of a replay, and calls it with messages that are built from proto/ at run time."""
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / 'tests/cluster'))
import harness  # noqa: E402

SERVICES = ('pdpb.PD', 'tikvpb.Tikv')


def _load_protocol():
    command = ['protoc', f'-I{ROOT}', '--include_imports', '-o/dev/stdout',
               'proto/tikvpb.proto', 'proto/pdpb.proto', 'proto/tipb.proto']
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(subprocess.check_output(command, cwd=ROOT)).file:
        if file.package == 'tipb':
            file.syntax = 'proto2'  # As in TiDB, a field that is zero then differs from one that is absent.
            for field in (field for message in file.message_type for field in message.field):
                field.ClearField('proto3_optional')
        pool.Add(file)
    return pool


class Connection:
    """A client of a one-node cluster."""

    def __init__(self, address):
        self._pool = _load_protocol()
        self._build = message_factory.MessageFactory(self._pool).GetPrototype
        # The classes of the request and the response, by the name of the method.
        self.types = {method.name: (self._build(method.input_type), self._build(method.output_type))
                      for service in SERVICES for method in self._pool.FindServiceByName(service).methods}
        self._channel = grpc.insecure_channel(address, [('grpc.enable_http_proxy', 0)])
        self._cluster_id = 0
        self._route = None
        self._cluster_id = self._ask_pd('GetMembers').header.cluster_id

    def message_class(self, name):
        return self._build(self._pool.FindMessageTypeByName(name))

    def _ask_pd(self, method, **fields):
        request_type, response_type = self.types[method]
        request = request_type(header=dict(cluster_id=self._cluster_id), **fields).SerializeToString()
        responses = self._channel.stream_stream(f'/pdpb.PD/{method}')(iter([request]), harness.PATIENCE_SECONDS)
        return response_type.FromString(next(responses))

    def timestamp(self):
        now = self._ask_pd('Tso', count=1).timestamp
        return now.physical << 18 | now.logical

    def send(self, method, request, region_key):
        """Sends the request to the region of this encoded key, and retries it after a typed region error."""
        request_type, response_type = self.types[method]
        call = self._channel.unary_unary(f'/tikvpb.Tikv/{method}')

        def attempt():
            if self._route is None:
                found = self._ask_pd('GetRegion', region_key=region_key)
                self._route = dict(region_id=found.region.id, region_epoch=found.region.region_epoch, peer=found.leader)
            routed = request_type(context=self._route)
            routed.MergeFrom(request)
            response = response_type.FromString(call(routed.SerializeToString(), harness.PATIENCE_SECONDS))
            if not any(field.message_type for field, _ in response.region_error.ListFields()):
                return [response]
            self._route = None
            return None
        return harness.wait_until(f'{method} to get no region error', attempt)[0]


@contextlib.contextmanager
def new_node(binary):
    """Yields a Connection to a new node, once that has the cluster version that all requests need."""
    harness.binary = os.path.abspath(binary)
    in_memory = 'TMPDIR' not in os.environ and os.access('/dev/shm', os.W_OK)  # Each write waits for a sync.
    with tempfile.TemporaryDirectory(dir='/dev/shm' if in_memory else None) as scratch:
        node = harness.Node(os.path.join(scratch, 'data')).start()
        try:
            node.await_serving()
            harness.wait_until('the cluster version',
                               lambda: (node.status() or {}).get('cluster_version') == harness.NEWEST_VERSION)
            yield Connection(node.address)
        finally:
            for line in node.report():
                print(line)
            node.kill()
