"""Forwards TCP connections between two loopback ports, with a delay in each direction. Not every kernel has netem.

    delay_proxy.py PORT TARGET_PORT MILLISECONDS
"""
import asyncio
import contextlib
import sys


async def forward(reader, writer, delay):
    loop = asyncio.get_running_loop()
    with contextlib.suppress(OSError):
        while data := await reader.read(1 << 16):
            loop.call_later(delay, lambda chunk: writer.is_closing() or writer.write(chunk), data)
            await writer.drain()
    await asyncio.sleep(delay)
    writer.close()


async def serve(port, target, milliseconds):
    async def accept(reader, writer):
        try:
            target_reader, target_writer = await asyncio.open_connection('127.0.0.1', target)
        except OSError:
            return writer.close()
        delay = milliseconds / 1000
        await asyncio.gather(forward(reader, target_writer, delay), forward(target_reader, writer, delay))

    await (await asyncio.start_server(accept, '127.0.0.1', port)).serve_forever()


if __name__ == '__main__':
    asyncio.run(serve(*map(int, sys.argv[1:])))
