"""Deliberate changes of the code, for showing that tests can fail.

Nothing of the tree is touched: changed files are compiled aside, with the commands of a build that is up to date, and
linked before its libraries. So the product has no switch for them, and nothing of them in it.
"""
import functools
import os
import pathlib
import re
import shlex
import subprocess
import sys
import threading

ROOT = pathlib.Path(__file__).resolve().parents[2]
CHANGES = pathlib.Path(__file__).resolve().parent / 'planted.txt'
UNIT_LOCK = threading.Lock()


def read_changes(path):
    """{name: [(file, old, new)]}"""
    changes, file, edits = {}, None, None
    lines = iter(path.read_text().split('\n'))
    for number, line in enumerate(lines, 1):
        if line.startswith('change: '):
            edits = changes.setdefault(line[8:], [])
        elif line.startswith('file: '):
            file = line[6:]
        elif line == '<<<<':
            old, new = [], []
            for part, end in ((old, '===='), (new, '>>>>')):
                for text in lines:
                    if text == end:
                        break
                    part.append(text)
            edits.append((file, '\n'.join(old), '\n'.join(new)))
        elif line and not line.startswith(('#', 'caught-by: ')):
            sys.exit(f'{path}:{number}: expected change:, file: or <<<<, found {line!r}')
    return changes


def changed(edits):
    """{file: its text with the edits in it}, and what does not fit, if anything does not."""
    texts = {}
    for file, old, new in edits:
        text = texts.get(file) or (ROOT / file).read_text()
        if old not in text:
            return {}, f'{file} no longer has {old.strip().splitlines()[0]!r}'
        texts[file] = text.replace(old, new, 1)
    return texts, None


def commands(build, target):
    found = subprocess.run(['ninja', '-C', build, '-t', 'commands', target], capture_output=True, text=True, check=True)
    return found.stdout.strip().split('\n')


@functools.cache
def precompiled_headers(build):
    return [str(path.with_suffix('')) for path in build.glob('**/cmake_pch.hxx.gch')]


class Planter:
    """Builds a program of a tree with changes in it, beside the tree's own."""

    def __init__(self, build, target):
        """`target` is up to date in `build`."""
        self.build, self.target = build, target
        self.commands = commands(build, target)
        self.link = self.commands[-1].replace(': && ', '', 1).removesuffix(' && :')
        words = shlex.split(self.link)
        self.original = build / words[words.index('-o') + 1]

    def sources_of(self, source):
        """The files that a command compiles together: the presets join those of a room."""
        path = (self.build / source).resolve()
        if 'Unity' not in path.parts:
            return [path]
        return [pathlib.Path(name).resolve() for name in re.findall(r'^#include "(.*)"$', path.read_text(), re.M)]

    def compile_files(self, command, files, output, includes=()):
        """Compiles `files` as one unit with the flags of `command`. Optimizing would take longer than the tests run."""
        source = output.with_suffix('.cc')
        source.write_text(''.join(f'#include "{path}"\n' for path in files))
        words = [word for word in command if word != '-Werror' and not word.endswith('ccache')] + ['-w', '-O0', '-g0']
        for flag, value in (('-c', source), ('-o', output), ('-MF', f'{output}.d')):
            if flag in words:
                words[words.index(flag) + 1] = str(value)
        at = next(i for i, word in enumerate(words) if word.startswith('-I'))
        words[at:at] = [f'-I{path}' for path in includes]
        # Only the tests' precompiled headers are unoptimized too.
        for i, word in enumerate(words):
            header = re.fullmatch(r'.*/rutile_pch(\w*)\.dir/cmake_pch.hxx', word)
            if header:
                name = f'/rutile_pch-O0_gtest{header[1]}.dir/'
                words[i] = next((path for path in precompiled_headers(self.build) if name in path), word)
        subprocess.run(words, cwd=self.build, check=True)
        return str(output)

    def unoptimized(self, command, files):
        """Returns the unchanged unit as an object in which no call is inlined, so that any function can be replaced.

        It is kept until the build compiles that unit again.
        """
        original = pathlib.Path(command[command.index('-o') + 1])
        kept = self.build / 'planted' / original
        with UNIT_LOCK:
            if not kept.exists() or kept.stat().st_mtime < (self.build / original).stat().st_mtime:
                kept.parent.mkdir(parents=True, exist_ok=True)
                pathlib.Path(self.compile_files(command, files, kept.with_suffix(f'.{os.getpid()}.o'))).replace(kept)
        return str(kept)

    def compile(self, files, changed):
        """Returns the objects that replace those of `files`, in link order. Their new texts are in `changed`."""
        wanted = {(ROOT / file).resolve(): changed / file for file in files if file.endswith('.cc')}
        changes_header = len(wanted) < len(files)
        objects, units = [], []
        for command in self.commands:
            words = shlex.split(command)
            if '-c' not in words:
                continue
            together = self.sources_of(words[words.index('-c') + 1])
            if not wanted.keys() & together:
                continue
            sources = [wanted.pop(path, path) for path in together if changes_header or path in wanted]
            objects.append(self.compile_files(words, sources, changed / f'{len(objects)}.o', [changed / 'src']))
            if len(sources) < len(together):
                units.append(self.unoptimized(words, together))
        if wanted:
            sys.exit(f'{next(iter(wanted))}: no part of {self.target}')
        return objects + units

    def plant(self, edits, folder):
        """The program with the change in it, or what does not fit."""
        texts, misfit = changed(edits)
        if misfit:
            return None, misfit
        for file, text in texts.items():
            (folder / file).parent.mkdir(parents=True, exist_ok=True)
            (folder / file).write_text(text)
        try:
            objects = self.compile(list(texts), folder)
        except subprocess.CalledProcessError:
            return None, 'the changed code does not compile'
        binary = folder / pathlib.Path(self.target).name
        words = shlex.split(self.link)
        words[words.index('-o') + 1] = str(binary)
        first = next(i for i, word in enumerate(words) if word.endswith(('.a', '.o')))
        words[first:first] = [*objects, '-s', '-Wl,--allow-multiple-definition']  # The first definition wins.
        subprocess.run(words, cwd=self.build, check=True)
        return binary, None
