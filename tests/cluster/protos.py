"""The services and messages of proto/, so that tests can encode and decode by field name and list all methods."""
import functools
import pathlib
import re
import types
from typing import NamedTuple

from wire import fields, message, packed

PROTO = pathlib.Path(__file__).resolve().parents[2] / 'proto'
_STATEMENT = re.compile(r'''
    package\s+(?P<package>[\w.]+)\s*;
  | (?P<block>message|service|enum|oneof)\s+(?P<name>\w+)\s*\{
  | rpc\s+(?P<method>\w+)\s*\(\s*(?:stream\s+)?(?P<request>[\w.]+)
  | (?P<label>repeated\s+|optional\s+)?(?P<type>map<[^>]+>|[\w.]+)\s+(?P<field>\w+)\s*=\s*(?P<number>\d+)
  | (?P<open>\{) | (?P<close>\})''', re.X)


class Field(NamedTuple):
    number: int
    type: str  # A scalar's name, 'map', or the name of a message or enum as it is written.
    is_repeated: bool


@functools.cache
def _schema():
    methods, messages = {}, {}
    for path in sorted(PROTO.rglob('*.proto')):
        scopes = []
        for found in _STATEMENT.finditer(re.sub(r'//.*', '', path.read_text())):
            if found['package']:
                scopes = [found['package']]
            elif found['block'] in ('message', 'service', 'enum'):
                scopes.append(f'{scopes[-1]}.{found["name"]}')
                if found['block'] == 'message':
                    messages[scopes[-1]] = {}
            elif found['block'] or found['open']:
                scopes.append(scopes[-1])
            elif found['close']:
                scopes.pop()
            elif found['method']:
                methods[f'/{scopes[-1]}/{found["method"]}'] = (scopes[-1], found['request'])
            elif scopes[-1] in messages:
                is_map = found['type'].startswith('map<')
                is_repeated = is_map or (found['label'] or '').startswith('repeated')
                messages[scopes[-1]][found['field']] = Field(
                    int(found['number']), 'map' if is_map else found['type'], is_repeated)
    return methods, messages


@functools.cache
def resolve(scope, name):
    """The full name of the message that `name` means inside `scope`, or None if it is no message."""
    parts = scope.split('.')
    candidates = ('.'.join(parts[:length] + [name]) for length in range(len(parts), -1, -1))
    return next((candidate for candidate in candidates if candidate in _schema()[1]), None)


def request_types():
    """{'/package.Service/Method': the full name of its request message}"""
    return {method: resolve(*request) for method, request in _schema()[0].items()}


def fields_of(type_name):
    return _schema()[1][type_name]


def encode(type_name, values):
    """Encodes {field name: value}. A dict is a nested message, a list a repeated field, and bytes are taken as they
    are. The tuple (value, count) repeats a value."""
    parts = []
    for name, given in values.items():
        field = fields_of(type_name)[name]
        for item in given if isinstance(given, list) else [given]:
            value, count = item if isinstance(item, tuple) else (item, 1)
            if isinstance(value, dict):
                value = encode(resolve(type_name, field.type), value)
            parts.append(message((field.number, value)) * count)
    return b''.join(parts)


def decode(type_name, encoded):
    """Returns an object with an attribute for each field. An absent message is None, and text is bytes."""
    found, decoded = fields(encoded), types.SimpleNamespace()
    for name, field in fields_of(type_name).items():
        values = found.get(field.number, [])
        if nested := resolve(type_name, field.type):
            values, default = [decode(nested, value) for value in values], None
        elif field.type in ('bytes', 'string', 'map'):
            default = b''
        else:
            values = [one for value in values for one in (packed(value) if isinstance(value, bytes) else [value])]
            default = 0
        setattr(decoded, name, values if field.is_repeated else values[-1] if values else default)
    return decoded
