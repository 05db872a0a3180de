"""Generates settings.md from `rutile serve --help` and `rutile config explain`."""
import dataclasses
import json
import pathlib
import re

from .binary import GenerationError, run
from .help_text import Flag, read_help
from .markup import page, sentence, table

# The binary prints this maximum for the machine that it runs on, so the page gives the rule instead.
MEMORY_MAXIMUM = '3/4 of the memory'

INTRODUCTION = """\
This page lists every option of `rutile serve`. A setting is given as a flag (`--region-size 128MiB`) or as a key of
the TOML file (`region-size = "128MiB"`). [Configuration](../operate/configuration.md) explains which source takes
precedence and how values outside the range are treated.

Sizes and durations take [units](cli.md#units). A bare number is in the unit that the setting's
first name ends with. "The memory" is that of the machine, or the limit of the cgroup or the process if that is lower.

| Change | Meaning |
|---|---|
| live | `rutile config set` changes the setting on all running nodes. |
| next start | `rutile config set` stores the value, and each node applies it when it restarts. |
| per node | Only a node's own flag or file can set it, and the node reads it when it starts. |"""


@dataclasses.dataclass
class Option:
    """One option of `rutile serve`, as its help prints it."""
    name: str
    aliases: list[str]
    default: str
    limits: str
    description: str
    is_experimental: bool


def to_option(flag: Flag) -> Option:
    name, *aliases = re.findall(r'--([\w-]+)', flag.synopsis)
    default = re.search(r'default: ([^;]*)', flag.notes)
    description, _, limits = flag.description.partition('. Range: ')
    if ' true|false' in flag.synopsis:
        limits = '`true`, `false`'
    return Option(name, aliases, default[1] if default else '', limits, description,
                  is_experimental=flag.section.startswith('Experimental'))


def settings_page(binary: pathlib.Path) -> str:
    options = sorted(map(to_option, read_help(binary, 'serve').flags), key=lambda option: option.name)
    declared = {one['name']: one for one in json.loads(run(binary, 'config', 'explain', '--json'))['settings']}
    memory_maximum = declared['block-cache-bytes']['description'].split()[-1]
    missing = declared.keys() - {option.name for option in options}
    if missing:
        raise GenerationError(f'`rutile serve --help` does not list {", ".join(sorted(missing))}')
    settings, experimental, other = [], [], []
    for option in options:
        names = ', '.join(f'`{name}`' for name in (option.name, *option.aliases))
        default = f'`{option.default}`' if option.default else 'unset'
        description = sentence(option.description)
        # If a default depends on the machine, the help has both its value and its rule.
        if option.default and (rule := re.search(r' \(default: (.*)\)', description)):
            default, description = rule[1], description.replace(rule[0], '')
        cells = [names, default, re.sub(rf'\b{memory_maximum}$', MEMORY_MAXIMUM, option.limits)]
        if setting := declared.get(option.name):
            for key, system in (('tikv_name', 'TiKV'), ('pd_name', 'PD')):
                if key in setting:
                    description += f' In {system}: `{setting[key]}`.'
            settings.append([*cells, setting['scope'], description])
        elif option.is_experimental:
            experimental.append([*cells, description])
        else:
            other.append([f'`--{option.name}`', description])
    return page(
        'Settings reference', INTRODUCTION,
        '## Settings', table(('Setting', 'Default', 'Range', 'Change', 'Description'), settings),
        '## Experimental settings', 'These are set per node, and `rutile config` does not list them.',
        table(('Setting', 'Default', 'Range', 'Description'), experimental),
        '## Other flags', table(('Flag', 'Description'), other))
