"""Decodes the values in coprocessor responses into text. The recording has TiKV's answers in exactly this text."""
import io
import json
import struct
from typing import NamedTuple

# These are MySQL's column types.
TINY, SHORT, LONG, FLOAT, DOUBLE, NULL, TIMESTAMP, BIGINT, MEDIUM, DATE, TIME, DATETIME, YEAR = range(1, 14)
BIT, VECTOR, JSON, DECIMAL, ENUM, SET = 16, 225, 245, 246, 247, 248
KINDS = {tp: kind for kind, types in dict(
    Int=[TINY, SHORT, MEDIUM, LONG, BIGINT, YEAR], Real=[FLOAT, DOUBLE], Decimal=[DECIMAL], Duration=[TIME],
    Time=[DATE, DATETIME, TIMESTAMP], Json=[JSON], Vector=[VECTOR], Hybrid=[BIT, ENUM, SET]).items() for tp in types}
UNSIGNED_FLAG = 32
SIGN = 1 << 63
DIGIT_BYTES = 0, 1, 1, 2, 2, 3, 3, 4, 4, 4  # The size of a group of decimal digits, by their number.

# The first byte of a datum is one of these.
(NULL_DATUM, COMPARABLE_BYTES, COMPACT_BYTES, INT, UINT, REAL, DECIMAL_DATUM, DURATION, VARINT, UVARINT,
 JSON_DATUM) = range(11)
VECTOR_DATUM = 20

# These are the type codes of binary JSON.
JSON_OBJECT, JSON_ARRAY, JSON_LITERAL = 1, 3, 4
JSON_INT, JSON_UINT, JSON_REAL, JSON_STRING, JSON_OPAQUE = range(9, 14)
JSON_TIMES, JSON_DURATION = {14: 'date', 15: 'datetime', 16: 'timestamp'}, 17
DATE_TAG = 14  # The low four bits of a time have this value in a date, and otherwise twice its precision.


class Type(NamedTuple):
    """The first fields of tipb.FieldType."""
    tp: int
    flag: int = 0
    flen: int = 20
    decimal: int = 0

    @property
    def kind(self):
        return KINDS.get(self.tp, 'String')

    @property
    def is_signed(self):
        return self.tp in (YEAR, TIME) or (self.kind == 'Int' and not self.flag & UNSIGNED_FLAG)


def _read_varint(stream, signed=False):
    byte = stream.read(1)[0]
    number = byte if byte < 128 else byte & 127 | _read_varint(stream) << 7
    return number >> 1 ^ -(number & 1) if signed else number


def _string_text(data):
    return repr(data.decode(errors='surrogateescape')).replace('\\udc', '\\x')


def _fraction_text(digits, shown):
    """Shows the declared number of digits, and any others that are not zero."""
    return ('.' + digits.rstrip('0').ljust(shown, '0')).rstrip('.')


def _time_text(bits):
    """Takes a time in the layout of a chunk."""
    date = f'{bits >> 50:04}-{bits >> 46 & 15:02}-{bits >> 41 & 31:02}'
    if bits % 2**41 == DATE_TAG:
        return date
    clock = f'{bits >> 36 & 31:02}:{bits >> 30 & 63:02}:{bits >> 24 & 63:02}'
    fraction = _fraction_text(f'{bits >> 4 & 0xFFFFF:06}', (bits >> 1 & 7) % 7)
    return f'{date} {clock}{fraction}' + (' as a date' if bits & 15 == DATE_TAG else '')


def _duration_text(nanoseconds):
    seconds, rest = divmod(abs(nanoseconds), 10**9)
    clock = f'{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}'
    return ('-' if nanoseconds < 0 else '') + clock + _fraction_text(f'{rest:09}', 0)


def _read_json_container(stream, is_object):
    data = stream.read(8)
    count, size = struct.unpack('<II', data)
    data += stream.read(size - 8)
    start = 8 + 6 * count if is_object else 8
    items = [_read_json(io.BytesIO(bytes([at & 255]) if code == JSON_LITERAL else data[at:]), code)
             for code, at in struct.iter_unpack('<BI', data[start:start + 5 * count])]
    if not is_object:
        return '[%s]' % ', '.join(items)
    keys = [json.dumps(data[at:at + length].decode(errors='surrogateescape'))
            for at, length in struct.iter_unpack('<IH', data[8:start])]
    return '{%s}' % ', '.join(f'{key}: {item}' for key, item in zip(keys, items))


def _read_json(stream, code):
    if code in (JSON_OBJECT, JSON_ARRAY):
        return _read_json_container(stream, code == JSON_OBJECT)
    if code == JSON_LITERAL:
        return ('null', 'true', 'false')[stream.read(1)[0]]
    if code == JSON_STRING:
        return json.dumps(stream.read(_read_varint(stream)).decode(errors='surrogateescape'))
    if code == JSON_OPAQUE:
        return f'opaque{stream.read(1)[0]}({stream.read(_read_varint(stream)).hex()})'
    [number] = struct.unpack({JSON_INT: '<q', JSON_REAL: '<d', JSON_DURATION: '<q'}.get(code, '<Q'), stream.read(8))
    if code == JSON_DURATION:
        return f'time({_duration_text(number)}, {stream.read(4)[0]})'
    if code in (JSON_INT, JSON_UINT, JSON_REAL):
        return f'{number}u' if code == JSON_UINT else str(number)
    return f'{JSON_TIMES[code]}({_time_text(number & ~15)})'


def _read_decimal(stream, shown):
    precision, scale = stream.read(2)
    whole = precision - scale
    groups = [size for size in [whole % 9, *[9] * (whole // 9 + scale // 9), scale % 9] if size]
    data = bytearray(stream.read(sum(DIGIT_BYTES[size] for size in groups)))
    is_negative = data[0] < 128
    data[0] ^= 128
    plain = io.BytesIO(bytes(byte ^ 255 for byte in data) if is_negative else data)
    digits = ''.join(f'{int.from_bytes(plain.read(DIGIT_BYTES[size])):0{size}}' for size in groups)
    return ('-' if is_negative else '') + str(int('0' + digits[:whole])) + _fraction_text(digits[whole:], shown)


def _read_integer(stream, flag, column):
    """Reads a datum that is stored as an integer, as times and durations are too."""
    if flag in (VARINT, UVARINT):
        number = _read_varint(stream, flag == VARINT)
    else:
        number = int.from_bytes(stream.read(8)) - {INT: SIGN, UINT: 0, DURATION: SIGN}[flag]
    if column.kind in ('Time', 'Hybrid') and flag not in (UINT, UVARINT):
        return f'signed {number}'  # TiDB would not convert it.
    if column.kind == 'Time':
        year, month = divmod(number >> 46, 13)
        tag = DATE_TAG if column.tp == DATE else 2 * max(column.decimal, 0)
        return _time_text(year << 50 | month << 46 | number & 2**46 - 2**24 | (number & 0xFFFFF) << 4 | tag)
    if column.tp == TIME:
        return _duration_text(number)
    return str((number + SIGN) % 2**64 - SIGN if column.is_signed else number % 2**64)


def _read_datum(stream, column):
    flag = stream.read(1)[0]
    if flag == NULL_DATUM:
        return 'NULL'
    if flag == COMPARABLE_BYTES:
        data = b''
        while (group := stream.read(9))[8] == 255:
            data += group[:8]
        return _string_text(data + group[:group[8] - 247])
    if flag == COMPACT_BYTES:
        return _string_text(stream.read(_read_varint(stream, signed=True)))
    if flag == REAL:
        bits = int.from_bytes(stream.read(8))
        [real] = struct.unpack('>d', (bits ^ (SIGN if bits & SIGN else 2**64 - 1)).to_bytes(8))
        return repr(struct.unpack('f', struct.pack('f', real))[0] if column.tp == FLOAT else real)
    if flag == DECIMAL_DATUM:
        return _read_decimal(stream, column.decimal)
    if flag == JSON_DATUM:
        return _read_json(stream, stream.read(1)[0])
    if flag == VECTOR_DATUM:
        data = stream.read(4 * int.from_bytes(stream.read(4), 'little'))
        return str([item for item, in struct.iter_unpack('<f', data)])
    return _read_integer(stream, flag, column)


def datum_text(data, column):
    return _read_datum(io.BytesIO(data), column)


def _chunk_cell_text(data, column):
    match column.kind:
        case 'Int':
            return str(int.from_bytes(data, 'little', signed=column.is_signed))
        case 'Real':
            return repr(struct.unpack('<f' if column.tp == FLOAT else '<d', data)[0])
        case 'Time':
            return _time_text(int.from_bytes(data, 'little'))
        case 'Duration':
            return _duration_text(int.from_bytes(data, 'little', signed=True))
        case 'Decimal':
            whole, scale, shown, is_negative, *words = struct.unpack('<4B9I', data)
            digits, point = ''.join(f'{word:09}' for word in words), (whole + 8) // 9 * 9
            fraction = _fraction_text(digits[point:point + scale], shown)
            return ('-' if is_negative else '') + str(int('0' + digits[:point])) + fraction
        case 'Hybrid' if column.tp == BIT:
            return f'0x{data.hex()}'
        case 'Hybrid':
            return f'{int.from_bytes(data[:8], "little")}:{_string_text(data[8:])}'
        case 'Json' | 'Vector':
            return datum_text(bytes([JSON_DATUM if column.tp == JSON else VECTOR_DATUM]) + data, column)
    return _string_text(data)


def _read_chunk_column(stream, column):
    count, nulls = struct.unpack('<II', stream.read(8))
    present = int.from_bytes(stream.read((count + 7) // 8), 'little') if nulls else -1
    width = 4 if column.tp == FLOAT else dict(Int=8, Real=8, Time=8, Duration=8, Decimal=40).get(column.kind)
    ends = range(0, count * width + 1, width) if width else struct.unpack(f'<{count + 1}q', stream.read(8 * count + 8))
    data = stream.read(ends[-1])
    return [_chunk_cell_text(data[ends[i]:ends[i + 1]], column) if present >> i & 1 else 'NULL' for i in range(count)]


def read_rows(data, columns, is_chunk):
    """Yields the rows of a tipb.Chunk, which is in the chunk encoding or else the default one."""
    stream = io.BytesIO(data)
    while stream.tell() < len(data):
        if is_chunk:
            yield from map(list, zip(*(_read_chunk_column(stream, column) for column in columns), strict=True))
        else:
            yield [_read_datum(stream, column) for column in columns]
