"""gRPC calls of any size on one connection, with flow control and statuses. wire.call has neither."""
import socket
import struct
import zlib
from typing import NamedTuple

from harness import PATIENCE_SECONDS
from wire import _frame, _literal, connect, credentials

_DATA, _HEADERS, _RESET, _SETTINGS, _PING, _WINDOW = 0, 1, 3, 4, 6, 8
_END_STREAM, _ACK, _END_HEADERS = 1, 1, 4
_FRAME_BYTES, _FIRST_WINDOW, _MAX_WINDOW = 16384, 65535, 2**31 - 1
# The name 'grpc-status' in HPACK's Huffman code. The client allows no dynamic table, so it is always spelled out, and
# a value of one or two digits is never Huffman-coded.
_STATUS_NAME = bytes.fromhex('889acac8b21234da8f')
_KEPT_BYTES = 1 << 20


class Reply(NamedTuple):
    status: int  # gRPC's code. It is None while the stream is open, and -1 if it was reset.
    size: int    # The bytes of all messages, with their prefixes.
    head: bytes  # The first mebibyte, without the first prefix.


def framed(request, compress=False):
    body = zlib.compress(request, 1) if compress else request
    return struct.pack('>BI', compress, len(body)) + body


class Connection:
    def __init__(self, address, kept_bytes=_KEPT_BYTES):
        """`kept_bytes` limits the unread responses that are kept for each call. The rest is only counted."""
        self._kept_bytes = kept_bytes
        self._socket = connect(address, PATIENCE_SECONDS)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._reader = self._socket.makefile('rb', buffering=1 << 20)
        self._windows = {0: _FIRST_WINDOW}
        self._first_window = _FIRST_WINDOW
        self._replies = {}
        self._unacknowledged = 0
        self._pings = self._pongs = 0
        self._socket.sendall(b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
                             + _frame(_SETTINGS, 0, 0, struct.pack('>HIHI', 1, 0, 4, _MAX_WINDOW)))
        self.sync()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._reader.close()
        self._socket.close()

    def accept_responses(self):
        """Until this is called, the server can send 64 KiB of responses and no more."""
        self._socket.sendall(_frame(_WINDOW, 0, 0, struct.pack('>I', _MAX_WINDOW - _FIRST_WINDOW)))
        return self

    def begin(self, method, body, end=True, more_headers=()):
        """Sends the framed messages of a new call, and returns its stream."""
        stream = 2 * len(self._replies) + 1
        self._replies[stream], self._windows[stream] = Reply(None, 0, bytearray()), self._first_window
        headers = ((':method', 'POST'), (':scheme', 'http'), (':path', method), ('content-type', 'application/grpc'),
                   ('grpc-encoding', 'deflate'), *credentials(), *more_headers)
        self._socket.sendall(_frame(_HEADERS, _END_HEADERS, stream, b''.join(_literal(*one) for one in headers)))
        self.send(stream, body, end)
        return stream

    def send(self, stream, body, end=False):
        """Sends more framed messages of a call."""
        sent = 0
        while sent < len(body) and self._replies[stream].status is None:
            size = min(len(body) - sent, _FRAME_BYTES, self._windows[0], self._windows[stream])
            if size == 0:
                self._receive()
                continue
            self._socket.sendall(_frame(_DATA, 0, stream, body[sent:sent + size]))
            sent += size
            self._windows[0] -= size
            self._windows[stream] -= size
        if end:
            self._socket.sendall(_frame(_DATA, _END_STREAM, stream, b''))

    def reply(self, stream, first_bytes=False):
        """Waits for the end of the call, or with `first_bytes` for any response."""
        while self._replies[stream].status is None and not (first_bytes and self._replies[stream].size):
            self._receive()
        reply = self._replies[stream]
        return reply._replace(head=bytes(reply.head[5:]))

    def messages(self, stream):
        """Yields the messages of a call that has ended. They must not exceed a mebibyte together."""
        reply, at = self._replies[stream], 0
        assert len(reply.head) == reply.size
        while at < reply.size:
            size = int.from_bytes(reply.head[at + 1:at + 5], 'big')
            yield bytes(reply.head[at + 5:at + 5 + size])
            at += 5 + size

    def next_message(self, stream):
        """Waits for the next message of a call and consumes it. Returns None once the call has ended."""
        while True:
            reply = self._replies[stream]
            end = 5 + int.from_bytes(reply.head[1:5], 'big')
            if len(reply.head) >= end:
                self._replies[stream] = reply._replace(head=reply.head[end:])
                return bytes(reply.head[5:end])
            if reply.status is not None:
                return None
            self._receive()

    def ping(self):
        self._pings += 1
        self._socket.sendall(_frame(_PING, 0, 0, bytes(8)))

    def sync(self):
        """Returns when the server has read all that was sent."""
        self.ping()
        while self._pongs < self._pings:
            self._receive()

    def _receive(self):
        head = self._reader.read(9)
        if len(head) < 9:
            raise ConnectionError('the server has closed the connection')
        kind, flags, stream = struct.unpack('>BBI', head[3:])
        payload = self._reader.read(int.from_bytes(head[:3], 'big'))
        reply = self._replies.get(stream)
        if kind == _DATA:
            if len(reply.head) < self._kept_bytes:
                reply.head.extend(payload)
            self._replies[stream] = Reply(None, reply.size + len(payload), reply.head)
            self._acknowledge(len(payload))
        elif kind == _HEADERS and flags & _END_STREAM:
            at = payload.index(_STATUS_NAME) + len(_STATUS_NAME)
            self._replies[stream] = reply._replace(status=int(payload[at + 1:at + 1 + payload[at]]))
        elif kind == _RESET and reply.status is None:
            self._replies[stream] = reply._replace(status=-1)
        elif kind == _WINDOW:
            self._windows[stream] += int.from_bytes(payload, 'big')
        elif kind == _PING and flags & _ACK:
            self._pongs += 1
        elif kind in (_SETTINGS, _PING) and not flags & _ACK:
            if kind == _SETTINGS:
                self._first_window = dict(struct.iter_unpack('>HI', payload)).get(4, self._first_window)
            self._socket.sendall(_frame(kind, _ACK, 0, payload if kind == _PING else b''))

    def _acknowledge(self, size):
        self._unacknowledged += size
        if self._unacknowledged >= 1 << 28:
            self._socket.sendall(_frame(_WINDOW, 0, 0, struct.pack('>I', self._unacknowledged)))
            self._unacknowledged = 0
