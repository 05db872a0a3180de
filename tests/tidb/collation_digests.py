#!/usr/bin/python3
"""Records digests of what TiDB computes for every code point, for src/cop/collation/collation_test.cc.

    tests/tidb/collation_digests.py PORT     the port of a TiDB server on 127.0.0.1
"""
import sys
import zlib
from collections.abc import Iterator

import tidb

PATH = tidb.ROOT / 'src' / 'cop' / 'collation' / 'testdata' / 'digests.txt'
HEADER = """\
# Recorded by tests/tidb/collation_digests.py. A line has a function, a collation and its id, the start and the end of a
# block of code points, and the CRC-32 of TiDB's result for a string with each of these code points and a tab after it.
"""
# The planes after the third are nearly empty.
BOUNDS = [*range(0, 0x30000, 0x4000), *range(0x30000, 0x110001, 0x10000)]
# Surrogates are not characters, and TiDB fails to weigh U+2CEA1 in utf8mb4_0900_ai_ci.
SKIPPED = {*range(0xD800, 0xE000), 0x2CEA1}
CASE_MAPPINGS = ('utf8mb4_bin', 'gbk_bin', 'gb18030_bin')


def digests(session: tidb.Session) -> Iterator[str]:
    collations = sorted(row[:3] for row in session('show collation'))
    for start, end in zip(BOUNDS, BOUNDS[1:]):
        text = ''.join(f'{chr(character)}\t' for character in range(start, end) if character not in SKIPPED)
        session(f"set @text = _utf8mb4 x'{text.encode().hex()}'")
        for name, charset, number in collations:
            operand = f'convert(@text using {charset}) collate `{name}`'
            calls = {'weight_string': f'weight_string({operand})'}
            if name in CASE_MAPPINGS:
                calls |= {function: f'convert({function}({operand}) using utf8mb4)' for function in ('upper', 'lower')}
            for function, call in calls.items():
                digest = zlib.crc32(session.raw(f'select {call}')[0][0])
                yield f'{function} {name} {number} {start:X} {end:X} {digest:08X}\n'


def record(session: tidb.Session) -> str:
    return HEADER + ''.join(digests(session))


if __name__ == '__main__':
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    PATH.write_text(record(tidb.Session(int(sys.argv[1]))))
