#!/usr/bin/env python3
"""Checks the notices, documentation and monitoring files of an installed package.

    tests/package/check_contents.py PREFIX
"""
import json
import pathlib
import re
import sys

prefix = pathlib.Path(sys.argv[1])
doc = prefix / 'share/doc/rutile'
notices = doc / 'third-party'
index = (notices / 'README').read_text()
problems = []


def expect(path, why):
    if not path.exists():
        problems.append(f'{path} is missing: {why}')


for name in ('alerts.yml', 'dashboard.json'):
    expect(prefix / 'share/rutile/monitoring' / name, 'Prometheus and Grafana need it')

for name in ('man/man1/rutile.1.gz', 'man/man1/rutile-node-drain.1.gz', 'bash-completion/completions/rutile',
             'zsh/vendor-completions/_rutile', 'fish/vendor_completions.d/rutile.fish'):
    expect(prefix / 'share' / name, 'scripts/package generates it')

for page in doc.rglob('*.md'):
    for link in re.findall(r'\]\((?!\w+:)([^)#]+)', page.read_text()):
        expect(page.parent / link, f'{page.name} links to it')

for unit in prefix.glob('lib/systemd/system/rutile*'):
    for path in re.findall(r'^(?:Documentation=file:|ExecStart=)/usr/(\S+)', unit.read_text(), re.M):
        expect(prefix / path, f'{unit.name} names it')

packages = re.findall(r'^(\S+) +\S+=\d', index, re.M)
for package in packages:
    expect(notices / package, 'the index lists it')
for library in ('rocksdb', 'cli11', 'nlohmann', 'boost', 'dygraphs'):
    if not any(library in package for package in packages):
        problems.append(f'{library} is compiled in and has no notice')
for library in prefix.glob('lib/rutile/*.so*'):
    if library.name not in index:
        problems.append(f'{library.name} is bundled and has no notice')
if [one['name'] for one in json.loads((notices / 'sbom.cdx.json').read_text())['components']] != packages:
    problems.append('the SBOM and the notices list different packages')
expect(doc / 'copyright', "it has the license of Unicode's tables")
expect(notices / 'common-licenses/Apache-2.0', 'the notices cite it')

sys.exit('\n'.join(problems) or 0)
