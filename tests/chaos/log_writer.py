"""Stops or slows the log writers of a node that runs, as a debugger does it: only those threads."""
import concurrent.futures
import contextlib
import ctypes
import errno
import os
import pathlib
import platform
import re
import time

PTRACE_SEIZE, PTRACE_INTERRUPT, PTRACE_DETACH, WALL = 0x4206, 0x4207, 17, 0x40000000
PTRACE_SYSCALL, PTRACE_O_TRACESYSGOOD, SYSCALL_STOP = 24, 1, 0x85
# The numbers of fdatasync, restart_syscall and futex. Machines other than x86-64 share one table.
FDATASYNC, RESTART, FUTEX = (75, 219, 202) if platform.machine() == 'x86_64' else (83, 128, 98)
FUTEX_COMMAND_MASK, FUTEX_WAIT_BITSET = 0x7f, 9
libc = ctypes.CDLL(None, use_errno=True)
libc.ptrace.argtypes = [ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p]


class Skip(Exception):
    """This machine does not allow what is needed."""


def threads_of(pid):
    """Returns the writers of all log streams, the first stream's first. A process that starts or ends may have none."""
    found = []
    for task in pathlib.Path(f'/proc/{pid}/task').glob('*'):
        # Threads come and go while one looks.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if re.fullmatch(r'log(\W?\d+)?', name := (task / 'comm').read_text().strip()):
                found.append((name, int(task.name)))
    return [thread for _, thread in sorted(found)]


def is_waiting(pid, thread):
    """Returns whether a stopped log thread was syncing or waiting for work. Between the two, it may be running a
    region executor's tasks, which a slow disk would never hold up."""
    try:
        call = pathlib.Path(f'/proc/{pid}/task/{thread}/syscall').read_text().split()
    except (FileNotFoundError, ProcessLookupError):
        return True
    if call[0] == str(FUTEX):
        return int(call[2], 16) & FUTEX_COMMAND_MASK == FUTEX_WAIT_BITSET  # A mutex waits in another way.
    return call[0] in (str(FDATASYNC), str(RESTART))


def _halt_thread(pid, thread):
    """Returns whether the thread stands still now. Otherwise it has ended."""
    while thread in threads_of(pid):
        if libc.ptrace(PTRACE_SEIZE, thread, None, None) != 0:
            if ctypes.get_errno() == errno.ESRCH:
                return False
            raise Skip(f'no ptrace: {os.strerror(ctypes.get_errno())}')
        libc.ptrace(PTRACE_INTERRUPT, thread, None, None)
        os.waitpid(thread, WALL)
        if is_waiting(pid, thread):
            return True
        resume([thread])
        time.sleep(0.001)
    return False


def halt(pid):
    """Returns the threads that stand still now, for resume(), or None if there is none that could."""
    return [thread for thread in threads_of(pid) if _halt_thread(pid, thread)] or None


def resume(threads):
    for thread in threads:
        libc.ptrace(PTRACE_DETACH, thread, None, None)


def delay_syncs(pid: int, seconds: float) -> None:
    """Makes each sync of the log take `seconds` longer, as on a slow disk. It returns when the process has ended."""
    threads = threads_of(pid)
    with concurrent.futures.ThreadPoolExecutor(len(threads)) as tracers:
        list(tracers.map(lambda thread: _delay_syncs_of_thread(pid, thread, seconds), threads))


def _delay_syncs_of_thread(pid: int, thread: int, seconds: float) -> None:
    if libc.ptrace(PTRACE_SEIZE, thread, None, PTRACE_O_TRACESYSGOOD) != 0:
        raise Skip(f'no ptrace: {os.strerror(ctypes.get_errno())}')
    libc.ptrace(PTRACE_INTERRUPT, thread, None, None)
    while os.WIFSTOPPED(status := os.waitpid(thread, WALL)[1]):
        is_signal = os.WSTOPSIG(status) != SYSCALL_STOP and status >> 16 == 0
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if pathlib.Path(f'/proc/{pid}/task/{thread}/syscall').read_text().startswith(f'{FDATASYNC} '):
                time.sleep(seconds / 2)  # The thread stops both on entry and on exit.
        libc.ptrace(PTRACE_SYSCALL, thread, None, os.WSTOPSIG(status) if is_signal else 0)
