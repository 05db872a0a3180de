"""A strict consumer of cdcpb.ChangeData, and a client that writes transactions step by step.

    client = Client(node.address)
    with Feed(client, node.address) as feed:
        registration = feed.register(client.region_of(b'k'), client.timestamp())
        feed.await_resolved(client.write({b'k': b'v'}), registration)
        assert registration.changes() == [(b'k', b'v', b'')]

Callers pass keys without a keyspace prefix. With the feature `keyspaces`, that of the default keyspace is added.
"""
import contextlib
import json
import os
import threading
import time
import types
import weakref

import protos
from harness import PATIENCE_SECONDS, wait_until
from streams import Connection, framed
from test_statistics import request as http_request
from wire import memcomparable

EVENT_FEED, EVENT_FEED_V2 = '/cdcpb.ChangeData/EventFeed', '/cdcpb.ChangeData/EventFeedV2'
COMMITTED, INITIALIZED = 4, 5  # These are values of cdcpb.Event.LogType.
PUT, DELETE = 1, 2  # These are values of cdcpb.Event.Row.OpType.
RAW_KV, TXN_KV = 1, 2  # These are values of cdcpb.ChangeDataRequest.KvAPI.


def has_keyspaces():
    return os.environ.get('RUTILE_API_VERSION') == 'v2'


def full_key(key, mode=b'x'):
    """Returns a key as clients send it. `mode` is b'r' for a raw key."""
    return mode + bytes(3) + key if has_keyspaces() else key


def boundary(key):
    """Returns a transactional key as region boundaries and registrations have it."""
    return memcomparable(full_key(key))


def close_all(connections):
    for connection in connections.values():
        connection.__exit__()


class Client:
    """Finds leaders and retries region errors. The keys of one call must be in one region."""

    def __init__(self, *addresses):
        self._addresses = addresses
        self._connections = {}  # They are kept, because a TLS handshake costs much more than a call.
        weakref.finalize(self, close_all, self._connections)
        self.cluster_id = self.pd('GetMembers').header.cluster_id

    def call(self, address, method, response_type, **values):
        """Makes one call and returns its decoded response, or None if there is none."""
        request = protos.encode(protos.request_types()[method], values)
        try:
            if address not in self._connections:
                self._connections[address] = Connection(address).accept_responses()
            connection = self._connections[address]
            reply = connection.reply(connection.begin(method, framed(request)))
        except OSError:
            reply = None
        if reply and reply.status == 0 and reply.size:
            return protos.decode(response_type, reply.head)
        if address in self._connections:
            self._connections.pop(address).__exit__()
        return None

    def pd(self, name, response_type=None, **values):
        def answer():
            for address in self._addresses:
                response = self.call(address, '/pdpb.PD/' + name, response_type or f'pdpb.{name}Response', **values)
                if response and not response.header.error:
                    return response
            return None
        return wait_until(name, answer)

    def timestamp(self):
        ts = self.pd('Tso', count=1).timestamp
        return (ts.physical << 18) + ts.logical

    def route(self, key):
        """Returns the region of a key, its leader, and the leader's address."""
        def with_leader():
            response = self.pd('GetRegion', region_key=boundary(key))
            return response if response.leader and response.leader.store_id else None
        found = wait_until('a leader', with_leader)
        return found.region, found.leader, self.pd('GetStore', store_id=found.leader.store_id).store.address.decode()

    def region_of(self, key):
        return self.route(key)[0]

    def split(self, key):
        """Splits a region, and waits for the routes of both halves. The call itself waits for only 2 s."""
        version = self.region_of(key).region_epoch.version

        def is_split():
            self.pd('SplitRegions', split_keys=[boundary(key)])
            left = self.pd('GetPrevRegion', 'pdpb.GetRegionResponse', region_key=boundary(key)).region
            return left and left.end_key == boundary(key) and all(
                half.region_epoch.version > version for half in (left, self.region_of(key)))
        wait_until('a split', is_split)

    def merge(self, left, right):
        """Merges the regions from that of the key `left` to that of `right`.

        Placement would plan merges only after it has led for 20 s, so this requests them as pd-ctl does.
        """
        def is_merged():
            source, _, address = self.route(left)
            if not source.end_key or source.end_key > boundary(right):
                return True
            if target := self.pd('GetRegion', region_key=source.end_key).region:
                operator = {'name': 'merge-region', 'source_region_id': source.id, 'target_region_id': target.id}
                leader = types.SimpleNamespace(address=address)
                http_request(leader, 'POST', '/pd/api/v1/operators', json.dumps(operator))
            return False
        wait_until('a merge', is_merged)

    def kv(self, name, routed_by, source=0, **values):
        """Sends tikvpb.Tikv/Kv`name` to the leader of the key `routed_by`."""
        def answer():
            region, leader, address = self.route(routed_by)
            context = {'region_id': region.id, 'region_epoch': vars(region.region_epoch), 'txn_source': source,
                       'peer': {'id': leader.id, 'store_id': leader.store_id},
                       'api_version': 2 if has_keyspaces() else 0}
            response = self.call(address, '/tikvpb.Tikv/Kv' + name, f'kvrpcpb.{name}Response', context=context,
                                 **values)
            return response if response and not response.region_error else None
        response = wait_until(name, answer)
        assert not getattr(response, 'error', None) and not getattr(response, 'errors', None), response
        return response

    def prewrite(self, pairs, start_ts, lock_ttl=3_600_000, **values):
        """Locks {key: value}, where None deletes. The first key is the primary."""
        mutations = [{'key': full_key(key), 'op': int(value is None), 'value': value or b''}
                     for key, value in pairs.items()]
        return self.kv('Prewrite', next(iter(pairs)), mutations=mutations, primary_lock=mutations[0]['key'],
                       start_version=start_ts, lock_ttl=lock_ttl, **values)

    def commit(self, keys, start_ts):
        """Returns the commit timestamp."""
        commit_ts = self.timestamp()
        self.kv('Commit', next(iter(keys)), keys=[full_key(key) for key in keys], start_version=start_ts,
                commit_version=commit_ts)
        return commit_ts

    def write(self, pairs, source=0):
        """Runs a two-phase transaction and returns its commit timestamp."""
        start_ts = self.timestamp()
        self.prewrite(pairs, start_ts, source=source)
        return self.commit(pairs, start_ts)


class Registration:
    """What a registration has received. Events that would break TiCDC fail an assertion."""

    def __init__(self, checkpoint, has_timestamps):
        self.rows, self.bulk_changes = [], []
        self.is_initialized = False
        self.scanned_rows = None  # The number of rows before INITIALIZED.
        self.checkpoint = checkpoint
        self.resolved_ts = 0
        self.error = None
        self._has_timestamps = has_timestamps

    def changes(self):
        """Returns (key, value or None, old value) of each row, by commit timestamp and key."""
        rows = sorted(self.rows, key=lambda row: (row.commit_ts, row.key if row.commit_ts else b''))
        return [(row.key[len(full_key(b'')):], row.value if row.op_type == PUT else None, row.old_value)
                for row in rows]

    def on_event(self, event):
        assert self.error is None, f'{event} follows {self.error}'
        self.error = event.error
        if event.bulk_change:
            self.bulk_changes.append(event.bulk_change)
        if event.resolved_ts:
            self.on_resolved(event.resolved_ts)
        for row in event.entries.entries if event.entries else ():
            if row.type == INITIALIZED:
                assert not self.is_initialized
                self.is_initialized, self.scanned_rows = True, len(self.rows)
                continue
            assert row.type == COMMITTED and row.op_type in (PUT, DELETE), row
            if self._has_timestamps:
                assert row.commit_ts > max(self.checkpoint, self.resolved_ts), f'{row} is late'
            self.rows.append(row)

    def on_resolved(self, ts):
        assert self.is_initialized and self.error is None, vars(self)
        assert ts > 0 and ts >= self.resolved_ts, f'the resolved timestamp {ts} follows {self.resolved_ts}'
        self.resolved_ts = ts


class Feed:
    """One stream. It reads only in the methods that wait, so a feed that nobody waits on is a stalled consumer.

    A thread sends pings in between, because a node closes a connection that is silent for 15 s.
    """

    def __init__(self, client, address, method=EVENT_FEED_V2, features='stream-multiplexing', version='8.5.0'):
        self._client = client
        self._header = {'cluster_id': client.cluster_id, 'ticdc_version': version.encode()}
        self._connection = Connection(address, kept_bytes=1 << 30)
        self._stream = self._connection.begin(method, b'', end=False,
                                              more_headers=[('features', features)] if features else [])
        self._is_reading = False
        self.registrations = {}  # The keys are (request id, region id).
        self.last_message = None
        self.largest_message_bytes = 0
        self.status = None  # It is gRPC's code once the call has ended, or -1 after a reset.
        self._lock = threading.Lock()  # It guards the connection.
        self._closed = threading.Event()
        self._pinger = threading.Thread(target=self._keep_alive, daemon=True)
        self._pinger.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._closed.set()
        self._pinger.join()
        self._connection.__exit__()

    def _keep_alive(self):
        with contextlib.suppress(OSError):  # The next read reports a broken connection.
            while not self._closed.wait(2):
                with self._lock:
                    self._connection.ping()

    def send(self, **values):
        request = protos.encode('cdcpb.ChangeDataRequest', {'header': self._header, **values})
        with self._lock:
            self._connection.send(self._stream, framed(request))

    def half_close(self):
        with self._lock:
            self._connection.send(self._stream, b'', end=True)

    def expedite(self):
        """Asks for the resolved timestamps of idle regions now, instead of within a second."""
        self.send(extension={'expedite': 1})

    def register(self, region, checkpoint, request_id=1, **values):
        """Registers for the whole region, unless `values` has other fields of the request."""
        self.send(**{'region_id': region.id, 'region_epoch': vars(region.region_epoch), 'request_id': request_id,
                     'checkpoint_ts': checkpoint, 'start_key': region.start_key, 'end_key': region.end_key, **values})
        has_timestamps = not {'live', 'initial'} & set(values.get('extension', ()))
        registration = Registration(checkpoint, has_timestamps)
        self.registrations[request_id, values.get('region_id', region.id)] = registration
        return registration

    def read(self):
        """Waits for one message, passes it to the registrations and returns it. Returns None at the call's end."""
        with self._lock:
            if not self._is_reading:
                self._is_reading = True
                self._connection.accept_responses()
            encoded = self._connection.next_message(self._stream)
        if encoded is None:
            self.status = self._connection.reply(self._stream).status
            return None
        self.largest_message_bytes = max(self.largest_message_bytes, len(encoded))
        message = self.last_message = protos.decode('cdcpb.ChangeDataEvent', encoded)
        assert not (message.events and message.resolved_ts), message
        for event in message.events:
            # This error does not concern the registration that holds the id.
            if not (event.error and event.error.duplicate_request):
                self.registrations[event.request_id, event.region_id].on_event(event)
        for region_id in message.resolved_ts.regions if message.resolved_ts else ():
            meant = [one for (request_id, region), one in self.registrations.items()
                     if region == region_id and message.resolved_ts.request_id in (0, request_id) and not one.error]
            assert meant, f'{message} is for no active registration'
            for registration in meant:
                registration.on_resolved(message.resolved_ts.ts)
        return message

    def until(self, what, condition):
        """Reads until condition() is true, and returns its value."""
        end = time.monotonic() + PATIENCE_SECONDS
        while not (value := condition()):
            assert self.status is None, f'the call ended with status {self.status} before {what}'
            assert time.monotonic() < end, f'waited {PATIENCE_SECONDS} s for {what}'
            self.read()
        return value

    def await_all(self, what, condition, registrations):
        """Reads until condition(registration) holds for each. None of them may get an error."""
        self.until(what, lambda: all(map(condition, registrations)) or any(one.error for one in registrations))
        assert all(map(condition, registrations)), [one.error for one in registrations]

    def await_initialized(self, *registrations):
        self.await_all('INITIALIZED', lambda one: one.is_initialized, registrations)

    def await_resolved(self, ts, *registrations):
        self.await_all(f'the resolved timestamp {ts}', lambda one: one.resolved_ts >= ts, registrations)

    def catch_up(self, *registrations):
        """Reads until the registrations have everything that was committed before this call."""
        ts = self._client.timestamp()
        self.expedite()
        self.await_resolved(ts, *registrations)

    def await_error(self, registration):
        return self.until('an error', lambda: registration.error)

    def await_end(self):
        """Returns the status."""
        self.until('the end of the call', lambda: self.status is not None)
        return self.status
