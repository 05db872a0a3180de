#!/usr/bin/python3
"""Makes one Rutile node look like PD and a TiKV.

    tikv_facade.py LISTEN NODE [STORAGE]

STORAGE is V1, which is TiKV's default, V1ttl for storage.enable-ttl, or V2, which needs a node with API V2 and raw
history. SIGUSR1 stands for a restart of PD. It prints `ready`, and then `feed` for each registration of a change feed.

It passes calls on, except where TiKV 8e964719 is known to differ in a way that has misled Rutile's tools, and exits
where a store would panic. It is a process of its own, because only the system's Python has gRPC.
"""
import concurrent.futures
import itertools
import os
import signal
import sys
import time

import grpc

import protos
from tikv_feed import Feed, field, with_fields
from wire import fields, memcomparable, message

LISTEN, NODE, STORAGE = (*sys.argv[1:], 'V1')[:3]
assert len(LISTEN) == len(NODE), 'addresses are replaced inside encoded messages'
OPTIONS = [('grpc.max_receive_message_length', -1), ('grpc.enable_http_proxy', 0)]
CHANNEL = grpc.insecure_channel(NODE, OPTIONS)
API_VERSIONS = ('V1', 'V1ttl', 'V2')
RAW_PUTS = ('RawPut', 'RawBatchPut', 'RawCompareAndSwap')
HEARTBEAT_SECONDS, SAVED_HEARTBEAT_SECONDS = 10, 300
restarts = []  # The times at which PD has restarted.


def panic(why):
    print(why, flush=True)
    os._exit(1)


def ask(method, context, prefix='', **values):
    name = f'kvrpcpb.{method}'
    request = protos.encode(f'{name}Request', {'context': context, **values})
    return protos.decode(f'{name}Response', CHANNEL.unary_unary(f'/tikvpb.Tikv/{prefix}{method}')(request))


def route_of(region):
    return protos.decode('pdpb.GetRegionResponse', CHANNEL.unary_unary('/pdpb.PD/GetRegionByID')(message((2, region))))


def exceeds_region(context, end):
    region = route_of(context.region_id).region
    return end and region and region.end_key and memcomparable(end) > region.end_key


def locks_of(region):
    route = route_of(region)
    if not route.leader:
        return []
    context = {'region_id': region, 'region_epoch': vars(route.region.region_epoch), 'peer': vars(route.leader)}
    # A maximum version of all ones does not move the node's max_ts.
    return ask('ScanLock', context, 'Kv', max_version=(1 << 64) - 1).locks


def check_raw_put(request):
    """A feed takes each key in the column family `default` for a versioned one, unless it begins with `r`."""
    keys = [pair.key for pair in request.pairs] if hasattr(request, 'pairs') else [request.key]
    if (STORAGE != 'V2' and request.cf in (b'', b'default') and Feed.watches(request.context.region_id)
            and any(len(key) < 8 and not key.startswith(b'r') for key in keys)):
        panic('a change feed cannot truncate the timestamp of a raw key')


def own_answer(method, encoded):
    """Returns TiKV's response if it is not the node's."""
    name = method.rpartition('/')[2]
    if name == 'RawGetKeyTTL' and STORAGE == 'V1':
        panic('get ttl on non-ttl store')
    if name not in ('RawGet', 'RawScan', 'MvccGetByKey', 'KvScan', 'Coprocessor', 'backup', *RAW_PUTS):
        return None
    request = protos.decode(protos.request_types()[method], encoded)
    if name == 'backup':
        wanted = API_VERSIONS[request.dst_api_version]
        text = f'invalid backup version, cur: {STORAGE}, dst: {wanted}'
        is_refused = request.is_raw_kv and wanted not in (STORAGE, 'V2')
        return protos.encode('backup.BackupResponse', {'error': {'msg': text.encode()}}) if is_refused else None
    context = fields(encoded)[1][0]
    if name in RAW_PUTS:
        check_raw_put(request)
    if name == 'RawGet' and ((asked := API_VERSIONS[request.context.api_version]) == 'V2') != (STORAGE == 'V2'):
        text = f'cmd: raw_get, storage: {STORAGE}, request: {asked}'
        return protos.encode('kvrpcpb.RawGetResponse', {'error': text.encode()})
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


def with_old_heartbeat(store):
    """After a restart, PD reports the heartbeat that it last saved, until the store sends another."""
    now = time.monotonic()
    is_saved = restarts and now - restarts[-1] < HEARTBEAT_SECONDS
    age = int((SAVED_HEARTBEAT_SECONDS if is_saved else now % HEARTBEAT_SECONDS) * 1e9)
    return with_fields('metapb.Store', store,
                       last_heartbeat=[at - age for at in field('metapb.Store', store, 'last_heartbeat')])


def as_from_pd(method, response):
    if method == '/pdpb.PD/GetAllStores':
        name = 'pdpb.GetAllStoresResponse'
        response = with_fields(name, response, stores=map(with_old_heartbeat, field(name, response, 'stores')))
    return response.replace(NODE.encode(), LISTEN.encode())


def responses_to(method, requests, call):
    if method.startswith('/cdcpb.'):
        yield from Feed(STORAGE == 'V2', locks_of).serve(requests, CHANNEL.stream_stream(method), call)
        return
    first = next(requests)
    if (answer := own_answer(method, first)) is not None:
        yield answer
        return
    responses = CHANNEL.stream_stream(method)(itertools.chain([first], requests))
    call.add_callback(responses.cancel)
    for response in responses:
        yield as_from_pd(method, response) if method.startswith('/pdpb.') else response


def serve(method, requests, call):
    if method.startswith('/rutile.'):
        call.abort(grpc.StatusCode.UNIMPLEMENTED, f'unknown service {method.split("/")[1]}')
    try:
        yield from responses_to(method, requests, call)
    except grpc.RpcError as error:
        if isinstance(error, grpc.Call):  # Otherwise the client has left.
            call.abort(error.code(), error.details())


class AnyMethod(grpc.GenericRpcHandler):
    def service(self, details):
        return grpc.stream_stream_rpc_method_handler(lambda requests, call: serve(details.method, requests, call))


signal.signal(signal.SIGUSR1, lambda *_: restarts.append(time.monotonic()))
server = grpc.server(concurrent.futures.ThreadPoolExecutor(64), [AnyMethod()], options=OPTIONS)
server.add_insecure_port(LISTEN)
server.start()
print('ready', flush=True)
server.wait_for_termination()
