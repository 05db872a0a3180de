#!/usr/bin/python3
"""Generates nested expressions across all families of functions, in the format of a .cases file.

    tests/tidb/random_cases.py SEED COUNT
"""
import random
import re
import sys

# Each kind of value has its columns, its constants and the expressions that yield it. A capital letter is an
# argument of that kind, and A is one of any kind.
KINDS = {
    'I': ('i u y', ['0', '1', '2', '-3', '10'],
          ['(I + I)', '(I - I)', '(I * I)', '(I div I)', '(I % I)', '(I & I)', '(I >> I)', 'abs(I)', 'sign(D)',
           'floor(D)', 'length(S)', 'char_length(S)', 'ascii(S)', 'crc32(S)', 'strcmp(S, S)', 'field(S, S, S)',
           'year(T)', 'month(T)', 'dayofyear(T)', 'week(T, I)', 'datediff(T, T)', 'timestampdiff(hour, T, T)',
           'hour(U)', 'time_to_sec(U)', 'json_length(J)', 'json_contains(J, J)', 'cast(A as signed)',
           'cast(A as unsigned)', '(A < A)', '(A = A)', '(A <=> A)', '(S like S)', "(S regexp '^[a-z1]')",
           '(I in (I, I))', '(A is null)', '(not D)', '(I and R)', '(I or D)']),
    'D': ('d w', ['0.5', '-2.25', '100.000'],
          ['(D + I)', '(D - D)', '(D * I)', '(I / I)', '(D / D)', '(D % D)', '(-D)', 'round(D)', 'ceil(D)',
           'cast(R as decimal(20,4))']),
    'R': ('r f', ['0.5e0', '1e10'],
          ['(R + R)', '(R * D)', '(R / I)', '(R - S)', 'sqrt(R)', 'round(R)', 'floor(R)', 'abs(R)',
           'cast(A as double)']),
    'S': ('s n m', ["'a'", "'12'", "' '"],
          ['concat(A, S)', "concat_ws('-', A, A)", 'upper(S)', 'lower(S)', 'reverse(S)', 'ltrim(S)',
           'substring(S, I)', 'substring(S, I, I)', 'right(S, I)', 'replace(S, S, S)', 'elt(I, S, S)', 'hex(I)',
           'hex(S)', 'md5(A)', "regexp_replace(S, '[0-9]+', '#')", "date_format(T, '%y %j %b %r')", 'monthname(T)',
           'json_type(J)', 'json_unquote(J)', 'cast(A as char)', 'cast(A as char(5))']),
    'T': ('da dt ts', ["timestamp'2026-03-01 12:00:00'"],
          ['date(T)', 'date_add(T, interval I day)', 'date_sub(T, interval D second)',
           'date_add(T, interval I month)', 'from_days(I)', 'makedate(I, I)', 'from_unixtime(I)',
           'cast(A as datetime(3))', 'cast(A as date)']),
    'U': ('t', ["time'01:02:03'"], ['maketime(I, I, I)', 'cast(A as time)', 'cast(A as time(2))']),
    'J': ('j', ["cast(j1 as json)"],
          ['json_array(A, A)', "json_object('k', A)", "json_extract(J, '$[0]')", "json_set(J, '$.k', A)",
           'json_merge_patch(J, J)', 'cast(I as json)', 'cast(D as json)', 'cast(T as json)']),
}
# X is the kind of the result, and C a column of that kind. TiDB's vectorized code repeats the warnings of a condition,
# and has another code than its scalar code for a string that is cast to a decimal. So neither is generated.
CONTROL = ['if(i1, X, X)', 'ifnull(C, X)', 'coalesce(C, X)', '(case when u2 then X else X end)']


def expression(generator: random.Random, kind: str, depth: int, may_be_constant: bool = False) -> str:
    kind = generator.choice(list(KINDS)) if kind == 'A' else kind
    columns, constants, templates = KINDS[kind]
    if may_be_constant and generator.random() < 0.3:
        return generator.choice(constants)
    if depth == 0:
        return generator.choice(columns.split()) + generator.choice('12')
    template = generator.choice(CONTROL if generator.random() < 0.12 else templates).replace('X', kind)
    template = template.replace('C', columns.split()[0] + '1')
    # The first argument is always as deep as possible and is never a constant, so TiDB cannot fold the expression.
    first = re.search('[A-Z]', template)
    assert first is not None
    return re.sub('[A-Z]', lambda found: expression(generator, found[0], depth - 1) if found.start() == first.start()
                  else expression(generator, found[0], generator.randrange(depth), True), template)


def generate(seed: int, count: int) -> str:
    generator = random.Random(seed)
    lines = [f'# Written by `tests/tidb/random_cases.py {seed} {count}`.', "set sql_mode = ''", 'rows 20']
    lines += (expression(generator, 'A', generator.choice((2, 2, 3))) for _ in range(count))
    return '\n'.join(lines) + '\n'


if __name__ == '__main__':
    print(generate(int(sys.argv[1]), int(sys.argv[2])), end='')
