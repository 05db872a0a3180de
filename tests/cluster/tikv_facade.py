#!/usr/bin/python3
"""Makes one Rutile node of API V1 look like PD and a TiKV with default settings.

    tikv_facade.py LISTEN NODE

It passes calls on, except where TiKV 8e964719 is known to differ in a way that has misled Rutile's tools. It is a
process of its own, because only the system's Python has gRPC.
"""
import concurrent.futures
import os
import sys

import grpc

import protos
from wire import fields, memcomparable, message

LISTEN, NODE = sys.argv[1:]
assert len(LISTEN) == len(NODE), 'addresses are replaced inside encoded messages'
OPTIONS = [('grpc.max_receive_message_length', -1), ('grpc.enable_http_proxy', 0)]
CHANNEL = grpc.insecure_channel(NODE, OPTIONS)
EXTENSION = 1000  # The field in which Rutile's client asks for range deletions and imports.


def ask(method, context, **values):
    name = f'kvrpcpb.{method}'
    request = protos.encode(f'{name}Request', {'context': context, **values})
    return protos.decode(f'{name}Response', CHANNEL.unary_unary(f'/tikvpb.Tikv/{method}')(request))


def exceeds_region(context, end):
    found = CHANNEL.unary_unary('/pdpb.PD/GetRegionByID')(message((2, context.region_id)))
    region = protos.decode('pdpb.GetRegionResponse', found).region
    return end and region and region.end_key and memcomparable(end) > region.end_key


def own_answer(method, encoded):
    """Returns TiKV's response if it is not the node's."""
    name = method.rpartition('/')[2]
    if name == 'RawGetKeyTTL':
        print('get ttl on non-ttl store', flush=True)
        os._exit(1)
    if name not in ('RawGet', 'RawScan', 'MvccGetByKey', 'KvScan', 'Coprocessor'):
        return None
    request, context = protos.decode(protos.request_types()[method], encoded), fields(encoded)[1][0]
    if name == 'RawGet' and request.context.api_version == 2:
        return protos.encode('kvrpcpb.RawGetResponse', {'error': b'cmd: raw_get, storage: V1, request: V2'})
    if name == 'MvccGetByKey':
        later = ask('RawScan', context, start_key=memcomparable(request.key) + b'\xff' * 9, limit=1).kvs
        if later and len(later[0].key) < 8:
            return protos.encode('kvrpcpb.MvccGetByKeyResponse', {'error': b'bad format key(length)'})
    if name == 'RawScan' and request.cf == b'write':
        key = b''.join(request.start_key[at:at + 8] for at in range(0, len(request.start_key), 9)).rstrip(b'\0')
        info = ask('MvccGetByKey', context, key=key).info
        return protos.encode('kvrpcpb.RawScanResponse', {'kvs': [{'key': key}] if info and info.writes else []})
    if name == 'KvScan' and exceeds_region(request.context, request.start_key if request.reverse else request.end_key):
        return protos.encode('kvrpcpb.ScanResponse', {'error': {'abort': b'Error(InvalidReqRange)'}})
    if name == 'Coprocessor' and exceeds_region(request.context, request.ranges[0].end):
        return protos.encode('coprocessor.Response', {'other_error': b'Request range exceeds bound'})
    return None


def plain_registrations(requests):
    for request in requests:
        kept = [(number, value) for number, values in fields(request).items() if number != EXTENSION
                for value in values]
        if kept:
            yield message(*kept)


def serve(method, requests, call):
    if method.startswith('/rutile.'):
        call.abort(grpc.StatusCode.UNIMPLEMENTED, f'unknown service {method.split("/")[1]}')
    first = next(requests)
    if (answer := own_answer(method, first)) is not None:
        yield answer
        return
    requests = (request for part in ([first], requests) for request in part)
    if method.startswith('/cdcpb.'):
        requests = plain_registrations(requests)
        if (registration := protos.decode('cdcpb.ChangeDataRequest', first)).kv_api == 1:
            yield protos.encode('cdcpb.ChangeDataEvent', {'events': {
                'region_id': registration.region_id, 'request_id': registration.request_id,
                'error': {'compatibility': {'required_version': b'6.2.0'}}}})
            return
    responses = CHANNEL.stream_stream(method)(requests)
    call.add_callback(responses.cancel)
    try:
        for response in responses:
            yield response.replace(NODE.encode(), LISTEN.encode()) if method.startswith('/pdpb.') else response
    except grpc.RpcError as error:
        call.abort(error.code(), error.details())


class AnyMethod(grpc.GenericRpcHandler):
    def service(self, details):
        return grpc.stream_stream_rpc_method_handler(lambda requests, call: serve(details.method, requests, call))


server = grpc.server(concurrent.futures.ThreadPoolExecutor(64), [AnyMethod()], options=OPTIONS)
server.add_insecure_port(LISTEN)
server.start()
print('ready', flush=True)
server.wait_for_termination()
