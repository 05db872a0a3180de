"""The differences from TiKV's coprocessor that tests/tikv/replay_queries accepts.

Each title is a row of docs/reference/tikv-differences.md. A rule checks the situation and the shape of both answers,
and where it can, it computes the right one. It also has the number of recorded queries that need it, so that a new
difference fails even if it resembles a known one.
"""
import ast
import dataclasses
import datetime
import decimal
import re
from collections.abc import Callable
from decimal import Decimal

EXACT = decimal.Context(prec=200)
OTHER_ROWS, FAILS_HERE, FAILS_IN_TIKV = 'other rows', 'fails only here', 'fails only in TiKV'
OTHER_CODE, OTHER_WARNINGS, OTHER_STATISTICS = 'other error code', 'other warnings', 'other statistics'
LAST_DIGITS, TRAILING_ZEROS = 'last digits', 'other trailing zeros'
TRUE, FALSE = {'1', 'selected'}, {'0', 'no row'}


@dataclasses.dataclass
class Case:
    """One difference, as query_differences.py describes it."""
    harm: str
    signatures: str  # Those of the expression, outermost first and separated by spaces.
    title: str  # The expression, followed by its constants and unusual settings in brackets.
    inputs: str  # The rows as `NAME = VALUE, ...; ...`, or for statistics the table's schema.
    theirs: str
    ours: str

    def calls(self, pattern):
        return re.fullmatch(pattern, self.signatures)

    def argument(self, pattern):
        """Searches the rows and the constants."""
        return re.search(pattern, ', '.join([self.inputs, *re.findall(r'\[constant (.*?)\](?= \[|$)', self.title)]))

    def tikv_error(self, code, pattern):
        return re.match(rf'error {code}: ["\']{pattern}', self.theirs)

    def warnings(self):
        """Returns the numbers of TiKV's and of Rutile's warnings, by code."""
        counts = (ast.literal_eval(re.search(r'\{.*?\}', text)[0]) for text in (self.theirs, self.ours))
        return [{int(code): count for code, count in one.items() if code != 'all'} for one in counts]

    def lacks_only(self, code):
        theirs, ours = self.warnings()
        return theirs.pop(code, 0) > ours.pop(code, 0) and theirs == ours

    def distinct_counts(self):
        """Returns the index of the first few FM sketches that differ, with TiKV's and Rutile's counts."""
        pattern = r'row_collector\.fm_sketch\[(\d+)\]\.hashset, (\d+) hashes'
        pairs = zip(re.findall(pattern, self.theirs), re.findall(pattern, self.ours), strict=True)
        return [(int(index), int(theirs), int(ours)) for (index, theirs), (_, ours) in pairs]

    def products(self):
        """Returns the exact value of p1 * p2 in each row that has no NULL."""
        constants = dict(re.findall(r'\[constant (p\d) = (\S+)\]', self.title))
        rows = [constants | dict(re.findall(r'(p\d) = ([^,]+)', row)) for row in self.inputs.split('; ')]
        return [EXACT.multiply(Decimal(row['p1']), Decimal(row['p2'])) for row in rows
                if 'p1 * p2' in self.title and 'NULL' not in row.values()]

    def year(self):
        """Returns the year of the first argument, which is a time or a Unix timestamp."""
        if date := self.argument(r"= '?(\d{4})-\d\d-\d\d"):
            return int(date[1])
        seconds = self.argument(r'epoch = (\d+)')
        return (datetime.datetime(1970, 1, 1) + datetime.timedelta(seconds=int(seconds[1]))).year if seconds else 0

    def is_an_hour_apart(self):
        if self.calls('Hour .*'):
            return (int(self.theirs) - int(self.ours)) % 24 in (1, 23)
        if self.calls('UnixTimestamp.*'):
            return abs(Decimal(self.theirs) - Decimal(self.ours)) == 3600
        if self.calls('FromUnixTime1Arg.*'):
            theirs, ours = map(datetime.datetime.fromisoformat, (self.theirs, self.ours))
            return abs(theirs - ours) == datetime.timedelta(hours=1)
        return self.calls('FromUnixTime2Arg') and self.argument(r"layout = '.*%[HhIjklrT]")


@dataclasses.dataclass
class Rule:
    title: str
    queries: int
    harms: tuple[str, ...]
    condition: Callable[[Case], object]


RULES = []


def rule(title, queries, *harms):
    return lambda condition: RULES.append(Rule(title, queries, harms, condition))


def explain(case):
    """Returns the first rule that accepts the case, or None."""
    for one in RULES:
        try:
            if case.harm in one.harms and one.condition(case):
                return one
        except (ValueError, ArithmeticError):
            continue  # An answer does not have the shape that the rule expects.
    return None


# Strings and JSON.

@rule('`CAST(... AS BINARY(n))` of a shorter value', 101, OTHER_ROWS)
def _(case):
    size = re.match(r'cast\(\w+ as binary\((\d+)\)\)', case.title)
    padding = case.ours.removeprefix(case.theirs[:-1])
    return size and re.fullmatch(r"(\\x00)+['\"]", padding) and padding.count('x') <= int(size[1])


@rule('The result of that cast in JSON', 6, OTHER_ROWS)
def _(case):
    return (re.match(r'json_array\(cast\(\w+ as binary\(4\)\)\)', case.title) and case.theirs.startswith('["')
            and re.fullmatch(r'\[opaque254\([0-9a-f]{8}\)\]', case.ours))


@rule('A real as a string, midway between two shortest forms', 6, OTHER_ROWS)
def _(case):
    changes = {(a, b, rest) for a, b, rest in zip(case.theirs, case.ours, case.ours[1:]) if a != b}
    return (case.calls('Cast(Real|VectorFloat32)AsString.*') and len(case.theirs) == len(case.ours)
            and changes <= {('3', '2', end) for end in "',]"})


@rule('Conversion of bytes or characters that GBK lacks', 2, FAILS_HERE)
def _(case):
    return case.calls('.* FromBinary') and re.fullmatch(r'error 3854: .* from binary to gbk.', case.ours)


@rule('Invalid UTF-8 in `IN`, or in the format of `DATE_FORMAT`', 10, FAILS_IN_TIKV)
def _(case):
    return (case.calls('InString|HexStrArg DateFormatSig') and case.argument(r'\\x[89a-f]')
            and case.tikv_error(10000, 'encoding failed'))


@rule('An invalid argument of a regular expression function beside a NULL', 13, FAILS_IN_TIKV)
def _(case):
    return (case.calls(r'(HexStrArg )?Regexp\w+') and case.argument('= NULL') and case.ours == 'NULL'
            and case.tikv_error(r'\d+', '(Invalid (pos|regexp pattern|match type)|invalid input value: Utf8Error)'))


@rule('A JSON path with an empty or escaped key', 31, FAILS_IN_TIKV)
def _(case):
    return (case.calls('Json.*') and case.argument(r"path\d? = '\$[^']*(\.\"\"|\\\\\")")
            and case.tikv_error(10000, 'Invalid JSON path'))


@rule('An escaped surrogate in a JSON string that is unquoted', 13, FAILS_IN_TIKV, OTHER_CODE)
def _(case):
    return (case.calls('JsonUnquoteSig|CastJsonAs(Time|Duration)') and case.argument(r'\\ud[89ab]')
            and case.tikv_error(10000, 'invalid char from: d'))


@rule('`MIN` and `MAX` of JSON objects or tiny doubles', 5, OTHER_ROWS)
def _(case):
    return (case.calls('Min|Max') and re.match(r'(min|max)\((j1|scalar)\)', case.title)
            and all(f'= {answer[:90]}' in case.inputs for answer in (case.theirs, case.ours))
            and re.search(r'\{|e-\d', case.ours))


@rule('The precision of a `TIME` in JSON', 25, OTHER_ROWS)
def _(case):
    return 'CastDurationAsJson' in case.signatures and (
        re.sub(r'(time\([^,]+), \d\)', r'\1, 6)', case.theirs) == case.ours)


# Numbers.

@rule('A negative zero in the default encoding', 29, LAST_DIGITS)
def _(case):
    return '[default encoding]' in case.title and (case.theirs, case.ours) == ('-0.0', '0.0')


@rule('More than 30 fractional digits in the default encoding', 7, OTHER_ROWS)
def _(case):
    return ('[default encoding]' in case.title and re.fullmatch(r'-?\d+\.\d{31,}', case.theirs)
            and Decimal(case.ours) == Decimal(re.match(r'.*\.\d{30}', case.theirs)[0]))


@rule('A product of decimals below its last digit, such as `1e-15 * 1e-30`', 25,
      OTHER_ROWS, LAST_DIGITS, TRAILING_ZEROS)
def _(case):
    if not 0 < max(map(abs, case.products()), default=0) < Decimal('1e-31'):
        return False
    if case.theirs not in TRUE | FALSE or case.harm != OTHER_ROWS:
        return Decimal(case.theirs) == Decimal(case.ours) == 0
    is_negated = case.calls('(DecimalIsFalse|UnaryNotDecimal|LogicalXor) .*')
    return case.ours in (FALSE if is_negated else TRUE)


@rule('A product of two decimals with 31 digits', 11, OTHER_ROWS, FAILS_IN_TIKV)
def _(case):
    if not case.argument(r'p1 = -?[1-9]\.\d{30}') or not case.argument(r'p2 = -?[1-9]\.\d{30}'):
        return False
    if case.harm == FAILS_IN_TIKV and not case.tikv_error(10000, 'parse float'):
        return False
    ours, factor = Decimal(case.ours.strip("'")), 10**10 if '/ 0.0000000001' in case.title else 1
    if case.calls('UnaryMinusDecimal .*'):
        ours = ours.copy_negate()
    if case.calls('Sign .*'):
        return any(ours == product.compare(0) for product in case.products())
    error = Decimal('1e-13' if case.calls('CastDecimalAsReal .*') else '1e-30') * factor
    return any(abs(EXACT.subtract(ours, EXACT.multiply(product, factor))) <= error for product in case.products())


@rule('A real or a JSON number that needs more than 81 digits as a decimal', 25, FAILS_IN_TIKV, OTHER_CODE)
def _(case):
    return (re.search('Cast(Real|Json)AsDecimal', case.signatures) and case.argument(r'e[-+]\d{3}')
            and case.tikv_error(10000, r'parsing -?[\d.]{82}')
            and (case.harm == FAILS_IN_TIKV or case.ours.startswith('error 1690')))


@rule('Subtraction under `NO_UNSIGNED_SUBTRACTION`', 23, FAILS_IN_TIKV, FAILS_HERE)
def _(case):
    names = re.match(r'([iu]1) - ([iu]2)( \[|$)', case.title)
    if not names or 'u' not in names[0]:
        return False
    first, second = (int(case.argument(rf'{name} = (-?\d+)')[1]) for name in names.groups()[:2])
    if -2**63 <= first - second < 2**63:
        return first < second and case.ours == str(first - second) and case.tikv_error(1690, 'BIGINT')
    return case.ours.startswith('error 1690')


@rule('A sum of doubles that overflows', 2, FAILS_HERE)
def _(case):
    return case.calls('Sum') and case.theirs in ('inf', '-inf') and case.ours.startswith('error 1690')


@rule('`SUM` of an `ENUM` inside `IF`, `CASE` or `ELT`', 36, OTHER_ROWS, FAILS_IN_TIKV, OTHER_WARNINGS)
def _(case):
    if not re.match(r'sum\((if|elt|case)\b.*\b(e1|ci)\b', case.title):
        return False
    if case.harm == OTHER_WARNINGS:
        return case.lacks_only(1292)
    return Decimal(case.ours) > 0 and (case.harm == OTHER_ROWS or case.tikv_error(1292, 'Truncated incorrect INTEGER'))


# Times.

@rule('A time zone whose rules have changed recently', 30, OTHER_ROWS)
def _(case):
    return '[zone Pacific/Apia]' in case.title and case.year() >= 2021 and case.is_an_hour_apart()


@rule('Summer time from the year 2100 on', 19, OTHER_ROWS)
def _(case):
    has_summer_time = re.search(r'\[zone (Europe|America|Australia)/', case.title)
    return has_summer_time and case.year() >= 2100 and case.is_an_hour_apart()


@rule('`UNIX_TIMESTAMP` on a day that the time zone has skipped', 4, FAILS_IN_TIKV)
def _(case):
    return (case.calls('UnixTimestamp.*') and '[zone Pacific/Apia]' in case.title and case.argument('= 2011-12-30 ')
            and case.tikv_error(1292, '.*find_zone_transition'))


@rule('An invalid date or time whose fraction rounds up', 10, OTHER_ROWS)
def _(case):
    found = case.argument(r'''= ['"](?:\d{4}-|\d\d)(\d\d)-?(\d\d) ?(\d\d):?(\d\d):?(\d\d)\.[5-9]''')
    return (case.calls('(Month )?Cast(String|Json)As(Time|Duration)') and case.ours == 'NULL' and found
            and any(int(part) > limit for part, limit in zip(found.groups(), (12, 31, 23, 59, 59))))


@rule('A `DATETIME` that rounds to an invalid time as an integer', 5, FAILS_IN_TIKV)
def _(case):
    return (case.calls('CastTimeAsInt') and re.fullmatch(r'\d+0000', case.ours)
            and case.tikv_error(1292, r"Incorrect datetime value: '\S+ \d\d:59:59\.[5-9]"))


@rule('Ten or more digits and other text, cast to `TIME`', 2, OTHER_ROWS)
def _(case):
    return (case.calls('Cast(String|Json)AsDuration') and case.argument(r'''= ['"](\d{10} |\d\\t\d{10})''')
            and (case.theirs, case.ours) == ('NULL', '838:59:59'))


@rule('Seven or more fractional digits that start with 0, cast to `DATETIME(6)` or `TIME(6)`', 4, OTHER_ROWS)
def _(case):
    fraction = case.argument(r'= \d+(\.0\d{6,})')
    return (case.calls('CastDecimalAs(Time|Duration)') and fraction and case.theirs[:-7] == case.ours[:-7]
            and Decimal(case.ours[-7:]) == round(Decimal(fraction[1]), 6))


@rule('A JSON `DATETIME`, cast to `TIME(3)` or `DATETIME(3)`', 3, OTHER_ROWS, TRAILING_ZEROS)
def _(case):
    return (re.match(r'cast\(\w+ as (date)?time\(3\)\)', case.title) and case.argument(r'= datetime\(')
            and (case.ours == case.theirs + '.000' or (case.theirs, case.ours) == ('24:00:00', '23:59:59.988')))


@rule('A `TIME(3)` constant as a string', 6, OTHER_ROWS, FAILS_IN_TIKV, OTHER_CODE, OTHER_WARNINGS)
def _(case):
    if 'CastDurationAsString' not in case.signatures or not re.search(r'\[constant t\d = [-\d:.]+\]', case.title):
        return False
    if case.harm == OTHER_ROWS:
        return re.fullmatch(re.escape(case.ours[:-1]) + "0{1,3}'", case.theirs)
    if case.harm == OTHER_WARNINGS:
        return [1406 in counts for counts in case.warnings()] == [True, False]
    return case.tikv_error(1406, 'Data Too Long')


@rule('Months added to a date in the year 0', 4, OTHER_ROWS)
def _(case):
    return (re.match(r'date_(add|sub)\(.* (month|quarter|year)\)', case.title) and case.argument('= 0000-(?!00)')
            and case.theirs == 'NULL' and case.ours.startswith('0000-'))


@rule('`UUID_TIMESTAMP` before 1970', 4, OTHER_ROWS)
def _(case):
    # TiKV's unsigned number of ticks of 100 ns has wrapped around.
    return (case.calls('UUIDTimestamp') and Decimal(case.ours) <= 0
            and abs(Decimal(case.theirs) - Decimal(case.ours) - Decimal(2**64).scaleb(-7)) < Decimal('2e-6'))


# Warnings.

@rule('A number beyond 64 bits, cast to a date; a JSON string beyond them, cast to an integer', 69, OTHER_WARNINGS)
def _(case):
    return re.search('Cast(Real|Decimal)AsTime|^CastJsonAsInt$', case.signatures) and case.lacks_only(1690)


@rule('Bytes that are not UTF-8, cast to a number', 30, OTHER_WARNINGS, OTHER_CODE)
def _(case):
    if not re.search(r"if\(flag, bi1, 'a'\)|^cast\(b1 as (signed|double)\)", case.title):
        return False
    if case.harm == OTHER_WARNINGS:
        return case.lacks_only(1265)
    return case.tikv_error(1265, 'Data Truncated') and case.ours.startswith('error 1292')


@rule('An invalid value in a branch of `IF`, `CASE`, `IFNULL` or `COALESCE` that is not taken', 86,
      OTHER_WARNINGS, FAILS_IN_TIKV, OTHER_CODE)
def _(case):
    # The branch must be a call that can fail.
    branch = r'Cast\w+As(Time|Duration|String)|(Add|Sub)Date|ModDecimal|DayOfYear|Week|PlusInt'
    if not re.search(rf'\b(If|IfNull|CaseWhen|Coalesce)[A-Z]\w* .*({branch})', case.signatures):
        return False
    if case.harm == OTHER_WARNINGS:
        theirs, ours = (sum(counts.values()) for counts in case.warnings())
        return ours < theirs
    is_skipped = case.argument(r'^u2 = (NULL|0),' if 'CaseWhen' in case.signatures else r'^\w+ = (?!NULL)')
    return is_skipped and case.tikv_error('(1292|1406|1690)', '')


# Statistics.

@rule('The distinct values of `ANALYZE`, if a table has rows of both formats', 23, OTHER_STATISTICS)
def _(case):
    counts = case.distinct_counts()
    return 'rows v1 and v2' in case.inputs and counts and all(ours < theirs <= 2 * ours for _, theirs, ours in counts)


@rule('The distinct values of a group of columns', 4, OTHER_STATISTICS)
def _(case):
    columns = len(re.search(r'\[.*?\]', case.title)[0].split(','))
    counts = case.distinct_counts()
    return counts and all(index >= columns and theirs < ours <= 1.1 * theirs for index, theirs, ours in counts)
