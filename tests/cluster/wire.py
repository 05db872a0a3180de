"""Unary calls of gRPC by hand, for what no command of the program does: what a client leaves behind
that dies in the middle. Just enough of HTTP/2, and of the encoding of messages.
"""
import os
import socket
import ssl
import struct

from harness import wait_until

_DATA, _HEADERS, _SETTINGS, _PING, _WINDOW_UPDATE = 0, 1, 4, 6, 8
_INITIAL_WINDOW_SIZE, _WINDOW_BYTES = 4, 1 << 30  # Flow control never holds back an answer.
_END_STREAM, _END_HEADERS, _ACK = 1, 4, 1


def message(*fields):
    """An encoded message: (number, value) with an integer or bytes, which may be a message."""
    return b''.join(_varint(number << 3) + _varint(value) if isinstance(value, int)
                    else _varint(number << 3 | 2) + _varint(len(value)) + value
                    for number, value in fields)


def fields(encoded):
    """The fields of a message as {number: [values]}. Fixed numbers do not occur here."""
    found, at = {}, 0
    while at < len(encoded):
        tag, at = _take_varint(encoded, at)
        value, at = _take_varint(encoded, at)
        if tag & 7 == 2:
            value, at = encoded[at:at + value], at + value
        found.setdefault(tag >> 3, []).append(value)
    return found


def packed(encoded):
    """Yields the numbers of a packed repeated field."""
    at = 0
    while at < len(encoded):
        number, at = _take_varint(encoded, at)
        yield number


def connect(address, timeout, protocol='h2'):
    """Opens a connection, by default for HTTP/2, with TLS if the environment names certificates."""
    host, port = address.rsplit(':', 1)
    connection = socket.create_connection((host, int(port)), timeout=timeout)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if 'RUTILE_TLS_CA' not in os.environ:
        return connection
    context = ssl.create_default_context(cafile=os.environ['RUTILE_TLS_CA'])
    context.load_cert_chain(os.environ['RUTILE_TLS_CERT'], os.environ['RUTILE_TLS_KEY'])
    context.set_alpn_protocols([protocol])
    return context.wrap_socket(connection, server_hostname=host)


def credentials():
    """Returns the headers that carry the environment's token, if it has one."""
    if 'RUTILE_TOKEN_FILE' not in os.environ:
        return ()
    with open(os.environ['RUTILE_TOKEN_FILE'], encoding='ascii') as file:
        return (('authorization', f'Bearer {file.read().strip()}'),)


def call(address, method, request, timeout=20):
    """The encoded answer of '/package.Service/Method', or the first one of a stream; b'' where there is none."""
    with connect(address, timeout) as connection:
        headers = ((':method', 'POST'), (':scheme', 'http'), (':path', method), (':authority', address),
                   ('te', 'trailers'), ('content-type', 'application/grpc'), *credentials())
        connection.sendall(b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
                           + _frame(_SETTINGS, 0, 0, struct.pack('>HI', _INITIAL_WINDOW_SIZE, _WINDOW_BYTES))
                           + _frame(_WINDOW_UPDATE, 0, 0, struct.pack('>I', _WINDOW_BYTES))
                           + _frame(_HEADERS, _END_HEADERS, 1, b''.join(_literal(*header) for header in headers))
                           + _data_frames(struct.pack('>BI', 0, len(request)) + request))
        body = b''
        while True:
            head = _read(connection, 9)
            size, kind, flags = int.from_bytes(head[:3], 'big'), head[3], head[4]
            payload = _read(connection, size)
            if kind in (_SETTINGS, _PING) and not flags & _ACK:
                connection.sendall(_frame(kind, _ACK, 0, payload if kind == _PING else b''))
            if kind == _DATA:
                body += payload
            if kind in (_DATA, _HEADERS) and flags & _END_STREAM:
                return body[5:5 + int.from_bytes(body[1:5], 'big')]


def stored(key):
    """Returns a raw key as region boundaries have it: with keyspaces, prefixed and in memcomparable form."""
    if os.environ.get('RUTILE_API_VERSION') != 'v2':
        return key.encode()
    return memcomparable('r\0\0\0' + key)


def memcomparable(key):
    """Returns a key, which is text or bytes, in the form that region boundaries have between transactional keys."""
    data = key.encode() if isinstance(key, str) else key
    groups = [data[at:at + 8] for at in range(0, len(data) + 1, 8)]
    return b''.join(group.ljust(8, b'\0') + bytes([0xF7 + len(group)]) for group in groups)


def boundaries(address):
    """Returns the start keys of the regions in a node's routes, or nothing while these have a gap."""
    regions = [fields(meta) for meta in fields(call(address, '/pdpb.PD/ScanRegions', b'')).get(2, [])]
    starts, ends = ([region.get(number, [b''])[0] for region in regions] for number in (2, 3))
    return starts if [b''] + ends == starts + [b''] else []


def split_at(address, keys, encode=stored):
    """Splits regions at these keys, which are text. The node's routes may show the new regions only later."""
    for first in range(0, len(keys), 1000):
        request = message(*[(2, encode(key)) for key in keys[first:first + 1000]])
        wait_until('a split', lambda: fields(call(address, '/pdpb.PD/SplitRegions', request)).get(2) == [100])


def split_and_await_routes(address, keys):
    """Works like split_at(), and waits for the routes. They must fit in one response, so it is for few regions."""
    def is_routed():
        split_at(address, keys)  # It is repeated because a merge may remove a boundary before it is seen.
        return {stored(key) for key in keys} <= set(boundaries(address))

    wait_until('the new routes', is_routed)


def _varint(number):
    out = bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    out.append(number)
    return bytes(out)


def _take_varint(encoded, at):
    number, shift = 0, 0
    while True:
        number |= (encoded[at] & 0x7F) << shift
        shift += 7
        at += 1
        if encoded[at - 1] < 0x80:
            return number, at


def _literal(name, value):
    """A header that is not indexed; both texts shorter than 127 bytes."""
    return b'\0' + bytes([len(name)]) + name.encode() + bytes([len(value)]) + value.encode()


def _frame(kind, flags, stream, payload):
    return len(payload).to_bytes(3, 'big') + struct.pack('>BBI', kind, flags, stream) + payload


def _data_frames(body, most=16384):
    return b''.join(_frame(_DATA, _END_STREAM if at + most >= len(body) else 0, 1, body[at:at + most])
                    for at in range(0, len(body), most))


def _read(connection, size):
    data = b''
    while len(data) < size:
        more = connection.recv(size - len(data))
        if not more:
            raise ConnectionError('the server has closed the connection')
        data += more
    return data
