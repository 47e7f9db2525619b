"""A TCP relay that adds latency.

    delay.py PORT TARGET MS    relays PORT to the local port TARGET, MS later each way
"""
import asyncio
import sys

CHUNK_SIZE = 1 << 16
QUEUE_MAX = 256  # maximum chunks in flight


async def receive(reader, queue, delay_s):
    while True:
        chunk = await reader.read(CHUNK_SIZE)
        await queue.put((asyncio.get_running_loop().time() + delay_s, chunk))


async def deliver(queue, writer):
    while True:
        due, chunk = await queue.get()
        await asyncio.sleep(due - asyncio.get_running_loop().time())
        if not chunk:
            raise EOFError
        writer.write(chunk)
        await writer.drain()


def relay_handler(target, delay_s):
    async def relay(reader, writer):
        """Relays both directions until one side disconnects, then closes the other."""
        ends = [writer]
        try:
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target)
            ends.append(far_writer)
            async with asyncio.TaskGroup() as group:
                for one, other in ((reader, far_writer), (far_reader, writer)):
                    queue = asyncio.Queue(QUEUE_MAX)
                    group.create_task(receive(one, queue, delay_s))
                    group.create_task(deliver(queue, other))
        except* (OSError, EOFError):
            pass
        finally:
            for end in ends:
                end.close()

    return relay


async def main(port, target, delay_ms):
    server = await asyncio.start_server(relay_handler(target, delay_ms / 1000), "0.0.0.0", port)
    print("ready", flush=True)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(*map(int, sys.argv[1:])))
