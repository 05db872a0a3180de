#!/usr/bin/env python3
"""Runs the tests that the client crates ship. They stay in cargo's copy of each crate.

    shipped.py link             makes their sources appear where the manifests here expect them
    shipped.py run CRATE KIND   runs the crate's built `raw` or `txn` tests against RUTILE_ENDPOINTS

The results are printed as `go test` does. The tests need API V2.
"""
import json
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
OUT = HERE.parents[2] / 'build/clients'
CRATES = ('tikv-client', 'surrealdb-tikv-client')
TIMEOUT_SECONDS = 600  # The crates' own configuration allows each test this long.


def cargo(*words):
    return subprocess.check_output(['cargo', *words, '--locked', '--manifest-path', HERE / 'Cargo.toml'], text=True)


def link():
    (OUT / 'shipped').mkdir(parents=True, exist_ok=True)
    for package in json.loads(cargo('metadata', '--format-version=1'))['packages']:
        if package['name'] in CRATES:
            path, tests = OUT / 'shipped' / package['name'], pathlib.Path(package['manifest_path']).parent / 'tests'
            if path.resolve() != tests.resolve():
                path.unlink(missing_ok=True)
                path.symlink_to(tests)


def executables(crate):
    built = cargo('build', '--quiet', '--workspace', '--bins', '--tests', '--target-dir', OUT / 'rust',
                  '--message-format=json')
    paths = {message['target']['name']: message['executable']
             for message in map(json.loads, built.splitlines()) if message.get('executable')}
    return [paths[f'{crate}-integration'], paths[f'{crate}-failpoint']]


def passes(executable, test):
    """Each test has its own process, as in the crates' CI, because a failure can abort it."""
    environment = os.environ | {'PD_ADDRS': os.environ['RUTILE_ENDPOINTS']}
    try:
        result = subprocess.run([executable, '--exact', test, '--nocapture'], env=environment, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT_SECONDS)
    except subprocess.TimeoutExpired:
        print(f'{test} did not end within {TIMEOUT_SECONDS} s')
        return False
    if result.returncode != 0 or ' 1 passed' not in result.stdout:
        print('\n'.join(line[:300] for line in result.stdout.splitlines()[:30] if line))
        return False
    return True


def run(crate, kind):
    failures = 0
    for executable in executables(crate):
        listed = subprocess.check_output([executable, '--list', '--format=terse'], text=True)
        for test in (line.removesuffix(': test') for line in listed.splitlines()):
            if test.startswith('raw_') == (kind == 'raw'):
                passed = passes(executable, test)
                failures += not passed
                print(f'--- {"PASS" if passed else "FAIL"}: {test}', flush=True)
    return 1 if failures else 0


if __name__ == '__main__':
    if sys.argv[1:] == ['link']:
        link()
    elif len(sys.argv) == 4 and sys.argv[1] == 'run' and sys.argv[2] in CRATES and sys.argv[3] in ('raw', 'txn'):
        sys.exit(run(*sys.argv[2:]))
    else:
        sys.exit(__doc__)
