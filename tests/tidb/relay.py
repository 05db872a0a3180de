"""Observes the DAG requests that TiDB sends to a node."""
from __future__ import annotations

import collections
import contextlib
import pathlib
import socket
import threading
import typing

HTTP2_PREFACE = b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
DAG_REQUEST = 103


class Message:
    """A protobuf message that is parsed without its schema. Fields are accessed by number."""

    def __init__(self, data: bytes) -> None:
        self._data, self._at = data, 0
        self.fields: dict[int, list[typing.Any]] = collections.defaultdict(list)
        while self._at < len(data):
            number, wire_type = divmod(self._varint(), 8)
            if wire_type == 0:
                self.fields[number].append(self._varint())
                continue
            size = self._varint() if wire_type == 2 else {1: 8, 5: 4}[wire_type]
            self.fields[number].append(data[self._at:self._at + size])
            self._at += size

    def _varint(self) -> int:
        value = shift = 0
        while True:
            byte = self._data[self._at]
            self._at += 1
            value |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return value - (value >> 63 << 64)

    def integer(self, number: int, default: int = 0) -> int:
        return int((self.fields[number] or [default])[-1])

    def string(self, number: int) -> bytes:
        return bytes((self.fields[number] or [b''])[-1])

    def message(self, number: int) -> Message:
        return Message(self.string(number))

    def messages(self, number: int) -> list[Message]:
        return [Message(data) for data in self.fields[number]]


class Relay:
    """Forwards connections from one loopback port to another, unchanged.

    If `directory` has a file whose name is a table's id, each DAG request that scans this table replaces the file's
    content before the node receives it. TiDB must not batch its requests.
    """

    def __init__(self, port: int, node_port: int, directory: pathlib.Path) -> None:
        self._listener = socket.create_server(('127.0.0.1', port))
        self._node_port = node_port
        self._directory = directory
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while True:
            client, _ = self._listener.accept()
            try:
                node = socket.create_connection(('127.0.0.1', self._node_port))
            except OSError:
                client.close()
                continue
            for source, target in ((client, node), (node, client)):
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self._forward, args=(source, target), daemon=True).start()

    def _forward(self, source: socket.socket, target: socket.socket) -> None:
        frames: bytearray | None = None  # It stays None unless the source is an HTTP/2 client.
        streams: dict[bytes, bytearray] = collections.defaultdict(bytearray)
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if frames is None and data.startswith(HTTP2_PREFACE):
                    frames = bytearray(data[len(HTTP2_PREFACE):])
                elif frames is not None:
                    frames += data
                if frames is not None:
                    self._consume_frames(frames, streams)
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
        source.close()

    def _consume_frames(self, frames: bytearray, streams: dict[bytes, bytearray]) -> None:
        while len(frames) >= (end := 9 + int.from_bytes(frames[:3], 'big')):
            is_data, ends_stream, stream = frames[3] == 0, frames[4] & 1, bytes(frames[5:9])
            if is_data:
                streams[stream] += frames[9:end]
                if ends_stream:
                    # A unary call has one message, after gRPC's header of five bytes.
                    self._observe(bytes(streams.pop(stream)[5:]))
            del frames[:end]

    def _observe(self, data: bytes) -> None:
        # The messages of other calls may fail to parse as a coprocessor.Request.
        with contextlib.suppress(IndexError, KeyError, TypeError):
            request = Message(data)
            if request.fields[2] == [DAG_REQUEST]:
                table_scan = request.message(3).messages(2)[0].message(2)
                path = self._directory / str(table_scan.integer(1))
                if path.exists():
                    path.write_bytes(request.string(3))
