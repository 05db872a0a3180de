"""Finds the protobuf fields that C++ sources read and write, without compiling them.

An accessor's name proves little, because many messages have a `key` or a `limit`. So each call
counts only for the type of its receiver, which follows from declarations and from chains of
accessors. A generic receiver may be any message that its top-level definition mentions, or, in a
template, that the template's users mention. That can credit a field too many.
"""

import collections
import pathlib
import re

# Maps each message to its fields, and each of those to its type.
Schema = dict[str, dict[str, str]]
# A message or a field ("package.Message.field"), preceded by "read" or "written".
Use = tuple[str, str]

NOT_CODE = re.compile(r'//.*|/\*.*?\*/|\'(?:\\.|[^\'\\])\'|"(?:\\.|[^"\\\n])*"|^#.*', re.M)
DEFINITION = re.compile(r"^(?!namespace\b)[\w\[](?:.*\n)+?(?:(?<=[;}]\n)(?=\n*\S)|\Z)", re.M)
QUALIFIED = r"\b\w+(?:::\w+)+"
ARGUMENTS = r"\((?:[^()]|\([^()]*\))*\)"
# The receiver is the variable or the function in front of the accessor, if there is a plain one.
CALL = re.compile(rf"(?=(?:\b(\w+)(?:{ARGUMENTS})?\s*|\])(?:\.|->)(\w+)\()")
# Strings and containers have these too, so they count only on a receiver of a known type.
CONTAINER_METHODS = {"data", "empty", "end", "size"}
DECLARATION = re.compile(rf"({QUALIFIED})[>&*]* (?:const )?(\w+)")
DEDUCTION = re.compile(rf"\bauto[&*]? (\w+) [=:][^;{{]*?[.>](\w+){ARGUMENTS}[;)]")


def accessors_of(fields: dict[str, str]) -> dict[str, Use]:
    """Maps the C++ names of a message's accessors and oneof cases to what they do."""
    found = {}
    for field in fields:
        name = field.lower()
        case = "k" + "".join(part[:1].upper() + part[1:] for part in field.split("_"))
        for accessor in (name, f"{name}_", f"has_{name}", f"{name}_size", case):
            found[accessor] = ("read", field)
        for verb in ("set", "add", "mutable"):
            found[f"{verb}_{name}"] = ("written", field)
    return found


def expand_aliases(code: str) -> str:
    for name, target in re.findall(r"^namespace (\w+) = (\w+);", code, re.M):
        code = re.sub(rf"\b{name}::", f"{target}::", code)
    for target, name in re.findall(r"^using :*((?:\w+::)+(\w+));", code, re.M):
        code = re.sub(rf"(?<!:)\b{name}\b", target, code)
    for name, target in re.findall(rf"using (\w+) = :*({QUALIFIED});", code):
        code = re.sub(rf"(?<!:)\b{name}\b", target, code)
    return code


class Definition:
    """One top-level function or class."""

    def __init__(self, code: str, members: list[tuple[str, str]], schema: Schema) -> None:
        self.schema = schema
        self.words = set(re.findall(r"\w+", code))
        self.arguments = set(re.findall(r",\s+([A-Z]\w+)(?=[,)])", code))
        self.is_template = bool(re.search(r"\btemplate <|\A[^{]*\bauto[&*]", code))
        self.names = set(re.findall(r"^(?:class|struct) (\w+)", code, re.M)
                         + re.findall(r"\A[^{]*?\b([A-Z]\w+)\(", code)
                         + re.findall(r"^  template <[^{]*?\b([A-Z]\w+)\(", code, re.M))
        types = re.findall(QUALIFIED, code) + re.findall(rf"&({QUALIFIED})::\w+", code)
        self.named = {typ.replace("::", ".") for typ in types} & schema.keys()
        self.scope = set(self.named)
        self.calls = set(CALL.findall(code))
        self.calls |= {("", name) for name in re.findall(r"::(k[A-Z]\w+|mutable_\w+)\b", code)}
        self.deduced = DEDUCTION.findall(code)
        # The possible types of each variable, and of the result of each accessor.
        self.types = collections.defaultdict(set)
        for typ, name in DECLARATION.findall(code) + members:
            if name in self.words:
                self.types[name].add(typ.replace("::", "."))
        self.typed = {*self.types, *(name for name, _ in self.deduced),
                      *(accessor for _, accessor in self.calls if accessor.islower())}
        self.typed -= set(re.findall(r"[ (](?:auto|[A-Z]\w*)[&*] (\w+)[,)]", code))
        self.uses: set[Use] = set()

    def resolve(self, accessors: dict[str, dict[str, Use]]) -> None:
        """Follows each call one step further."""
        for receiver, accessor in self.calls:
            is_generic = receiver not in self.typed and accessor not in CONTAINER_METHODS
            for message in self.types[receiver] | (self.scope if is_generic else set()):
                if accessor in accessors.get(message, {}):
                    how, field = accessors[message][accessor]
                    self.uses.add((how, f"{message}.{field}"))
                    self.types[accessor].add(self.schema[message][field])
        for name, accessor in self.deduced:
            self.types[name] |= self.types[accessor]
        self.scope |= {typ for types in self.types.values() for typ in types if typ in self.schema}

    def size(self) -> int:
        return len(self.scope) + sum(map(len, self.types.values()))


def definitions_in(source: str, schema: Schema) -> list[Definition]:
    code = re.sub(r" +$|^ (?:public|protected|private):", "", NOT_CODE.sub("", source), flags=re.M)
    code = expand_aliases(re.sub(r"\n+(?=};?$)", " ", code, flags=re.M))
    # A container stands for its elements.
    code = re.sub(r"\.(?:front|back|emplace_back)\(\)", "", code)
    # Data members and functions are visible in the whole unit.
    members = [(typ, name) for typ, name in DECLARATION.findall(code)
               if name.endswith("_") or name[0].isupper()]
    return [Definition(found, members, schema) for found in DEFINITION.findall(code)]


def used_fields(sources: dict[pathlib.Path, str], schema: Schema) -> set[Use]:
    units: dict[pathlib.Path, str] = collections.defaultdict(str)
    for path, source in sources.items():
        units[path.with_suffix("")] += source
    definitions = [each for unit in units.values() for each in definitions_in(unit, schema)]
    # A template also gets its types from the functions that are passed to it.
    functions = {name: each for each in definitions for name in each.names}
    templates = [(template, user) for template in definitions if template.is_template
                 for user in definitions if not template.names.isdisjoint(user.words)]
    for template, user in templates:
        for name in user.arguments & functions.keys():
            template.scope |= functions[name].named
    accessors = {message: accessors_of(fields) for message, fields in schema.items()}
    sizes: dict[Definition, int] = {}
    while changed := [each for each in definitions if sizes.get(each) != each.size()]:
        for each in changed:
            sizes[each] = each.size()
            each.resolve(accessors)
        for template, user in templates:
            template.scope |= user.scope
    return {use for each in definitions for use in each.uses}
