"""Counts the fields and methods of C++ classes, for the size limits that tools/tidy.py enforces.

The input is source text without comments and literals, so deleting comments does not change a count. Neither does
spreading the methods of a class over several files, because they are counted where they are declared.
"""
import dataclasses
import re
from collections.abc import Iterator

MAX_FIELDS = 22
MAX_METHODS = 90

CLASS_HEAD = re.compile(r'(?:template\s*)?(?:class|struct)\s+(?:[A-Z_]+\s+)?([\w:]+)[^()=]*$')
NOT_A_MEMBER = re.compile(r'(using|typedef|friend|static_assert|enum|class|struct|union)\b')
# Text that contains parentheses or commas without declaring a parameter list or a second field.
NOISE = re.compile(r'^[ \t]*#(?:\\\n|[^\n])*|\b(?:public|private|protected):|\[\[.*?\]\]'
                   r'|\b(?:(?:PT_)?GUARDED_BY|REQUIRES|EXCLUDES|alignas)\([^()]*\)', re.M)


@dataclasses.dataclass
class ClassSize:
    name: str
    line: int
    fields: int = 0
    methods: int = 0


def without_template_arguments(declaration: str) -> str:
    replaced = 1
    while replaced:
        declaration, replaced = re.subn(r'(?<!operator)<[^<>]*>', '', declaration)
    return declaration.strip()


def is_method(declaration: str) -> bool:
    return re.search(r'\boperator\b', declaration) is not None or '(' in declaration.split('=')[0]


def count_member(size: ClassSize, declaration: str) -> None:
    if not declaration or NOT_A_MEMBER.match(declaration):
        return
    if is_method(declaration):
        size.methods += not declaration.endswith(('= delete', '= default'))
    elif not declaration.startswith('static '):
        size.fields += 1 + re.sub(r'\(.*\)', '', declaration, flags=re.S).count(',')


def class_sizes(code: str) -> Iterator[ClassSize]:
    """Yields every class and struct that `code` defines. The members of a nested class count only for that class."""
    code = NOISE.sub(lambda match: '\n' * match[0].count('\n'), code)
    scopes: list[ClassSize | None] = [None]  # None stands for any scope that is not a class.
    start = 0
    in_parentheses = 0
    for match in re.finditer(r'[{};()]', code):
        token = match[0]
        in_parentheses += {'(': 1, ')': -1}.get(token, 0)
        if token in '()' or in_parentheses > 0:
            continue
        declaration = without_template_arguments(code[start:match.start()])
        start = match.end()
        owner = scopes[-1]
        # After `a_{1}` in a constructor's initializer list, the text continues with a comma or the body.
        if owner and token != '}' and not declaration.startswith(','):
            count_member(owner, declaration)
        if token == '{':
            head = CLASS_HEAD.match(declaration)
            scopes.append(ClassSize(head[1], code.count('\n', 0, start) + 1) if head else None)
        elif token == '}' and len(scopes) > 1:
            if finished := scopes.pop():
                yield finished


def oversized_classes(code: str) -> Iterator[tuple[int, str]]:
    """Yields (line, problem). A struct without methods is a plain record, such as a message, and has no limit."""
    for size in class_sizes(code):
        if size.methods and size.fields > MAX_FIELDS:
            yield size.line, f'{size.fields} fields in {size.name}, {MAX_FIELDS} at most: split it by state'
        if size.methods > MAX_METHODS:
            yield size.line, f'{size.methods} methods in {size.name}, {MAX_METHODS} at most: split it by state'
