"""Breaks the links between real nodes on loopback, without privileges."""
import asyncio
import contextlib
import os
import pathlib
import threading

from harness import free_port


def _owns(node, inode):
    directory = f'/proc/{node.process.pid}/fd'
    for name in os.listdir(directory):
        with contextlib.suppress(OSError):
            if os.readlink(f'{directory}/{name}') == f'socket:[{inode}]':
                return True
    return False


class Firewall:
    """A TCP proxy at the address of each node. It silently holds the bytes of the connections that are blocked.

    Create it before the nodes start, and use it in a `with` block.
    """

    def __init__(self, nodes):
        self.blocked = set()  # It has pairs of the node that connects (None for clients) and the node that listens.
        self._ports = {node: free_port() for node in nodes}
        for node, port in self._ports.items():
            node.listen = f'127.0.0.1:{port}'
        self._is_closed = False
        self._thread = threading.Thread(target=lambda: asyncio.run(self._serve()))

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._is_closed = True
        self._thread.join()

    async def _serve(self):
        servers = [await asyncio.start_server(lambda *stream, node=node: self._connect(node, *stream),
                                              '127.0.0.1', node.port) for node in self._ports]
        while not self._is_closed:
            await asyncio.sleep(0.1)
        for server in servers:
            server.close()

    def _find_source(self, port, target):
        """Returns the node that has connected from `port`, or None for a client."""
        ends = f':{port:04X} 0100007F:{target.port:04X} 01 '
        inodes = [row.split()[9] for row in pathlib.Path('/proc/net/tcp').read_text().splitlines() if ends in row]
        return next((node for inode in inodes for node in self._ports if node.running() and _owns(node, inode)), None)

    async def _connect(self, target, reader, writer):
        with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
            back_reader, back_writer = await asyncio.open_connection('127.0.0.1', self._ports[target])
            link = self._find_source(writer.get_extra_info('peername')[1], target), target
            await asyncio.gather(self._copy(link, reader, back_writer), self._copy(link, back_reader, writer))

    async def _copy(self, link, reader, writer):
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while data := await reader.read(1 << 16):
                while link in self.blocked:
                    await asyncio.sleep(0.1)
                writer.write(data)
                await writer.drain()
