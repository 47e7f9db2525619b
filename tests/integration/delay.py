"""A TCP relay that adds latency.

    delay.py PORT TARGET MS    relays PORT to the local port TARGET, MS later each way
"""
import asyncio
import sys

PIECE = 1 << 16
HELD_MAX = 256  # maximum chunks in flight


async def take(reader, held, delay_s):
    while True:
        piece = await reader.read(PIECE)
        await held.put((asyncio.get_running_loop().time() + delay_s, piece))


async def give(held, writer):
    while True:
        due, piece = await held.get()
        await asyncio.sleep(due - asyncio.get_running_loop().time())
        if not piece:
            raise EOFError
        writer.write(piece)
        await writer.drain()


def carrier(target, delay_s):
    async def carry(reader, writer):
        """Relays both directions until one side disconnects, then closes the other."""
        ends = [writer]
        try:
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target)
            ends.append(far_writer)
            async with asyncio.TaskGroup() as group:
                for one, other in ((reader, far_writer), (far_reader, writer)):
                    held = asyncio.Queue(HELD_MAX)
                    group.create_task(take(one, held, delay_s))
                    group.create_task(give(held, other))
        except* (OSError, EOFError):
            pass
        finally:
            for end in ends:
                end.close()

    return carry


async def main(port, target, delay_ms):
    server = await asyncio.start_server(carrier(target, delay_ms / 1000), "0.0.0.0", port)
    print("ready", flush=True)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(*map(int, sys.argv[1:])))
