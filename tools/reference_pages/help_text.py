"""Parses the output of `--help`, which src/cmd/help/help_text.cc renders."""
import dataclasses
import pathlib
import re

from .binary import GenerationError, run


@dataclasses.dataclass(frozen=True)
class Flag:
    """A flag or a positional argument. Those of two commands are equal if their help is the same."""
    synopsis: str  # For example, "--wait-seconds, --wait DURATION".
    notes: str  # For example, "default: 5m; range: 1s to 1h".
    description: str
    section: str = dataclasses.field(compare=False)

    @property
    def name(self) -> str:
        return self.synopsis.split()[0].rstrip(',')


@dataclasses.dataclass
class Command:
    """The help of one command. `flags` has its positional arguments first, and omits `--help`."""
    name: str  # For example, "rutile backup create".
    summary: str
    usage: str = ''
    aliases: list[str] = dataclasses.field(default_factory=list)
    subcommands: list[str] = dataclasses.field(default_factory=list)
    flags: list[Flag] = dataclasses.field(default_factory=list)


def parse_flags(title: str, section: str) -> list[Flag]:
    """Parses a section in which each flag has one line with its synopsis and notes, then an indented description."""
    entries = re.findall(r'^  (\S.*?)(?:  \((.*)\))?\n((?: {6}.*\n)+)', section, re.M)
    flags = [Flag(synopsis, notes, ' '.join(text.split()), title) for synopsis, notes, text in entries]
    return [flag for flag in flags if flag.name != '--help']


def read_help(binary: pathlib.Path, *path: str) -> Command:
    # A default in the home directory must not depend on who generates the page.
    summary, _, rest = run(binary, *path, '--help', HOME='~').partition('\n\n')
    command = Command(' '.join(('rutile', *path)), ' '.join(summary.split()))
    for title, section in re.findall(r'^(\S.*):\n((?:  .*\n)+)', rest, re.M):
        if title == 'Usage':
            command.usage = section.strip()
        elif title == 'Aliases':
            command.aliases = section.strip().split(', ')[1:]
        elif title.lower().endswith('commands'):
            command.subcommands += re.findall(r'^  (\S+)', section, re.M)
        elif title.lower().endswith(('arguments', 'flags')):
            command.flags += parse_flags(title, section)
        elif title != 'Examples':
            raise GenerationError(f'`{command.name} --help` has the unknown section "{title}"')
    return command
