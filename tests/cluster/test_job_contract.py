"""The contract of every command that makes more than one request: it has the right result or fails, and it can resume.

Each case starts all of the jobs at once, on their own keys of the same two clusters.
"""
import contextlib
import fcntl
import json
import os
import pathlib
import select
import signal
import subprocess
import time

import harness
import wire
from certificates import TlsTest
from features import without
from followers import Background, commit
from harness import await_ingestion, run, wait_until
from test_copy_command import CopyTest

PAIRS = {b'%03d' % i: b'v' * 200 for i in range(300)}
AS_INIT = ('unshare', '-rpf', '--kill-child')


def under(prefix, pairs):
    return {prefix.encode() + key: value for key, value in pairs.items()}


def pid_of(running, prefix):
    """The command must not end by itself meanwhile."""
    pid = running.process.pid
    return int(wait_until('process 1', pathlib.Path(f'/proc/{pid}/task/{pid}/children').read_text)) if prefix else pid


def has_opened(pid, name):
    with contextlib.suppress(FileNotFoundError):
        return any(name in os.readlink(link) for link in pathlib.Path(f'/proc/{pid}/fd').iterdir())


def pipe(test):
    """Returns both ends of a pipe that holds only one page."""
    ends = [test.enterContext(open(end, mode, buffering=0)) for end, mode in zip(os.pipe(), ('rb', 'wb'))]
    fcntl.fcntl(ends[0], fcntl.F_SETPIPE_SZ, 4096)
    return ends


class Job:
    """A subclass has arguments(), has_begun() and is_right()."""

    keys = 'txn'
    is_endless = False
    sides = ('source',)  # The clusters that it uses.

    def __init__(self, test):
        self.test, self.name = test, type(self).__name__ + '/'
        self.path = os.path.join(test.volume, self.name[:-1])
        self.pairs = {}
        self.write(PAIRS)

    def write(self, pairs):
        self.pairs |= under(self.name, pairs)
        self.test.write(self.test.source, under(self.name, pairs), keys=self.keys)

    def start(self, seconds=None, prefix=()):
        """A job with an end is slowed down to take about `seconds`."""
        rate = ('--rate-mib', f'{0.06 / seconds:.4f}') if seconds and not self.is_endless else ()
        self.running = Background(self.test, *self.arguments(), *rate, prefix=prefix)

    def release(self):
        """Lets a job continue that is held up by a pipe instead of a rate."""

    def finish(self):
        self.release()
        return self.running.finish()

    def has_ended(self):
        return self.running.process.poll() is not None

    def has_begun(self):
        return ' %, ' in self.running.errors()

    def is_right(self, prefix=''):
        found = self.test.read(self.test.destination, keys=self.keys)
        own = {key: value for key, value in found.items() if key.startswith((prefix + self.name).encode())}
        return own == under(prefix, self.pairs)

    def succeeds(self):
        """Returns whether the job reaches the right result. If it does not, it must have failed."""
        if self.is_endless:
            self.write({b'change%d' % len(self.pairs): b'v'})
            wait_until(self.name, lambda: self.has_ended() or self.is_right())
            if not self.has_ended():
                return True
        result = self.finish()
        self.test.assertTrue(self.is_right() if result.returncode == 0 else 'error: ' in result.stderr, result)
        return result.returncode == 0


class Backup(Job):
    def arguments(self):
        return 'backup', 'create', self.path, '--keys', 'txn', '--file-bytes', '8192', '--endpoint', self.test.source

    def start(self, seconds=None, prefix=()):
        super().start(seconds and seconds / 6, prefix)  # It reads the keys of all jobs.

    def is_right(self):
        prefix = os.urandom(4).hex()
        run('backup', 'restore', self.path, '--at', 'latest', '--prefix', self.name, '--to-prefix', prefix + self.name,
            at=self.test.destination)
        return super().is_right(prefix)


class LogBackup(Backup):
    is_endless = True

    def __init__(self, test):
        super().__init__(test)
        test.assert_ok(run(*super().arguments()))

    def arguments(self):
        return 'backup', 'archive', self.path, '--every', '1s', '--endpoint', self.test.source

    def has_begun(self):
        return self.running.lines()


class Restore(Job):
    sides = ('destination',)

    def __init__(self, test):
        super().__init__(test)
        test.assert_ok(run('backup', 'create', self.path, '--file-bytes', '1024', at=test.source))

    def arguments(self):
        return 'backup', 'restore', self.path, '--prefix', self.name, '--endpoint', self.test.destination


class Copy(Job):
    sides = ('source', 'destination')

    def arguments(self):
        return self.test.arguments('--prefix', self.name, keys=self.keys, state=self.path)


class Follow(Copy):
    is_endless = True

    def arguments(self):
        return *super().arguments(), '--follow', '--json'

    def has_begun(self):
        return any('following' in line for line in self.running.lines())


class FollowRaw(Follow):
    keys = 'raw'


class Watch(Job):
    is_endless = True

    def arguments(self):
        return 'watch', '--txn', self.name, '--initial', '--endpoint', self.test.source

    def has_begun(self):
        return any(line.startswith('resolved') for line in self.running.lines())

    def is_right(self):
        return sum(self.name in line for line in self.running.lines()) == len(self.pairs)


class Scan(Job):
    keys = 'raw'

    def start(self, seconds=None, prefix=()):
        self.output, end = pipe(self.test)
        with end:
            self.running = Background(self.test, 'scan', '--prefix', self.name, '--endpoint', self.test.source,
                                      prefix=prefix, stdout=end.fileno())

    def has_begun(self):
        return select.select([self.output], [], [], 0)[0]

    def release(self):
        self.printed = self.output.read()

    def is_right(self):
        return self.printed == b''.join(b'%s\t%s\n' % pair for pair in self.pairs.items())


class BatchPut(Job):
    """It is connected and waits for its input. test_accidents.py interrupts one between two batches."""

    keys = 'raw'
    sides = ('destination',)

    def start(self, seconds=None, prefix=()):
        end, self.input = pipe(self.test)
        with end:
            self.running = Background(self.test, 'batch-put', '--state', self.path, '--endpoint',
                                      self.test.destination, prefix=prefix, stdin=end.fileno())
        self.input.write(b''.join(b'%s\t%s\n' % pair for pair in self.pairs.items()))

    def has_begun(self):
        return True  # It has read more than the pipe holds.

    def release(self):
        self.input.close()


class ContractTest(CopyTest):
    def setUp(self):
        super().setUp()
        self.volume = self.path('volume')
        os.mkdir(self.volume)

    def prepare(self, *flags):
        self.nodes = {side: self.node(side, '--raw-history', 'true', *flags).start()
                      for side in ('source', 'destination')}
        self.source, self.destination = (node.await_listening().address for node in self.nodes.values())
        await_ingestion(self.nodes.values())
        self.jobs = [kind(self) for kind in (Restore, LogBackup, Backup, Copy, Follow, FollowRaw, Watch)]
        self.jobs += [Scan(self), BatchPut(self)]

    def start_jobs(self, seconds, prefix=()):
        for job in self.jobs:
            job.start(seconds, prefix)
        for job in self.jobs:
            wait_until(f'{job.name} to begin', lambda: job.has_begun() or job.has_ended())
            self.assertIn(job.running.process.poll(), (None, 0), job.running.errors())

    @contextlib.contextmanager
    def suspended(self):
        for job in self.jobs:
            job.running.process.send_signal(signal.SIGSTOP)
        yield
        for job in self.jobs:
            job.running.process.send_signal(signal.SIGCONT)

    def assert_all_succeed(self):
        for job in self.jobs:
            self.assertTrue(job.succeeds(), job.running.errors())


class Signals(ContractTest):
    def check(self, numbers, prefix=()):
        self.prepare()
        for number in numbers:
            self.start_jobs(60, prefix)
            for job in self.jobs:
                cuts_over = isinstance(job, Follow) and number in (signal.SIGINT, signal.SIGTERM)
                os.kill(pid_of(job.running, prefix), signal.SIGUSR1 if cuts_over else number)
            for job in self.jobs:
                result = job.finish()
                if not job.is_endless:
                    self.assertEqual(result.returncode, 128 + number if prefix else -number, result)
                if number != signal.SIGKILL and not isinstance(job, (Watch, BatchPut)):
                    self.assertIn('to resume', result.stderr)
        self.start_jobs(None, prefix)
        self.assert_all_succeed()
        for job in self.jobs:
            if not isinstance(job, (LogBackup, Watch, Scan, BatchPut)):
                self.assertIn('resuming', job.running.errors())
            if job.is_endless:
                os.kill(pid_of(job.running, prefix), signal.SIGTERM)
                self.assert_ok(job.running.finish())

    def test_each_signal_stops_a_job_and_the_same_command_resumes_it(self):
        self.check((signal.SIGINT, signal.SIGKILL, signal.SIGTERM, signal.SIGHUP))

    def test_the_same_holds_for_process_1(self):
        if subprocess.run([*AS_INIT, 'true'], capture_output=True).returncode:
            self.skipTest('unshare cannot create a PID namespace')
        self.check((signal.SIGINT, signal.SIGTERM, signal.SIGHUP), AS_INIT)


class Faults(ContractTest, TlsTest):
    def check_rebuilt(self, side):
        self.prepare()
        self.jobs = [job for job in self.jobs if side in job.sides]
        self.start_jobs(30)
        with self.suspended():
            self.nodes[side].kill()
            rebuilt = self.serving('rebuilt', port=self.nodes[side].port)
            for job in self.jobs if side == 'destination' else ():
                job.write({b'new': b'v'})
        for job in self.jobs:
            result = job.finish()
            self.assertNotEqual(result.returncode, 0, result)
            self.assertIn('another cluster', result.stderr, job.name)
        for keys in ('raw', 'txn'):
            self.assertEqual(self.read(rebuilt.address, keys=keys), {})

    def test_a_rebuilt_source_ends_a_job(self):
        self.check_rebuilt('source')

    def test_a_rebuilt_destination_ends_a_job_and_gets_no_key(self):
        self.check_rebuilt('destination')

    @without('tls', 'access')
    def test_a_job_outlasts_a_new_certificate_authority(self):
        def install(name):
            self.authority(name)
            self.certificate('leaf', name)
            for source, target in ((f'{name}.pem', ca), ('leaf.pem', certificate), ('leaf.key', key)):
                os.replace(self.path(source), target)
        ca, certificate, key = map(self.path, ('ca.pem', 'tls.pem', 'tls.key'))
        os.environ.update(RUTILE_TLS_CA=ca, RUTILE_TLS_CERT=certificate, RUTILE_TLS_KEY=key)
        install('first')
        self.prepare('--tls-ca', ca, '--tls-cert', certificate, '--tls-key', key)
        self.start_jobs(5)
        self.write(self.source, {b'doomed': b'v'})
        with self.suspended():
            self.nodes['source'].process.send_signal(signal.SIGSTOP)
            deletion = Background(self, 'delete-range', 'd', 'e', '--timeout', '1m', '--endpoint', self.source)
            wait_until('a connection', lambda: has_opened(deletion.process.pid, 'socket'))
            run('get', 'k', '--timeout', '300ms', at=self.source)  # Meanwhile the deletion loads its files.
            install('second')
            for node in self.nodes.values():
                node.kill()
                node.start().await_listening()
        self.assert_all_succeed()
        self.assert_ok(deletion.finish())
        self.assertNotIn(b'doomed', self.read(self.source))

    def test_a_lost_gc_barrier_never_gives_a_wrong_result(self):
        def has_passed():
            state = wire.fields(wire.fields(wire.call(self.source, '/pdpb.PD/GetGCState', b''))[2][0])
            for barrier in map(wire.fields, state.get(5, ())):
                wire.call(self.source, '/pdpb.PD/UpdateServiceGCSafePoint', wire.message((2, barrier[1][0])))
            return int(json.loads(run('gc', '--life', '1s', '--json', at=self.source).stdout)['safe_point']) > written
        self.prepare()
        self.jobs = [job for job in self.jobs if not isinstance(job, (Scan, BatchPut))]  # These have no timestamp.
        self.start_jobs(6)
        with self.suspended():
            running = [job for job in self.jobs if not job.has_ended() and 'source' in job.sides]
            for job in running:
                job.write({b'000': b'changed'} if not isinstance(job, Watch) else {b'new': b'v'})
            written = commit(self.source, 'put other v')
            wait_until('GC', has_passed)
        for job in running:
            if not job.succeeds():
                self.assertRegex(job.running.errors(), 'GC|safe point')

    def test_a_job_continues_or_resumes_after_its_disk_was_full(self):
        if subprocess.run(['mount', '-t', 'tmpfs', '-o', 'size=8m', 'tmpfs', self.volume],
                          capture_output=True).returncode:
            self.skipTest('cannot mount a small file system')
        self.addCleanup(subprocess.run, ['umount', '--lazy', self.volume])
        self.prepare()
        self.jobs = [job for job in self.jobs if not isinstance(job, (Restore, Watch, Scan))]  # These keep no files.
        self.start_jobs(60)
        ballast = os.path.join(self.volume, 'ballast')

        def all_have_noticed():
            with contextlib.suppress(OSError), open(ballast, 'ab', buffering=0) as file:
                file.write(bytes(8 << 20))
            for job in self.jobs:
                job.release()
            return all('No space left' in job.running.errors() for job in self.jobs)
        wait_until('all jobs to notice', all_have_noticed)
        finite = [job for job in self.jobs if not job.is_endless]
        self.assertFalse(any(job.succeeds() for job in finite))
        os.remove(ballast)
        for job in finite:
            job.start()
        self.assert_all_succeed()


class OtherCommands(harness.ClusterTest):
    """Commands that have no rate. Some wait by themselves, and the others for a cluster that does not serve."""

    BRIEF = ('delete-range a z', 'delete-range a z --dry-run', 'gc --life 1s', 'node drain n1', 'region split 2 --at m')

    def start(self, line, at, prefix=(), **streams):
        running = Background(self, *line.split(), '--timeout', '1m', '--endpoint', at, prefix=prefix, **streams)
        running.pid = pid_of(running, prefix)
        wait_until(line + ' to connect', lambda: has_opened(running.pid, 'socket') or running.process.poll())
        self.assertIsNone(running.process.poll(), line + ': ' + running.errors())
        return running

    def start_waiting(self, at, prefix=()):
        end, self.script = pipe(self)
        self.script.write(b'begin\nput k v\n')
        lines = ['txn', 'events --follow', 'node replace n1 n9']
        if 'keyspaces' not in harness.enabled.names:  # The load generator writes keys of API V1.
            lines.append('bench --rate 50 --warmup 0 --duration 10m --progress --overwrite')
        return [self.start(line, at, prefix, stdin=end.fileno()) for line in lines]

    def await_output(self, commands):
        wait_until('output', lambda: all(one.lines() or one.errors() for one in commands))

    def check_signals(self, prefix):
        node = self.serving()
        waiting = {number: self.start_waiting(node.address, prefix)
                   for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)}
        for number, commands in waiting.items():
            self.await_output(commands)
            for one in commands:
                os.kill(one.pid, number)
                # A benchmark reports what it has measured.
                code = 0 if 'bench' in one.process.args else 128 + number if prefix else -number
                self.assertEqual(one.finish().returncode, code, one.finish())
        for number in waiting:
            node.process.send_signal(signal.SIGSTOP)
            commands = []
            for line in (*self.BRIEF, 'node remove n1', 'debug-bundle --out ' + self.path('bundle')):
                commands.append(self.start(line, node.address, prefix))
                os.kill(commands[-1].pid, number)
            node.process.send_signal(signal.SIGCONT)
            for one in commands:
                self.assertEqual(one.finish().returncode, 128 + number if prefix else -number, one.finish())

    def test_each_signal_ends_them(self):
        self.check_signals(())

    def test_the_same_holds_for_process_1(self):
        if subprocess.run([*AS_INIT, 'true'], capture_output=True).returncode:
            self.skipTest('unshare cannot create a PID namespace')
        self.check_signals(AS_INIT)

    def test_none_succeeds_on_a_rebuilt_cluster_or_changes_it(self):
        first, *others = self.serving_cluster()
        at = first.address
        waiting = self.start_waiting(at)
        # This removal waits, because the node that should take the replicas is dead.
        self.serving('fourth', '--join', at, name='n4').await_serving().kill()
        waiting.append(self.start('node remove n2', at))
        commands = [self.start('debug-bundle --profile 30s --out ' + self.path('bundle'), at), *waiting]
        self.await_output(waiting)
        for node in others:
            node.kill()
        wait_until('no leader', lambda: '"role": "leader"' not in run('status', '--json', at=at).stdout)
        commands += [self.start(line, at) for line in self.BRIEF]
        # By the time that a later command gives up, they have learned the cluster's id.
        self.assert_error(run('put', 'k', 'v', '--timeout', '1s', at=at), 3)
        for one in commands:
            one.process.send_signal(signal.SIGSTOP)
        first.kill()
        self.serving('rebuilt', port=first.port)
        self.assert_ok(run('put', 'kept', 'v', at=at))
        regions = wire.boundaries(at)
        self.script.write(b'commit\n')
        self.script.close()
        for one in commands:
            one.process.send_signal(signal.SIGCONT)
        for one in commands:
            result = one.stop() if 'bench' in one.process.args else one.finish()
            self.assertNotEqual(result.returncode, 0, result)
            self.assertRegex(result.stdout + result.stderr, 'another cluster|this is cluster', result.args)
        self.assertEqual((run('scan', at=at).stdout, wire.boundaries(at)), ('kept\tv\n', regions))


class Replacement(ContractTest):
    def test_a_job_outlasts_the_replacement_of_all_nodes(self):
        self.prepare()
        self.start_jobs(60)
        for side, old in self.nodes.items():
            self.assert_ok(run('node', 'replicas', '1', at=old.address))
            new = self.serving('new-' + side, '--join', old.address, '--raw-history', 'true', name='n2')
            self.assert_ok(run('node', 'remove', 'n1', '--wait-seconds', '0', at=new.address))
            setattr(self, side, new.address)
        wait_until('the old nodes to leave', lambda: not any(node.running() for node in self.nodes.values()))
        self.assert_all_succeed()

    def test_a_range_deletion_does_too(self):
        old = self.serving('old')
        self.assert_ok(run('node', 'replicas', '1', at=old.address))
        new, last = (self.serving(name, '--join', old.address, name=name) for name in ('n2', 'n3'))
        # A suspended command learns nothing, so placement must already list the new members.
        wait_until('three members', lambda: last.address.encode() in wire.call(old.address, '/pdpb.PD/GetMembers', b''))
        pairs = {b'k%02d' % i: b'v' for i in range(16)}
        wire.split_at(old.address, [key.decode() for key in pairs])

        def suspend_midway():
            """The command has no rate, so it runs in short slices. It starts over if it gets too far."""
            self.write(old.address, pairs)
            running = Background(self, 'delete-range', 'k', 'l', '--timeout', '2m', '--endpoint', old.address)
            while running.process.poll() is None:
                time.sleep(0.002)
                running.process.send_signal(signal.SIGSTOP)
                if 1 < len(self.read(old.address)) < len(pairs):
                    return running
                running.process.send_signal(signal.SIGCONT)
        deletion = wait_until('a partial deletion', suspend_midway)
        self.assert_ok(run('node', 'remove', 'n1', '--wait-seconds', '0', at=new.address))
        wait_until('the old node to leave', lambda: not old.running())
        self.assert_ok(deletion.stop(signal.SIGCONT))
        self.assertEqual(self.read(new.address), {})
