"""Generates commands.md from the help of every command."""
import collections
import pathlib
from collections.abc import Iterable, Iterator

from .help_text import Command, Flag, read_help
from .markup import page, sentence, wrap

INTRODUCTION = """\
This page lists every command with its flags. `rutile COMMAND --help` also prints examples.
[The command line](cli.md) explains connections, units and dry runs."""

# A flag that this many commands have is described at the top of the page.
MIN_COMMANDS_OF_COMMON_FLAG = 8
# These commands get a sentence in place of their flags.
FLAGS_ELSEWHERE = {
    'rutile serve': 'The [settings reference](settings.md) lists its flags.',
    'rutile config check': 'It takes `--config` and the [settings](settings.md) of `rutile serve`.',
    'rutile sim': 'See [Simulation](../internals/simulation.md), and `--help` for the flags.',
}


def walk(binary: pathlib.Path, *path: str) -> Iterator[Command]:
    command = read_help(binary, *path)
    yield command
    for name in command.subcommands:
        yield from walk(binary, *path, name)


def link(text: str, heading: str) -> str:
    return f'[{text}](#{heading.replace(" ", "-")})'


def names(flags: Iterable[Flag]) -> str:
    return ', '.join(f'`{flag.name}`' for flag in flags)


def describe(flag: Flag) -> str:
    notes = f' ({flag.notes})' if flag.notes else ''
    return f'`{flag.synopsis}`{notes}: {sentence(flag.description)}'


def bullets(items: Iterable[str]) -> str:
    return '\n'.join(wrap(f'* {item}', indent='    ') for item in items)


class FlagIndex:
    """Decides where a flag is described: at the top of the page, or under the first command that has it."""

    def __init__(self, commands: Iterable[Command]) -> None:
        self.users: dict[Flag, list[str]] = collections.defaultdict(list)
        for command in commands:
            for flag in command.flags:
                self.users[flag].append(command.name)
        shared = [flag for flag, users in self.users.items() if len(users) >= MIN_COMMANDS_OF_COMMON_FLAG]
        self.connection = [flag for flag in shared if flag.section == 'Connection flags']
        self.common = [flag for flag in shared if flag not in self.connection]

    def items(self, command: Command) -> list[str]:
        """Returns the descriptions of the command's own flags, followed by references to the others."""
        # A connection flag with another default is also described as the command's own.
        connects = {flag.name for flag in self.connection} <= {flag.name for flag in command.flags}
        at_top = self.common + (self.connection if connects else [])
        flags = [flag for flag in command.flags if flag not in at_top]
        references = []
        for origin in dict.fromkeys(self.users[flag][0] for flag in flags):
            same = [flag for flag in flags if self.users[flag][0] == origin]
            # A single description is no longer than a reference to it.
            if origin != command.name and len(same) > 1:
                references.append(f'As for {link(origin.removeprefix("rutile "), origin)}: {names(same)}.')
                flags = [flag for flag in flags if flag not in same]
        shared = [link(f'`{flag.name}`', 'common flags') for flag in self.common if flag in command.flags]
        if connects:
            shared.append(link('connection flags', 'connection flags'))
        if shared:
            references.append(f'Shared: {", ".join(shared)}.')
        return [*map(describe, flags), *references]


def command_blocks(command: Command, index: FlagIndex) -> Iterator[str]:
    yield f'## {command.name}'
    yield wrap(' '.join([sentence(command.summary), *(f'Alias: `{alias}`.' for alias in command.aliases)]))
    if command.subcommands:
        links = (link(name, f'{command.name} {name}') for name in command.subcommands)
        yield wrap(f'Commands: {", ".join(links)}.')
        return
    yield f'`{command.usage}`'
    if flags := FLAGS_ELSEWHERE.get(command.name) or bullets(index.items(command)):
        yield flags


def commands_page(binary: pathlib.Path) -> str:
    _, *commands = walk(binary)
    index = FlagIndex(command for command in commands if command.name not in FLAGS_ELSEWHERE)
    return page(
        'Command reference', INTRODUCTION,
        '## Connection flags', bullets(map(describe, index.connection)),
        '## Common flags', bullets(map(describe, index.common)),
        *(block for command in commands for block in command_blocks(command, index)))
