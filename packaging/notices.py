#!/usr/bin/env python3
"""Collects the license notices of the third-party code that a package contains, and writes its SBOM.

    packaging/notices.py BUILD_TREE OUTPUT_DIRECTORY [BUNDLED_FILE...]

Nothing is listed by hand. The build tree says which headers and static libraries went into the program, and dpkg
says which package each of those, and each bundled file, belongs to.
"""
import functools
import os
import pathlib
import re
import shutil
import subprocess
import sys

import sbom

COMMON_LICENSES = pathlib.Path('/usr/share/common-licenses')
INTRODUCTION = """\
Rutile contains code from the Debian packages below, unmodified. The copyright and license notices of each are in the
file with its name. The licenses that those files cite by path are in common-licenses/.

To get the complete source of a package, run `apt-get source SOURCE=VERSION` on Debian; Debian's snapshot archive
keeps superseded versions. A bundled library is a separate file that you may replace with your own build.

"""


def output_of(*command: str) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def compiled_in(tree: str, target: str = 'rutile') -> set[str]:
    """Returns the system's headers, static libraries and embedded scripts that the target was built from."""
    inputs = output_of('ninja', '-C', tree, '-t', 'inputs', target).splitlines()
    objects = [path for path in inputs if path.endswith(('.o', '.gch', '.pch'))]
    headers = {line.strip() for line in output_of('ninja', '-C', tree, '-t', 'deps', *objects).splitlines()
               if line.startswith(' ')}
    # A compiler cache may have made the paths relative to the tree.
    paths = {os.path.normpath(os.path.join(os.path.abspath(tree), path))
             for path in headers | {path for path in inputs if path.endswith(('.a', '.js'))}}
    project = str(pathlib.Path(__file__).resolve().parents[1])
    return {path for path in paths if path.startswith('/usr/') and not path.startswith(project + '/')}


@functools.cache
def installed_files() -> dict[str, str]:
    """Maps each file that dpkg has installed to its package. /lib and /usr/lib are one directory, so /usr is cut."""
    return {path.removeprefix('/usr'): listing.stem
            for listing in pathlib.Path('/var/lib/dpkg/info').glob('*.list')
            for path in listing.read_text(encoding='utf-8', errors='replace').splitlines()}


def package_of(path: str) -> str:
    package = installed_files().get(os.path.realpath(path).removeprefix('/usr'))
    if package is None:
        sys.exit(f'error: {path} belongs to no Debian package, so its license is unknown; '
                 'build with the packages of scripts/install-deps')
    return package


def copy_notice(package: str, output: pathlib.Path) -> None:
    name = package.partition(':')[0]
    source = pathlib.Path('/usr/share/doc', name, 'copyright')
    if not source.exists():
        sys.exit(f'error: {source} is missing; reinstall {name} with its documentation')
    shutil.copyfile(source, output / name)
    for cited in re.findall(r'common-licenses/([\w.+-]*\w)', source.read_text(encoding='utf-8', errors='replace')):
        if (COMMON_LICENSES / cited).exists():
            shutil.copyfile(COMMON_LICENSES / cited, output / 'common-licenses' / cited)


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    output = pathlib.Path(sys.argv[2])
    (output / 'common-licenses').mkdir(parents=True, exist_ok=True)
    uses = {package_of(path): ['compiled in'] for path in compiled_in(sys.argv[1])}
    for path in sys.argv[3:]:
        uses.setdefault(package_of(path), []).append(os.path.basename(path))
    rows = [('PACKAGE', 'SOURCE=VERSION', 'USE')]
    for package, how in sorted(uses.items()):
        copy_notice(package, output)
        source = output_of('dpkg-query', '-W', '-f=${source:Package}=${source:Version}', package)
        rows.append((package.partition(':')[0], source, ', '.join(how)))
    table = ''.join(f'{name:24} {source:44} {how}\n' for name, source, how in rows)
    (output / 'README').write_text(INTRODUCTION + table, encoding='utf-8')
    version = output_of(f'{sys.argv[1]}/src/cmd/rutile', 'version', '--json')
    (output / 'sbom.cdx.json').write_text(sbom.document(version, uses), encoding='utf-8')


if __name__ == '__main__':
    main()
