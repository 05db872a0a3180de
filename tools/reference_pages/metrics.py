"""Generates metrics.md from a temporary node, which must export every metric that the source code names."""
import dataclasses
import importlib
import pathlib
import re
import sys
import tempfile

from .binary import ROOT, GenerationError, http_get, run, running_node, wait_until
from .markup import page, sentence, table

# One node does not show all values of these labels, so the page describes them instead of listing them.
OPEN_LABELS = {
    'call': 'a gRPC method or an HTTP route',
    'grpc_code': 'a gRPC status, such as `OK` or `Unavailable`',
    'grpc_method': 'a method',
    'grpc_service': 'a service, such as `pdpb.PD`',
    'grpc_type': '`stream`, `unary`',
    'location': 'a backup location',
    'member': "a node's name",
    'protocol': '`grpc`, `http`',
}
# These labels are open only in the given metric.
OPEN_LABELS_BY_METRIC = {
    'rutile_events_total': {'kind': 'an [event kind](events.md)',
                            'reason': 'the reason of an election, transfer, split, merge or move'},
    'rutile_grpc_msg_errors_total': {'type': 'a TiKV call'},
    'rutile_health_problems': {'kind': 'a [problem kind](status.md#problems)'},
    'rutile_job_healthy': {'name': "a job's name"},
    'rutile_failure_domains': {'domain': '`node`, or a label such as `zone`'},
    'rutile_survives_loss': {'domain': '`node`, or a label such as `zone`'},
    'tikv_grpc_msg_duration_seconds': {'type': 'a TiKV call, such as `raw_put` or `kv_prewrite`'},
    'tikv_grpc_msg_fail_total': {'type': 'a TiKV call'},
}
METRIC_LITERAL = re.compile(r'"((?:rutile|tikv|pd|grpc_server|process)_[a-z0-9_]+)"')

INTRODUCTION = """\
Each node exports these metrics in the Prometheus text format at `/metrics` on its `--status-listen` address.
[Monitoring](../operate/status.md) explains the health model, and [alerts](../operate/alerts.md) describes the
supplied alert rules and Grafana dashboard.

Metrics whose names start with `tikv_` have a counterpart of the same name in TiKV, and those that start with `pd_` or
`grpc_server_` have one in PD. Some have fewer labels here. The series of a call appear when the node first serves it,
and those of the coprocessor after its first task. A metric with the label `location` or `call` appears only after the
first backup, log backup or unsupported call, and those of a job only while it exists.

A histogram is exported as `_bucket`, `_sum` and `_count` series. Latency buckets grow by 9 % from 8 µs to 17 s, so a
quantile in that range is within 10 % of the true value. Each latency histogram therefore has 174 series."""


@dataclasses.dataclass
class Metric:
    """One metric family, with the values that were seen for each of its labels."""
    kind: str = ''
    description: str = ''
    labels: dict[str, set[str]] = dataclasses.field(default_factory=dict)


def parse_metrics(exposition: str) -> dict[str, Metric]:
    """Parses the Prometheus text format, in which the samples of a family follow its HELP and TYPE lines."""
    metrics: dict[str, Metric] = {}
    metric = Metric()
    for line in exposition.splitlines():
        if comment := re.fullmatch(r'# (HELP|TYPE) (\S+) (.*)', line):
            metric = metrics.setdefault(comment[2], Metric())
            if comment[1] == 'HELP':
                metric.description = comment[3]
            else:
                metric.kind = comment[3]
            continue
        for label, value in re.findall(r'(\w+)="((?:\\.|[^"\\])*)"', line):
            if label != 'le':
                metric.labels.setdefault(label, set()).add(value)
    return metrics


def metrics_in_source() -> set[str]:
    """Returns the string literals of the product's source code that look like metric names."""
    names: set[str] = set()
    for path in (ROOT / 'src').rglob('*'):
        is_test = path.stem.endswith('_test') or 'testing' in path.relative_to(ROOT).parts
        if path.suffix in ('.h', '.cc') and not is_test:
            names.update(METRIC_LITERAL.findall(path.read_text(encoding='utf-8')))
    return names - {'pd_name', 'rutile_version', 'tikv_name'}  # Those are JSON fields.


def start_coprocessor_task(address: str) -> None:
    """Sends a DAG request without ranges. No command of the binary does that, so this uses the tests' gRPC client."""
    sys.path.append(str(ROOT / 'tests/cluster'))
    wire = importlib.import_module('wire')
    wire.call(address, '/tikvpb.Tikv/Coprocessor', wire.message((2, 103)))


def collect_metrics(binary: pathlib.Path) -> dict[str, Metric]:
    expected = metrics_in_source()
    with tempfile.TemporaryDirectory(prefix='rutile-reference-') as directory, \
            tempfile.TemporaryDirectory(prefix='rutile-reference-') as second, \
            running_node(binary, pathlib.Path(second)) as (primary, _), \
            running_node(binary, pathlib.Path(directory), '--external-storage',
                         f'{directory}/scheduled') as (address, status_address):
        def scrape() -> dict[str, Metric]:
            return parse_metrics(http_get(status_address, '/metrics')[1])

        # Some metrics exist only after a backup, a log backup, a job, a coprocessor task or an unsupported call.
        run(binary, 'put', 'key', 'value', '--endpoint', address)
        run(binary, 'put', 'key', 'value', '--endpoint', primary)  # An empty primary may not replace keys.
        run(binary, 'backup', 'create', f'{directory}/backup', '--endpoint', address)
        run(binary, 'backup', 'archive', f'{directory}/backup', '--once', '--endpoint', address)
        run(binary, 'backup', 'schedule', f'{directory}/scheduled', '--segment', '1s', '--endpoint', address)
        run(binary, 'standby', 'start', '--primary', primary, '--overwrite', '--endpoint', address)
        start_coprocessor_task(address)
        http_get(status_address, '/pd/api/v1/unsupported')
        wait_until(lambda: expected <= scrape().keys())
        metrics = scrape()
    if missing := expected - metrics.keys():
        raise GenerationError(f'the source code names metrics that the node did not export: {sorted(missing)}\n'
                              'Rebuild the binary, or make collect_metrics() cause the activity that they need.')
    return metrics


def labels_cell(name: str, metric: Metric) -> str:
    open_labels = OPEN_LABELS | OPEN_LABELS_BY_METRIC.get(name, {})
    cells = []
    for label, values in sorted(metric.labels.items()):
        # The engine reports the same statistic for each level of the LSM tree.
        names = sorted({re.sub(r'_level\d+_', '_levelN_', value) for value in values})
        cells.append(f'`{label}`: ' + open_labels.get(label, ', '.join(f'`{value}`' for value in names)))
    return '; '.join(cells)


def metrics_page(binary: pathlib.Path) -> str:
    rows = [(f'`{name}`', metric.kind, labels_cell(name, metric), sentence(metric.description))
            for name, metric in sorted(collect_metrics(binary).items())]
    return page('Metrics reference', INTRODUCTION, table(('Metric', 'Type', 'Labels', 'Description'), rows))
