#!/usr/bin/env python3
"""Checks that no field of TiKV's and PD's protocols is overlooked.

Starting at the calls in proto/, it visits every field that the full kvproto and tipb have
(upstream.txt). The server's sources must read each field of a request and write each field of a
response, or ignored.txt must say why they do not. An entry that is not needed fails too.
"""

import argparse
import pathlib
import re
import subprocess
import sys
import tempfile

import accessors
import check_wire
from accessors import Schema, Use
from check_wire import ROOT

UPSTREAM = pathlib.Path(__file__).with_name("upstream.txt")
IGNORED = pathlib.Path(__file__).with_name("ignored.txt")
# The code that answers calls. Metrics and access control also read fields, but do not honor them.
HANDLERS = ("src/api", "src/cop", "src/server/diagnostics")
# These read the keys of every request, only to check their prefix or to find their keyspace.
NOT_HANDLERS = ("request_validation.h", "admission_gate.h")
# Handlers read these in their own responses, which says nothing about requests.
READ_BACK = {("read", "kvrpcpb.KvPair.error"), ("read", "pdpb.ResponseHeader.error")}
OTHER_PROTOCOLS = ("rutile.", "etcdserverpb.", "grpc.")
# These messages travel in fields of type bytes.
EMBEDDED = {
    "read": "DAGRequest AnalyzeReq ChecksumRequest InUnionMetadata",
    "written": "SelectResponse StreamResponse AnalyzeColumnsResp AnalyzeIndexResp "
               "AnalyzeMixedResp ChecksumResponse",
}

Facts = set[tuple[str, ...]]


def schema_of(facts: Facts) -> Schema:
    schema: Schema = {fact[1]: {} for fact in facts if fact[0] == "type"}
    for fact in sorted((f for f in facts if f[0] == "message"), key=lambda f: int(f[2])):
        schema[fact[1]][fact[3]] = re.sub(r"map<\w+,(.*)>", r"\1", fact[5])
    return schema


def roots_of(facts: Facts, sources: dict[pathlib.Path, str]) -> list[Use]:
    """Returns the requests and responses of the calls that a handler registers by name."""
    registered = set(re.findall(r'["/](\w+)"', "".join(sources.values())))
    roots = [(how, f"tipb.{name}") for how, names in EMBEDDED.items() for name in names.split()]
    for fact in facts:
        if fact[0] == "rpc" and fact[2] in registered and not fact[1].startswith(OTHER_PROTOCOLS):
            roots += zip(("read", "written"), fact[4].split(" -> "))
    return roots


def import_upstream(checkouts: list[pathlib.Path], roots: list[Use]) -> None:
    """Writes the names of the fields of all messages that `roots` reach."""
    wire = check_wire.Wire()
    for checkout in checkouts:
        with tempfile.NamedTemporaryFile() as out:
            subprocess.run(["protoc", "-Iproto", "-Iinclude", "--include_imports", f"-o{out.name}",
                            *(path.name for path in checkout.glob("proto/*.proto"))],
                           check=True, cwd=checkout)
            for file in check_wire.fields(out.read())[1]:
                wire.add_file(file)
    schema = schema_of(wire.facts)
    lines: dict[str, str] = {}
    pending = [message for _, message in roots]
    while pending:
        if (message := pending.pop()) in schema and message not in lines:
            pending += schema[message].values()
            lines[message] = "".join(f" {field}:{typ}" if typ in schema else f" {field}"
                                     for field, typ in schema[message].items())
    UPSTREAM.write_text("".join(f"{message}{lines[message]}\n" for message in sorted(lines)))


def parse_upstream(text: str) -> Schema:
    return {message: dict(field.partition(":")[::2] for field in fields)
            for message, *fields in map(str.split, text.splitlines())}


def parse_ignored(text: str) -> list[Use]:
    """Each paragraph has a reason, and then indented lines of a side, a message and its fields."""
    entries = []
    for paragraph in re.sub(r"^#.*\n", "", text, flags=re.M).strip("\n").split("\n\n"):
        reason, *lines = paragraph.strip("\n").split("\n  ")
        if reason.startswith(" ") or not reason.endswith(".") or not lines:
            raise ValueError(f"expected a reason and then fields: {paragraph}")
        for side, message, *fields in map(str.split, lines):
            how = {"request": "read", "response": "written"}[side]
            entries += [(how, f"{message}.{field}") for field in fields]
    return entries


def check(roots: list[Use], upstream: Schema, used: set[Use], ignored: list[Use]) -> list[str]:
    """Returns the problems. The fields below an ignored field need no entries."""
    wrong, pending, seen, unneeded = [], list(roots), set(), list(ignored)
    while pending:
        how, message = use = pending.pop()
        if use in seen:
            continue
        seen.add(use)
        if message not in upstream:
            wrong.append(f"{message} is not in upstream.txt: run with --import")
        for field, typ in upstream.get(message, {}).items():
            name = f"{message}.{field}"
            if (how, name) in used:
                pending += [(how, typ)] if typ else []
            elif (how, name) in unneeded:
                unneeded.remove((how, name))
            else:
                wrong.append(f"{name} is never {how}: honor it, or give a reason in ignored.txt")
    wrong += [f"{name} is {how}, unreachable or listed twice: remove it from ignored.txt"
              for how, name in unneeded]
    return sorted(wrong)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--import", dest="checkouts", nargs=2, type=pathlib.Path,
                        metavar=("KVPROTO", "TIPB"), help="regenerate upstream.txt from checkouts")
    args = parser.parse_args()

    facts = {tuple(line.split("\t")) for line in check_wire.PUBLISHED.read_text().splitlines()}
    sources = {path: path.read_text() for directory in HANDLERS
               for path in sorted((ROOT / directory).rglob("*"))
               if path.suffix in (".h", ".cc") and not path.stem.endswith("_test")
               and "testing" not in path.relative_to(ROOT).parts and path.name not in NOT_HANDLERS}
    roots = roots_of(facts, sources)
    if args.checkouts:
        import_upstream(args.checkouts, roots)
    ignored = parse_ignored(IGNORED.read_text())
    used = accessors.used_fields(sources, schema_of(facts)) - READ_BACK
    wrong = check(roots, parse_upstream(UPSTREAM.read_text()), used, ignored)
    print("\n".join([*wrong, f"{len(ignored)} fields are listed, {len(wrong)} wrong"]))
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
