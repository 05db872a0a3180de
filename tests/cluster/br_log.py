"""Plays `br log`, `br restore point` and TiDB's checkpoint advancer. It follows BR's source, not Rutile's.

Anything that would make BR fail or skip data fails an assertion. Like BR, it uses no keyspace prefix.
"""
import collections
import ctypes
import hashlib
import json
import pathlib
import re
import struct
import subprocess
import uuid
from collections.abc import Iterable, Iterator, MutableMapping
from typing import Any, NamedTuple

import protos
from change_feed import Client
from harness import Node, wait_until
from streams import Connection, Reply, framed
from test_br_calls import IMPORT, decoded
from test_statistics import request as http_request
from wire import _take_varint, _varint, memcomparable

LOG_BACKUP = '/logbackup.LogBackup/'
ROOT = b'/tidb/br-stream/'
RANGES = ((b'm', b'n'), (b't', b'u'))
DEFAULT, WRITE = b'default', b'write'
DELETE, PUT = 0, 1  # These are values of backup.FileType.
META_V2, ZSTD, PLAINTEXT = 1, 3, 1
MAX_TS = 2**64 - 1
RETRIED_STATUSES = (4, 8, 10, 14)  # BR repeats an Apply only after these gRPC codes.
SOURCE = 100  # It is the id of the table that is restored, and of its database.

Message = Any  # It is a result of protos.decode().
Values = dict[str, Any]  # It is an argument of protos.encode().
Entry = tuple[bytes, bytes]  # It has an encoded key with a timestamp, and a value.


class Refused(AssertionError):
    """A node has failed a request of a restore with something other than a region error."""


def table_prefix(table: int) -> bytes:
    return b't' + struct.pack('>Q', table + 2**63)


def database_prefix(database: int) -> bytes:
    return b'm' + memcomparable(b'DB:%d' % database) + struct.pack('>Q', ord('h'))


def prefix_end(prefix: bytes) -> bytes:
    kept = prefix.rstrip(b'\xff')
    return kept[:-1] + bytes([kept[-1] + 1])


def versioned(key: bytes, ts: int) -> bytes:
    return memcomparable(key) + struct.pack('>Q', MAX_TS - ts)


def ts_of(key: bytes) -> int:
    return MAX_TS - int.from_bytes(key[-8:], 'big')


def user_key(key: bytes) -> bytes:
    plain = decoded(key[:-8])
    assert memcomparable(plain) == key[:-8], key
    return plain


def contains(start: bytes, end: bytes, key: bytes) -> bool:
    return start <= key and (not end or key < end)


class Record(NamedTuple):
    """A value of TiKV's write column family."""
    kind: bytes
    start_ts: int
    short_value: bytes | None = None
    suffix: bytes = b''

    def encode(self) -> bytes:
        value = b'' if self.short_value is None else b'v' + bytes([len(self.short_value)]) + self.short_value
        return self.kind + _varint(self.start_ts) + value + self.suffix

    @staticmethod
    def parse(data: bytes) -> 'Record':
        start_ts, at = _take_varint(data, 1)
        value = None
        if data[at:at + 1] == b'v':
            end = at + 2 + data[at + 1]
            value, at = data[at + 2:end], end
        assert len(data) >= max(9, at) and data[:1] in b'PDLR' and data[at:at + 1] in b'RFlS', data
        return Record(data[:1], start_ts, value, data[at:])


def encode_call(method: str, values: Values) -> bytes:
    return framed(protos.encode(protos.request_types()[method], values))


def send(address: str, method: str, values: Values) -> Reply:
    with Connection(address) as connection:
        return connection.reply(connection.accept_responses().begin(method, encode_call(method, values)))


class Route(NamedTuple):
    region: Message
    peer: Message
    address: str

    def context(self) -> Values:
        return {'region_id': self.region.id, 'region_epoch': dict(vars(self.region.region_epoch)),
                'peer': {'id': self.peer.id, 'store_id': self.peer.store_id}}


def routes(client: Client, start: bytes, end: bytes) -> Iterator[Route]:
    """Yields the leaders of the regions that overlap a range of user keys."""
    while start < end:
        route = Route(*client.route(start))
        yield route
        start = decoded(route.region.end_key) or end


def gc_ratio(node: Node) -> float:
    return float(http_request(node, 'GET', '/config')[1]['gc']['ratio-threshold'])


def set_gc_ratio(nodes: Iterable[Node], ratio: str) -> None:
    """Works like BR's SET CONFIG, which sends the number as a string."""
    body = json.dumps({'gc.ratio-threshold': ratio})
    for node in nodes:
        answer = wait_until('SET CONFIG', lambda: (got := http_request(node, 'POST', '/config', body))[0] < 500 and got)
        assert answer[0] == 200, answer


class Folder(MutableMapping[str, bytes]):
    """Presents a directory like the objects of MockAws."""

    def __init__(self, path: pathlib.Path) -> None:
        self._path = path

    def __getitem__(self, name: str) -> bytes:
        return (self._path / name).read_bytes()

    def __setitem__(self, name: str, data: bytes) -> None:
        (self._path / name).parent.mkdir(parents=True, exist_ok=True)
        (self._path / name).write_bytes(data)

    def __delitem__(self, name: str) -> None:
        (self._path / name).unlink()

    def __iter__(self) -> Iterator[str]:
        return (str(path.relative_to(self._path)) for path in self._path.rglob('*') if path.is_file())

    def __len__(self) -> int:
        return sum(1 for _ in self)


def _decompress(data: bytes, length: int) -> bytes:
    function = ctypes.CDLL('libzstd.so.1').ZSTD_decompress
    function.argtypes, function.restype = 2 * [ctypes.c_char_p, ctypes.c_size_t], ctypes.c_size_t
    output = ctypes.create_string_buffer(length)
    assert function(output, length, data, len(data)) == length, 'a part is not ZSTD data of its stated length'
    return output.raw


def _streamed_frame(data: bytes) -> bytes:
    """Returns a ZSTD frame with one raw block. Like a streaming compressor's, it does not state its content's size."""
    return bytes.fromhex('28b52ffd0058') + (len(data) << 3 | 1).to_bytes(3, 'little') + data


def _join_entries(entries: list[Entry]) -> bytes:
    return b''.join(struct.pack('<I', len(item)) + item for entry in entries for item in entry)


def _split_entries(data: bytes) -> list[Entry]:
    items, at = [], 0
    while at < len(data):
        end = at + 4 + struct.unpack_from('<I', data, at)[0]
        items.append(data[at + 4:end])
        at = end
    assert at == len(data), 'the last entry of a part is truncated'
    return list(zip(items[::2], items[1::2], strict=True))


def _describe(cf: bytes, entries: list[Entry]) -> Values:
    """Returns the fields of a DataFileInfo that follow from its entries."""
    data, keys = _join_entries(entries), [key for key, _ in entries]
    values = {'sha256': hashlib.sha256(data).digest(), 'length': len(data), 'number_of_entries': len(keys),
              'start_key': min(keys), 'end_key': max(keys), 'is_meta': keys[0].startswith(b'm'),
              'min_ts': min(map(ts_of, keys)), 'max_ts': max(map(ts_of, keys))}
    prefix = b'm'
    if not values['is_meta']:
        values['table_id'] = table = int.from_bytes(user_key(keys[0])[1:9], 'big') - 2**63
        prefix = table_prefix(table)
    assert all(user_key(key).startswith(prefix) for key in keys), f'a part mixes tables: {keys}'
    if starts := [Record.parse(value).start_ts for _, value in entries if cf == WRITE and value]:
        values['min_begin_ts_in_default_cf'] = min(starts)
    return values


def _check_name(name: str, metadata: Message) -> None:
    """BR always reads a file with a name of TiKV 8.5.0, and skips others by what their names say."""
    if re.fullmatch(r'\d{1,20}-[-0-9a-f]{32,36}\.meta', name):
        return
    found = re.fullmatch('##-d#l#u#p#'.replace('#', '([0-9A-F]{16})') + r'\.meta', name)
    assert found, name
    flush_ts, store, min_start_ts, min_ts, max_ts, flags = (int(digits, 16) for digits in found.groups())
    infos = [info for group in metadata.file_groups for info in group.data_files_info]
    # A truncation may have removed parts since the file was named.
    assert store == metadata.store_id and 0 < min_start_ts <= min_ts <= metadata.min_ts, (name, metadata)
    assert metadata.max_ts <= max_ts < flush_ts, (name, metadata)
    assert all(min_start_ts <= info.min_begin_ts_in_default_cf for info in infos), (name, metadata)
    assert flags == 0 or (flags == 1 and not any(info.is_meta for info in infos)), (name, metadata)


def _bounds(parts: list[Values]) -> Values:
    return {'min_ts': min(part['min_ts'] for part in parts), 'max_ts': max(part['max_ts'] for part in parts)}


def _values_of(message: Message) -> Any:
    """Turns a decoded message back into an argument of protos.encode()."""
    if isinstance(message, list):
        return [_values_of(item) for item in message]
    if isinstance(message, (int, bytes)):
        return message
    return {name: _values_of(value) for name, value in vars(message).items() if value}


class Part(NamedTuple):
    path: bytes
    info: Message  # It is a DataFileInfo.
    entries: list[Entry]


class Log:
    """A backup's location. Nodes reach it through `backend`, and tests below `prefix` in `files`."""

    def __init__(self, backend: Values, files: MutableMapping[str, bytes], prefix: str,
                 cipher: Values | None = None) -> None:
        self.backend, self.files, self.prefix, self.cipher = backend, files, prefix, cipher
        self._parts: dict[str, list[Part]] = {}  # It has the verified parts of each metadata file.

    def _names(self, directory: str, suffix: str) -> list[str]:
        return [name for name in sorted(self.files)
                if name.startswith(f'{self.prefix}v1/{directory}/') and name.endswith(suffix)]

    def checkpoint(self) -> int:
        """Returns the last timestamp to which BR would restore."""
        return max((struct.unpack('<Q', self.files[name])[0] for name in self._names('global_checkpoint', '.ts')),
                   default=0)

    def parts(self) -> list[Part]:
        for name in self._names('backupmeta', '.meta'):
            if name not in self._parts:
                self._parts[name] = list(self._read_flush(name))
        return sorted((part for parts in self._parts.values() for part in parts), key=lambda part: part.info.min_ts)

    def commits(self) -> dict[tuple[bytes, int], bytes | None]:
        """Returns the value, or None for a deletion, of each user key and commit timestamp."""
        parts, found = self.parts(), {}
        values = dict(entry for part in parts if part.info.cf == DEFAULT for entry in part.entries)
        for key, data in (entry for part in parts if part.info.cf == WRITE for entry in part.entries):
            record = Record.parse(data)
            value = record.short_value
            if record.kind == b'P' and value is None:
                value = values[versioned(user_key(key), record.start_ts)]
            if record.kind in b'PD':
                assert found.setdefault((user_key(key), ts_of(key)), value) == value, f'the copies of {key!r} differ'
        return found

    def _read_flush(self, name: str) -> Iterator[Part]:
        metadata = protos.decode('backup.Metadata', self.files[name])
        assert metadata.meta_version == META_V2 and metadata.store_id, metadata
        _check_name(name.rpartition('/')[2], metadata)
        for group in metadata.file_groups:
            data = self.files[self.prefix + group.path.decode()]
            for info in group.data_files_info:
                assert metadata.min_ts <= group.min_ts <= info.min_ts, metadata
                assert metadata.max_ts >= group.max_ts >= info.max_ts, metadata
                assert info.cf in (DEFAULT, WRITE) and info.compression_type == ZSTD, info
                assert info.range_offset + info.range_length <= len(data), info
                stored = data[info.range_offset:info.range_offset + info.range_length]
                entries = _split_entries(_decompress(self._decrypt(stored, info.file_encryption_info), info.length))
                for field, value in _describe(info.cf, entries).items():
                    assert getattr(info, field) == value, f'{field} should be {value!r} in {info}'
                assert info.type == PUT or not any(value for _, value in entries), info
                yield Part(group.path, info, entries)

    def _decrypt(self, data: bytes, encryption: Message) -> bytes:
        assert bool(encryption) == bool(self.cipher), encryption
        if not self.cipher:
            return data
        assert encryption.plain_text_data_key and encryption.encryption_method == self.cipher['cipher_type'], encryption
        assert len(encryption.file_iv) == 16 and encryption.checksum == hashlib.sha256(data).digest(), encryption
        key = self.cipher['cipher_key']
        return subprocess.run(['openssl', 'enc', '-d', f'-aes-{8 * len(key)}-ctr', '-K', key.hex(),
                               '-iv', encryption.file_iv.hex()], input=data, capture_output=True, check=True).stdout

    def shifted(self, start_ts: int, restore_ts: int) -> int:
        """Returns the timestamp from which BR needs long values for the commits of this period."""
        infos = [part.info for part in self.parts() if part.info.cf == WRITE and part.info.min_begin_ts_in_default_cf]
        return min((info.min_begin_ts_in_default_cf for info in infos
                    if info.min_ts <= restore_ts and info.max_ts >= start_ts), default=start_ts)

    def truncate(self, until: int) -> None:
        limit = min(until, self.shifted(until, MAX_TS))
        for name in self._names('backupmeta', '.meta'):
            metadata = _values_of(protos.decode('backup.Metadata', self.files[name]))
            groups = metadata.get('file_groups', [])
            if kept := [group for group in groups if group['max_ts'] >= limit]:
                self.files[name] = protos.encode('backup.Metadata', {**metadata, 'file_groups': kept, **_bounds(kept)})
            else:
                del self.files[name]
            for group in groups:
                if group not in kept:
                    del self.files[self.prefix + group['path'].decode()]
        self._parts.clear()

    def add_flush(self, *parts: tuple[bytes, int, list[Entry]]) -> None:
        """Writes files as a TiKV store does. Each part is (column family, PUT or DELETE, entries)."""
        data, infos = b'', []
        for cf, kind, entries in parts:
            frame = _streamed_frame(_join_entries(entries))
            infos.append({**_describe(cf, entries), 'cf': cf, 'type': kind, 'compression_type': ZSTD,
                          'range_offset': len(data), 'range_length': len(frame)})
            data += frame
        name = f'{infos[0]["min_ts"]}-{uuid.uuid4()}'
        path = f'v1/20260101/00/1/{name}.log'
        self.files[self.prefix + path] = data
        self.files[f'{self.prefix}v1/backupmeta/{name}.meta'] = protos.encode('backup.Metadata', {
            'meta_version': META_V2, 'store_id': 1, **_bounds(infos),
            'file_groups': [{'path': path.encode(), 'data_files_info': infos, **_bounds(infos)}]})


class Task:
    """The commands of `br log`, which only use etcd and service safe points."""
    NAME = b'pitr'

    def __init__(self, client: Client, nodes: list[Node], log: Log) -> None:
        self.client, self.nodes, self.log = client, nodes, log
        self.start_ts = 0

    def key(self, kind: bytes, rest: bytes = b'') -> bytes:
        return ROOT + kind + b'/' + self.NAME + rest

    def _below(self, kind: bytes) -> Values:
        return {'key': self.key(kind, b'/'), 'range_end': self.key(kind, b'0')}

    def etcd(self, name: str, **values: Any) -> Message:
        def answer() -> Message:
            call = f'/etcdserverpb.KV/{name}', f'etcdserverpb.{name}Response'
            return next(filter(None, (self.client.call(node.address, *call, **values) for node in self.nodes)), None)
        return wait_until(f"etcd's {name}", answer)

    def read(self, prefix: bytes) -> dict[bytes, bytes]:
        pairs = self.etcd('Range', key=prefix, range_end=prefix_end(prefix)).kvs
        return {pair.key[len(prefix):]: pair.value for pair in pairs}

    def hold_gc(self, service: bytes, ts: int, seconds: int) -> None:
        self.client.pd('UpdateServiceGCSafePoint', service_id=service, safe_point=ts - 1, TTL=seconds)

    def start(self, start_ts: int = 0, security: Values | None = None) -> 'Task':
        for node in self.nodes:
            wait_until('log-backup.enable', lambda: http_request(node, 'GET', '/config')[1]['log-backup']['enable'])
        self.start_ts = self.log.checkpoint() or start_ts or self.client.timestamp()
        self.hold_gc(b'br-start', self.start_ts, 1800)
        self.log.files[self.log.prefix + 'backup.lock'] = b'This location is in use.'
        info = protos.encode('backup.StreamBackupTaskInfo', {
            'storage': self.log.backend, 'start_ts': self.start_ts, 'compression_type': ZSTD,
            'security_config': security or ({'plaintext_data_key': self.log.cipher} if self.log.cipher else {})})
        pairs = {self.key(b'info'): info, **{self.key(b'ranges', b'/' + start): end for start, end in RANGES}}
        self.etcd('Txn', success=[{'request_put': {'key': key, 'value': value}} for key, value in pairs.items()])
        return self

    def pause(self, value: bytes) -> None:
        self.hold_gc(self.NAME + b'_pause_safepoint', self.checkpoint(), 86_400)
        self.etcd('Put', key=self.key(b'pause'), value=value)

    def resume(self) -> None:
        self.etcd('DeleteRange', key=self.key(b'pause'))
        self.etcd('DeleteRange', **self._below(b'last-error'))
        self.hold_gc(self.NAME + b'_pause_safepoint', self.checkpoint(), 1800)

    def stop(self) -> None:
        keys = self.key(b'info'), self.key(b'pause'), self.key(b'checkpoint', b'/central_global')
        ranges = [*map(self._below, (b'ranges', b'checkpoint', b'last-error', b'storage-checkpoint')),
                  *({'key': key} for key in keys)]
        self.etcd('Txn', success=[{'request_delete_range': one} for one in ranges])
        self.hold_gc(self.NAME + b'_pause_safepoint', MAX_TS, 0)

    def checkpoint(self) -> int:
        """Returns the checkpoint that `br log status` shows."""
        saved = self.read(self.key(b'storage-checkpoint', b'/')).values()
        return max([self.start_ts, *(struct.unpack('>Q', value)[0] for value in saved)])

    def is_paused(self) -> bool:
        value = self.read(self.key(b'pause')).get(b'')
        assert not value or isinstance(json.loads(value), dict), value
        return value is not None

    def errors(self) -> dict[int, Message]:
        return {int(store): protos.decode('backup.StreamBackupError', value)
                for store, value in self.read(self.key(b'last-error', b'/')).items()}

    def await_idle(self) -> None:
        """Waits until no node flushes the task any more."""
        def is_idle(node: Node) -> bool:
            response = self.client.call(node.address, LOG_BACKUP + 'FlushNow', 'logbackup.FlushNowResponse')
            return bool(response) and not any(result.success for result in response.results)
        wait_until('the nodes to unload the task', lambda: all(map(is_idle, self.nodes)))


class Checkpoints:
    """The highest checkpoint that has been reported for each encoded key."""

    def __init__(self) -> None:
        self._spans: dict[tuple[bytes, bytes], int] = {}

    def add(self, start: bytes, end: bytes, ts: int) -> None:
        assert all(key == memcomparable(decoded(key)) for key in (start, end) if key), (start, end)
        self._spans[start, end] = max(ts, self._spans.get((start, end), 0))

    def at(self, key: bytes) -> int:
        return max((ts for span, ts in self._spans.items() if contains(*span, key)), default=0)

    def lowest(self) -> int:
        ends = [decoded(end) for _, end in self._spans]
        return min(self.at(memcomparable(key)) for start, end in RANGES for key in (start, *ends) if start <= key < end)


class _Subscription(Connection):
    """Receives a node's flush events and requests flushes. It waits for neither, because the storage may be down."""

    def __init__(self, address: str) -> None:
        super().__init__(address, kept_bytes=1 << 30)
        self._events = self.accept_responses().begin(LOG_BACKUP + 'SubscribeFlushEvent', framed(b''))
        self._flush = 0

    def poll(self, requests_flush: bool) -> Iterator[Message]:
        if requests_flush and (not self._flush or self._replies[self._flush].status is not None):
            self._flush = self.begin(LOG_BACKUP + 'FlushNow', framed(b''))
        self.sync()
        while self._replies[self._events].head and (encoded := self.next_message(self._events)) is not None:
            yield from protos.decode('logbackup.SubscribeFlushEventResponse', encoded).events
        if (status := self._replies[self._events].status) is not None:
            assert status not in (0, 1, 12), f'TiDB would not subscribe again after the status {status}'
            raise ConnectionError('the subscription has ended')


class Advancer:
    """Publishes a task's global checkpoint. It keeps its two sources apart, so that neither hides the other's gaps."""

    def __init__(self, task: Task, requests_flushes: bool = True) -> None:
        self._task, self.requests_flushes = task, requests_flushes
        self._subscriptions: dict[str, _Subscription] = {}
        self.streamed, self.polled = Checkpoints(), Checkpoints()
        self.published = task.start_ts

    def close(self) -> None:
        while self._subscriptions:
            self._subscriptions.popitem()[1].__exit__()

    def checkpoint_of(self, key: bytes) -> int:
        return max(source.at(memcomparable(key)) for source in (self.streamed, self.polled))

    def tick(self) -> None:
        task = self._task
        for node in task.nodes:
            self._listen(node.address)
        for start, end in RANGES:
            for route in routes(task.client, start, end):
                self._ask(route)
        if (lowest := min(self.streamed.lowest(), self.polled.lowest())) > self.published:
            self.published = lowest
            task.etcd('Put', key=task.key(b'checkpoint', b'/central_global'), value=struct.pack('>Q', lowest))
            task.hold_gc(b'log-backup-coordinator', lowest, 86_400)

    def _listen(self, address: str) -> None:
        try:
            if address not in self._subscriptions:
                self._subscriptions[address] = _Subscription(address)
            for event in self._subscriptions[address].poll(self.requests_flushes):
                self.streamed.add(event.start_key, event.end_key, event.checkpoint)
        except OSError:
            if address in self._subscriptions:
                self._subscriptions.pop(address).__exit__()

    def _ask(self, route: Route) -> None:
        """Also asks with a wrong epoch and for a missing region. TiDB reads the region of those answers too."""
        region, version = route.region, route.region.region_epoch.version
        asked = [{'id': region.id, 'epoch_version': version}, {'id': region.id, 'epoch_version': version + 1000},
                 {'id': 2**40, 'epoch_version': 1}]
        if response := self._task.client.call(route.address, LOG_BACKUP + 'GetLastFlushTSOfRegion',
                                              'logbackup.GetLastFlushTSOfRegionResponse', regions=asked):
            answers = response.checkpoints
            assert [one.region and one.region.id for one in answers] == [one['id'] for one in asked], answers
            assert answers[1].err and answers[2].err, answers
            if not answers[0].err:
                start, end = (key and memcomparable(decoded(key)) for key in (region.start_key, region.end_key))
                self.polled.add(start, end, answers[0].checkpoint)


class Restore:
    """The log phase of `br restore point`. The table and the database SOURCE both get the id `target`."""

    def __init__(self, client: Client, log: Log, start_ts: int, restore_ts: int, target: int) -> None:
        self._client, self._log, self._restore_ts, self._target = client, log, restore_ts, target
        self._from = {WRITE: start_ts, DEFAULT: log.shifted(start_ts, restore_ts)}
        parts = [part for part in log.parts()
                 if part.info.min_ts <= restore_ts and part.info.max_ts >= self._from[part.info.cf]]
        self._schema_parts = [part for part in parts if part.info.is_meta]
        self.parts = [part for part in parts if not part.info.is_meta and part.info.table_id == SOURCE]

    def run(self, reverse: bool = False) -> None:
        self.put_schema()
        for kind in (PUT, DELETE):
            batches = collections.defaultdict(list)
            for part in reversed(self.parts) if reverse else self.parts:
                if part.info.type == kind:
                    batches[part.info.region_id, kind == PUT and part.info.cf].append(part)
            for parts in batches.values():
                for first in range(0, len(parts), 8):
                    self.apply(parts[first:first + 8])

    def put_schema(self) -> None:
        """All write records get one new commit timestamp, so a later batch overwrites an earlier one."""
        old, new, commit_ts = database_prefix(SOURCE), database_prefix(self._target), self._client.timestamp()
        for cf in (DEFAULT, WRITE):
            entries = sorted((ts_of(key), user_key(key), value)
                             for part in self._schema_parts if part.info.cf == cf for key, value in part.entries)
            pairs = [(versioned(new + key[len(old):], commit_ts if cf == WRITE else ts), value)
                     for ts, key, value in entries
                     if value and key.startswith(old) and self._from[cf] <= ts <= self._restore_ts]
            # BR's batches are larger. These are small so that short tests have several.
            for first in range(0, len(pairs), 3):
                wait_until('RawBatchPut', lambda: self._try_put(cf, dict(pairs[first:first + 3])))

    def _try_put(self, cf: bytes, pairs: dict[bytes, bytes]) -> bool:
        while pairs:
            route = Route(*self._client.route(user_key(min(pairs))))
            keys = [key for key in pairs if contains(route.region.start_key, route.region.end_key, key)]
            response = self._client.call(
                route.address, '/tikvpb.Tikv/RawBatchPut', 'kvrpcpb.RawBatchPutResponse', context=route.context(),
                cf=cf, pairs=[{'key': key, 'value': pairs.pop(key)} for key in keys], ttls=[0] * len(keys))
            if not response or response.region_error:
                return False
            if response.error:
                raise Refused(response.error)
        return True

    def request(self, parts: list[Part], route: Route) -> Values:
        # An encoded table prefix has a complete group with its marker, and one more byte.
        rule = {'old_key_prefix': memcomparable(table_prefix(SOURCE))[:10],
                'new_key_prefix': memcomparable(table_prefix(self._target))[:10]}
        copied = 'cf', 'range_offset', 'range_length', 'length', 'sha256', 'compression_type', 'file_encryption_info'
        metas = [{**{name: value for name, value in _values_of(part.info).items() if name in copied},
                  'name': part.path, 'is_delete': part.info.type == DELETE,
                  'start_ts': self._from[part.info.cf], 'restore_ts': self._restore_ts,
                  'start_key': route.region.start_key, 'end_key': route.region.end_key} for part in parts]
        return {'context': route.context(), 'metas': metas, 'rewrite_rules': [rule] * len(metas), 'rewrite_rule': {},
                'storage_backend': self._log.backend, 'cipher_info': self._log.cipher or {'cipher_type': PLAINTEXT}}

    def apply(self, parts: list[Part], **overrides: Any) -> None:
        """Sends the parts to the regions that their key bounds select. `overrides` replaces fields of the requests."""
        prefix = table_prefix(self._target)
        start = prefix + min(user_key(part.info.start_key) for part in parts)[len(prefix):]
        last = prefix + max(user_key(part.info.end_key) for part in parts)[len(prefix):]
        wait_until('Apply', lambda: not any(send_apply(route.address, self.request(parts, route) | overrides)
                                            for route in routes(self._client, start, last + b'\0')))


def send_apply(address: str, request: Values) -> set[str]:
    """Returns the names of the region errors, which are none after a success. Other errors raise Refused."""
    reply = send(address, IMPORT + 'Apply', request)
    if reply.status in RETRIED_STATUSES:
        return {f'status {reply.status}'}
    if reply.status:
        raise Refused(f'Apply failed with the status {reply.status}')
    error = protos.decode('import_sstpb.ApplyResponse', reply.head).error
    if not error or not (error.message or error.store_error):
        return set()
    if error.store_error and (names := set(_values_of(error.store_error)) - {'message'}):
        return names
    raise Refused(error)
