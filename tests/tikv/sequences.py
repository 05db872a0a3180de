"""Reads recorded request sequences, sends them to a node, and describes how its answers differ. See README.md."""
import collections
import lzma
import re
import struct

from google.protobuf import text_format

Step = collections.namedtuple('Step', 'method request answer')

MILLISECOND = 1 << 18  # As a difference of timestamps.
LATEST = 2**64 - 1  # This timestamp reads the latest version.
ORIGIN, SPAN = 1 << 40, 8 * MILLISECOND  # Every recorded timestamp is in [ORIGIN, ORIGIN + SPAN).
LEAD = 25_000 * MILLISECOND  # Sequences run this far ahead of the TSO, so that only their own requests set max_ts.
HEADER = struct.Struct('<IBII')  # The seed, and the sizes of the method name, the request and the answer.
RC_CHECK_TS, RC_CONFLICT = 2, 4  # These are values of IsolationLevel and of WriteConflict.Reason.


def load(path, types):
    """Returns the steps of each sequence, by its seed."""
    sequences = collections.defaultdict(list)
    with lzma.open(path) as stream:
        while header := stream.read(HEADER.size):
            seed, *sizes = HEADER.unpack(header)
            method, request, answer = map(stream.read, sizes)
            request_type, answer_type = types[method.decode()]
            step = Step(method.decode(), request_type.FromString(request), answer_type.FromString(answer))
            sequences[seed].append(step)
    return dict(sequences)


def _items(field, value):
    return value if field.label == field.LABEL_REPEATED else [value]


def _fields(message):
    """Yields the owner, the descriptor and the value of every field that is set, at any depth."""
    for field, value in message.ListFields():
        if field.message_type:
            for child in _items(field, value):
                yield from _fields(child)
        yield message, field, value


def parts(message, type_name):
    """Returns the messages of this type within the message, at any depth."""
    return [part for _, field, value in _fields(message) if field.message_type and field.message_type.name == type_name
            for part in _items(field, value)]


def _normalize(message, old_origin, new_origin):
    """Moves timestamps from one origin to the other, and removes what varies between runs."""
    message.DiscardUnknownFields()
    for owner, field, value in _fields(message):
        is_engine_key = (field.full_name == 'kvrpcpb.WriteConflict.key' and owner.reason == RC_CONFLICT
                         and owner.conflict_commit_ts)
        if is_engine_key or field.name in ('exec_details_v2', 'duration_to_last_update_ms'):
            owner.ClearField(field.name)
        elif field.name == 'shared_lock_infos':
            value.sort(key=lambda lock: lock.lock_version)
        elif field.name in ('resolved_locks', 'committed_locks'):
            value[:] = [ts - old_origin + new_origin for ts in value]
        elif field.type == field.TYPE_UINT64 and old_origin <= value < old_origin + SPAN:
            setattr(owner, field.name, value - old_origin + new_origin)


class Client:
    """Sends recorded requests to a node. It translates between the recorded timestamps and the node's."""

    def __init__(self, connection):
        self.types = connection.types
        self._connection, self._origin = connection, 0

    def begin_sequence(self):
        self._origin = max(self._origin + SPAN, self._connection.timestamp() // MILLISECOND * MILLISECOND + LEAD)

    def accepts_one_phase_commits(self):
        """A new leader accepts them once it has synchronized its max_ts."""
        self.begin_sequence()
        key = b'k-ready%d' % self._origin
        request = self.types['KvPrewrite'][0](primary_lock=key, mutations=[dict(key=key)], start_version=ORIGIN,
                                              try_one_pc=True)
        return self.send('KvPrewrite', request).one_pc_commit_ts != 0

    def send(self, method, request):
        live = self.types[method][0](context=dict(request_origin='RequestOriginTiDB'))  # Only TiDB may lead the TSO.
        live.MergeFrom(request)
        _normalize(live, ORIGIN, self._origin)
        answer = self._connection.send(method, live, region_key=b'k')
        _normalize(answer, self._origin, ORIGIN)
        return answer


def show(message):
    """Formats a message on one line, with timestamps as @MILLISECONDS.LOGICAL and keys without their prefix."""
    text = text_format.MessageToString(message, as_one_line=True).replace(str(LATEST), 'MAX')
    text = re.sub(r'k\d{6}|(?<=\.\.\.)\.+', '', text)
    text = re.sub(r'((?:abort|retryable): "(?:[^"\\]|\\.){80})(?:[^"\\]|\\.)+', r'\1...', text)
    return re.sub(r'\b1099\d{9}\b', lambda match: '@%d.%d' % divmod(int(match[0]) - ORIGIN, MILLISECOND), text) or 'ok'


def _differences(path, expected, actual):
    """Yields a description of every field that differs. Of an error text, only the presence counts."""
    if getattr(expected, 'shared_lock_infos', None):
        path += 'shared.'
    for field in expected.DESCRIPTOR.fields:
        name, left, right = path + field.name, getattr(expected, field.name), getattr(actual, field.name)
        if field.label == field.LABEL_REPEATED and len(left) != len(right):
            yield f'{name} has {"more" if len(right) > len(left) else "fewer"} entries'
        elif field.label == field.LABEL_REPEATED and field.message_type:
            for pair in zip(left, right):
                yield from _differences(name + '.', *pair)
        elif field.message_type and expected.HasField(field.name) != actual.HasField(field.name):
            yield f'{name} is {"extra" if actual.HasField(field.name) else "missing"}'
        elif field.message_type and left != right:
            yield from _differences(name + '.', left, right)
        elif left != right and not (field.type == field.TYPE_STRING and left and right):
            yield f'{name} {"differs" if left and right else "is missing" if left else "is extra"}'


def _outcome(answer):
    """Returns the name of the outcome, and a list of the error that a client acts on. A lock is the least decisive."""
    for error in sorted(parts(answer, 'KeyError'), key=lambda error: error.HasField('locked')):
        is_rollback = error.conflict.conflict_ts == error.conflict.conflict_commit_ts != error.conflict.start_ts
        return 'rollback_conflict' if is_rollback else error.ListFields()[-1][0].name, [error]
    return '1PC' if getattr(answer, 'one_pc_commit_ts', 0) else 'success', []


def classify(step, actual):
    """Returns the kinds of difference between the recorded answer and the actual one."""
    call = step.method + (' (RCCheckTS)' if step.request.context.isolation_level == RC_CHECK_TS else '')
    (theirs, their_errors), (ours, our_errors) = _outcome(step.answer), _outcome(actual)
    if theirs != ours:
        return [f'{call}: {ours} instead of {theirs}']
    return [kind for pair in [*zip(their_errors, our_errors), (step.answer, actual)]
            for kind in _differences(f'{call}, {theirs}: ', *pair)]
