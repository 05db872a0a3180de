"""Describes the Debian packages that went into a release file as a CycloneDX software bill of materials."""
import json
import platform
import subprocess
import typing
import urllib.parse

FIELDS = '${Package} ${Version} ${Architecture} ${source:Package}@${source:Version}'


def component(package: str, uses: list[str]) -> dict[str, typing.Any]:
    fields = subprocess.check_output(['dpkg-query', '-W', '-f', FIELDS, package], text=True)
    name, version, architecture, source = fields.split()
    system = platform.freedesktop_os_release()
    # Vulnerability scanners look a package up by its distribution and its source package.
    qualifiers = {'arch': architecture, 'distro': f'{system["ID"]}-{system.get("VERSION_ID", "")}', 'upstream': source}
    purl = (f'pkg:deb/{system["ID"]}/{urllib.parse.quote(name)}@{urllib.parse.quote(version, safe=":")}'
            f'?{urllib.parse.urlencode(qualifiers)}')
    return {'type': 'library', 'bom-ref': purl, 'name': name, 'version': version, 'purl': purl,
            'description': ', '.join(uses),
            'externalReferences': [{'type': 'license', 'url': f'share/doc/rutile/third-party/{name}'}]}


def document(version_json: str, uses: dict[str, list[str]]) -> str:
    """`version_json` is the output of `rutile version --json`. `uses` says what was taken from each package."""
    build = json.loads(version_json)
    components = [component(package, how) for package, how in sorted(uses.items())]
    rutile = {'type': 'application', 'bom-ref': 'rutile', 'name': 'rutile', 'version': build['version'],
              'licenses': [{'license': {'id': 'Apache-2.0'}}],
              'properties': [{'name': 'rutile:commit', 'value': str(build['commit'])}]}
    return json.dumps({
        'bomFormat': 'CycloneDX', 'specVersion': '1.5', 'version': 1,
        'metadata': {'component': rutile},
        'components': components,
        'dependencies': [{'ref': 'rutile', 'dependsOn': [one['bom-ref'] for one in components]}],
    }, indent=2) + '\n'
