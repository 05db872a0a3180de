"""Turns the change feed of a Rutile node into that of TiKV 8e964719, for tikv_facade.py.

TiKV decodes every put in a watched region by the rules of API V2, whatever its own version and the feed's range
(sink_put in components/cdc/src/delegate.rs). The faults of API V1 below follow from that.
"""
import dataclasses
import queue
import threading

import protos
import wire

EXTENSION = 1000  # The field in which Rutile's client asks for range deletions and imports.
RAW_KV, INITIALIZED = 1, 5
TIMESTAMP_CACHE_AGE = 3000 << 18  # A store stamps raw writes from a cache that is up to 3 s old.


def with_fields(type_name, encoded, **values):
    """Returns the message with other lists of values for these fields."""
    changed = {protos.fields_of(type_name)[name].number: given for name, given in values.items()}
    return wire.message(*((number, value) for number, given in {**wire.fields(encoded), **changed}.items()
                          for value in given if number != EXTENSION))


def field(type_name, encoded, name):
    """Returns the values of a field, without decoding nested messages."""
    return wire.fields(encoded).get(protos.fields_of(type_name)[name].number, [])


def error_event(request, error):
    return protos.encode('cdcpb.Event', {'region_id': request.region_id, 'request_id': request.request_id,
                                         'error': error})


@dataclasses.dataclass
class Registration:
    request: object
    scanned_locks: set  # The start timestamps of the locks on keys that begin with `r`.
    is_initialized: bool = False
    stuck_at: int = 0  # The start timestamp of such a lock, if its commit has been dropped.

    def covers(self, key):
        start, end, encoded = self.request.start_key, self.request.end_key, wire.memcomparable(key)
        return start <= encoded and (not end or encoded < end)


class Feed:
    """One stream. `locks_of(region)` returns the locks in a region."""
    _open = set()

    def __init__(self, is_v2, locks_of):
        self._is_v2, self._locks_of = is_v2, locks_of
        self._registrations = {}  # The key is the request id.
        self._to_node, self._to_client = queue.SimpleQueue(), queue.SimpleQueue()

    @classmethod
    def watches(cls, region):
        return any(one.request.region_id == region for feed in list(cls._open)
                   for one in list(feed._registrations.values()))

    def serve(self, requests, stream, call):
        """Yields the responses to `requests`. `stream` is the node's method."""
        self._open.add(self)
        responses = stream(iter(self._to_node.get, None))
        call.add_callback(responses.cancel)
        for messages, handle in ((requests, self._on_request), (responses, self._on_response)):
            threading.Thread(target=self._pump, args=(messages, handle), daemon=True).start()
        try:
            for response in iter(self._to_client.get, None):
                if isinstance(response, Exception):
                    raise response
                yield response
        finally:
            self._open.discard(self)
            self._to_node.put(None)

    def _pump(self, messages, handle):
        try:
            for message in messages:
                handle(message)
            self._to_client.put(None)
        except Exception as error:
            self._to_client.put(error)

    def _send(self, event):
        self._to_client.put(protos.encode('cdcpb.ChangeDataEvent', {'events': event}))

    def _on_request(self, encoded):
        request = protos.decode('cdcpb.ChangeDataRequest', encoded)
        if request.deregister is not None:
            self._registrations.pop(request.request_id, None)
        elif request.kv_api == RAW_KV and not self._is_v2:
            self._send(error_event(request, {'compatibility': {'required_version': b'6.2.0'}}))
            return
        elif request.region_id:
            print('feed', flush=True)
            locks = [] if self._is_v2 else self._locks_of(request.region_id)
            self._registrations[request.request_id] = Registration(
                request, {lock.lock_version for lock in locks if lock.key.startswith(b'r')})
        # The node reports the whole region, because writes outside the range matter too.
        if plain := with_fields('cdcpb.ChangeDataRequest', encoded, start_key=[], end_key=[]):
            self._to_node.put(plain)

    def _on_response(self, encoded):
        for event in field('cdcpb.ChangeDataEvent', encoded, 'events'):
            self._on_event(event)
        if resolved := protos.decode('cdcpb.ChangeDataEvent', encoded).resolved_ts:
            for one in list(self._registrations.values()):
                if one.request.region_id in resolved.regions:
                    ts = one.stuck_at or resolved.ts - (TIMESTAMP_CACHE_AGE if one.request.kv_api == RAW_KV else 0)
                    self._to_client.put(protos.encode('cdcpb.ChangeDataEvent', {'resolved_ts': {
                        'regions': one.request.region_id, 'ts': ts, 'request_id': resolved.request_id}}))

    def _on_event(self, encoded):
        event = protos.decode('cdcpb.Event', encoded)
        if (registration := self._registrations.get(event.request_id)) is None:
            return
        if event.error:
            self._registrations.pop(event.request_id, None)
        if not event.entries:
            self._send(encoded)
            return
        kept = []
        for row in field('cdcpb.Event.Entries', field('cdcpb.Event', encoded, 'entries')[0], 'entries'):
            decoded = protos.decode('cdcpb.Event.Row', row)
            if decoded.type == INITIALIZED:
                registration.is_initialized = True
            elif not self._is_v2 and registration.is_initialized and decoded.key.startswith(b'r'):
                # The record is taken for a raw value, whose last byte has two flags.
                if not decoded.value or decoded.value[-1] > 3:
                    self._end(registration.request)
                    return
                if decoded.start_ts in registration.scanned_locks:
                    registration.stuck_at = registration.stuck_at or decoded.start_ts
                continue
            elif not registration.covers(decoded.key):
                continue
            elif registration.request.kv_api == RAW_KV:
                stamp = [decoded.commit_ts - TIMESTAMP_CACHE_AGE]
                row = with_fields('cdcpb.Event.Row', row, start_ts=stamp, commit_ts=stamp)
            kept.append(row)
        self._send(with_fields('cdcpb.Event', encoded,
                               entries=[protos.encode('cdcpb.Event.Entries', {'entries': kept})]))

    def _end(self, request):
        self._registrations.pop(request.request_id, None)
        self._to_node.put(protos.encode('cdcpb.ChangeDataRequest', {
            'header': {'cluster_id': request.header.cluster_id, 'ticdc_version': request.header.ticdc_version},
            'region_id': request.region_id, 'request_id': request.request_id, 'deregister': {}}))
        self._send(error_event(request, {'region_not_found': {'region_id': request.region_id}}))
