"""A client that moves gigabytes at little CPU cost. It follows the routes of an API v1 cluster, and outlasts faults."""
import bisect
import contextlib
import functools
import time
from typing import NamedTuple

import harness
import wire
from streams import Connection, framed
from wire import fields, message

_BATCH_BYTES = 1 << 20  # A request ends with the pair that exceeds this.
_SCAN_PAIRS = 4096
# A Connection keeps all its responses, so it is replaced after this many calls or bytes.
_CONNECTION_CALLS, _CONNECTION_BYTES = 1000, 8 << 20


class Route(NamedTuple):
    start: bytes
    end: bytes
    region: bytes  # The encoded id and epoch, as a context has them.
    leader: int    # The id of a store.
    peers: dict    # The encoded peer of each store.


@functools.lru_cache(maxsize=1 << 16)
def _framing(key_bytes, value_bytes):
    """Returns what precedes the key and the value of a KvPair or a Mutation in field 2 of a request."""
    key, value = (bytes([tag]) + wire._varint(size) for tag, size in ((0x12, key_bytes), (0x1a, value_bytes)))
    return b'\x12' + wire._varint(len(key) + key_bytes + len(value) + value_bytes) + key, value


def _encode_pairs(pairs):
    parts = []
    for key, value in pairs:
        before_key, before_value = _framing(len(key), len(value))
        parts += (before_key, key, before_value, value)
    return b''.join(parts)


class Client:
    """Repeats each request until it is acknowledged, for up to harness.PATIENCE_SECONDS. Not thread-safe."""

    def __init__(self, nodes):
        """`nodes` is a list of harness.Node, which may grow later."""
        self._nodes = nodes
        self._routes = []  # They are sorted by their start, and may be stale.
        self._addresses = {}
        self._connections = {}
        self._calls = self._received = 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._disconnect()

    def put(self, pairs):
        """Writes raw pairs, which are sorted by key."""
        self._write('RawBatchPut', pairs, _encode_pairs)

    def delete(self, keys):
        """Deletes raw keys, which are sorted."""
        self._write('RawBatchDelete', [(key, b'') for key in keys],
                    lambda batch: message(*((2, key) for key, _ in batch)))

    def delete_range(self, start, end):
        while start < end:
            route, _ = self._call('RawDeleteRange', start, lambda route: message((2, start), (3, min(end, route.end))))
            start = route.end

    def get(self, key):
        return self._call('RawGet', key, lambda _: message((2, key)))[1].get(3, [None])[0]

    def scan(self, start, end, store=None):
        """Returns the raw pairs of a range, as the replicas on `store` have them, or else the leaders."""
        pairs = []
        while start < end:
            route, found = self._call(
                'RawScan', start, lambda route: message((2, start), (3, _SCAN_PAIRS), (7, min(end, route.end))), store)
            pairs += [(pair[2][0], pair.get(3, [b''])[0]) for pair in map(fields, found.get(2, ()))]
            start = pairs[-1][0] + b'\0' if 2 in found else route.end
        return pairs

    def commit(self, pairs):
        """Commits pairs that share a region in a one-phase transaction."""
        primary = pairs[0][0]
        request = _encode_pairs(pairs) + message((3, primary), (4, self._timestamp()), (5, 60_000), (13, 1))
        _, found = self._call('KvPrewrite', wire.memcomparable(primary), lambda _: request)
        assert 4 in found, f'a transaction did not commit in one phase: {found}'

    def _timestamp(self):
        now = fields(harness.wait_until('a timestamp', lambda: self._ask_pd('Tso', message((2, 1)), needs=3))[3][0])
        return now[1][0] << 18 | now.get(2, [0])[0]

    def _write(self, method, pairs, encode):
        done = count = 0

        def next_batch(route):
            nonlocal count
            count = size = 0
            while done + count < len(pairs) and size < _BATCH_BYTES and pairs[done + count][0] < route.end:
                size += len(pairs[done + count][1])
                count += 1
            return encode(pairs[done:done + count])

        while done < len(pairs):
            _, found = self._call(method, pairs[done][0], next_batch)
            assert not found, f'{method}: {found}'
            done += count

    def _call(self, method, key, build, store=None):
        """Sends build(route) to the region of `key`. Returns the route and the fields of the response."""
        deadline, pause, response = time.monotonic() + harness.PATIENCE_SECONDS, 0, 'no route'
        while time.monotonic() < deadline:
            if route := self._route(key):
                to = store or route.leader
                if to in route.peers and (address := self._address(to)):
                    context = route.region + message((3, route.peers[to]), (12, int(to != route.leader)))
                    response = self._send(address, f'/tikvpb.Tikv/{method}', message((1, context)) + build(route))
                    if response is not None and 1 not in response:  # Field 1 is the region error.
                        return route, response
                self._routes.remove(route)
            time.sleep(pause)
            pause = min(2 * pause + 0.01, 0.5)
        raise AssertionError(f'{method} of {key} failed for {harness.PATIENCE_SECONDS} s: {response!s:.300}')

    def _route(self, key):
        at = bisect.bisect_right(self._routes, key, key=lambda route: route.start)
        if at and key < self._routes[at - 1].end:
            return self._routes[at - 1]
        if not (found := self._ask_pd('GetRegion', message((2, key)), needs=3)):
            return None
        region = fields(found[2][0])
        route = Route(region.get(2, [b''])[0], region.get(3, [b'\xff'])[0],
                      message((1, region[1][0]), (2, region[4][0])), fields(found[3][0]).get(2, [0])[0],
                      {fields(peer)[2][0]: peer for peer in region[5]})
        bisect.insort(self._routes, route, key=lambda route: route.start)
        return route

    def _address(self, store):
        if store not in self._addresses and (found := self._ask_pd('GetStore', message((2, store)), needs=2)):
            self._addresses[store] = fields(found[2][0])[2][0].decode()
        return self._addresses.get(store)

    def _ask_pd(self, method, request, needs):
        """Returns the first response that has the field `needs`, or None."""
        responses = (self._send(node.address, f'/pdpb.PD/{method}', request) for node in self._nodes if node.running())
        return next((found for found in responses if found and found.get(needs, [b''])[0]), None)

    def _send(self, address, method, request):
        """Returns the fields of the response, or None if the call has failed."""
        if self._calls > _CONNECTION_CALLS or self._received > _CONNECTION_BYTES:
            self._disconnect()
        try:
            if address not in self._connections:
                self._connections[address] = Connection(address, kept_bytes=1 << 30).accept_responses()
            connection = self._connections[address]
            reply = connection.reply(connection.begin(method, framed(request)))
        except OSError:
            self._disconnect()
            return None
        self._calls += 1
        self._received += reply.size
        return fields(reply.head) if reply.status == 0 else None

    def _disconnect(self):
        for connection in self._connections.values():
            with contextlib.suppress(OSError):
                connection.__exit__()
        self._connections.clear()
        self._calls = self._received = 0
