"""Compressible pairs with values of 10 bytes to 4 MiB, which cost little to generate and need not be stored."""
from __future__ import annotations

import functools
import itertools
import random

Pair = tuple[bytes, bytes]

# Each class has its share of the values in 1/50,000, and sizes that are log-uniform between its bounds. The four
# largest classes hold about a sixth, a half, a sixth and a sixth of the bytes.
SIZE_CLASSES = ((22_000, 10, 100), (22_000, 100, 1000), (5_880, 1000, 16 << 10), (113, 16 << 10, 256 << 10),
                (7, 256 << 10, 4 << 20))
KEY_BYTES = 14
TEXT_BYTES = 12 << 20


@functools.cache
def _sizes() -> list[int]:
    sizes = [round(low * (high / low) ** (i / (count - 1))) for count, low, high in SIZE_CLASSES for i in range(count)]
    random.Random(1).shuffle(sizes)
    return sizes


@functools.cache
def _text() -> bytes:
    """Returns JSON records with ids, numbers and words of Zipfian frequency, which LZ4 shrinks to about half."""
    rng = random.Random(1)
    words = [''.join(rng.choices('etaoinshrdlucmfwyp', k=rng.randint(2, 10))) for _ in range(2000)]
    weights = list(itertools.accumulate(1 / rank for rank in range(1, len(words) + 1)))
    text = bytearray()
    while len(text) < TEXT_BYTES:
        note = ' '.join(rng.choices(words, cum_weights=weights, k=12))
        text += (f'{{"id":"{rng.getrandbits(64):016x}","customer":{rng.getrandbits(20)},"currency":"EUR",'
                 f'"amount":{rng.getrandbits(14)},"created_at":{1_700_000_000 + rng.getrandbits(20)},'
                 f'"status":"{words[rng.getrandbits(2)]}","note":"{note}"}}\n').encode()
    return bytes(text)


class MixedData:
    """A number of key ranges with equally many keys. A value depends only on its key and on a version number."""

    def __init__(self, total_bytes: float, ranges: int) -> None:
        self._sizes, self._text = _sizes(), _text()
        self.ranges = ranges
        self.range_keys = max(1, round(total_bytes / ranges / (KEY_BYTES + sum(self._sizes) / len(self._sizes))))

    def split_keys(self) -> list[str]:
        return [self.bounds(number)[0].decode() for number in range(1, self.ranges)]

    @staticmethod
    def bounds(number: int) -> tuple[bytes, bytes]:
        return b'%06d' % number, b'%06d' % (number + 1)

    def pair(self, number: int, index: int, version: int = 0) -> Pair:
        """Returns a pair of the range `number`. All versions of a value have the same size, and differ."""
        serial = number * self.range_keys + index
        size = self._sizes[serial % len(self._sizes)] - 6
        offset = (serial + 7919 * version) * 2654435761 % (TEXT_BYTES - size)
        return b'%06d/%07d' % (number, index), b'%06x' % version + self._text[offset:offset + size]

    def pairs(self, number: int) -> list[Pair]:
        return [self.pair(number, index) for index in range(self.range_keys)]


def bytes_of(pairs: list[Pair]) -> int:
    return sum(len(key) + len(value) for key, value in pairs)
