"""For run.py: submits two-step sagas at a fixed rate, and is their participant.

    load.py RATE ADDRESS...

At the end of its input it prints how many sagas a second reached their second step."""
import asyncio
import json
import os
import re
import sys
import time

CONNECTIONS = 64
LENGTH = re.compile(rb"content-length: *(\d+)", re.IGNORECASE)


async def read_message(reader):
    head = await reader.readuntil(b"\r\n\r\n")
    await reader.readexactly(int(LENGTH.search(head)[1]))
    return head


async def submit(addresses, turn, request, due, interval):
    """A connection that has fallen behind its schedule catches up."""
    while True:
        turn += 1
        try:
            reader, writer = await asyncio.open_connection(*addresses[turn % len(addresses)].split(":"))
            while True:
                await asyncio.sleep(due - time.monotonic())
                writer.write(request)
                if (await read_message(reader)).startswith(b"HTTP/1.1 200"):
                    due += interval
        except (OSError, EOFError):
            await asyncio.sleep(0.001)


async def main(rate, addresses):
    shipped = 0

    async def serve(reader, writer):
        nonlocal shipped
        try:
            while True:
                head = await read_message(reader)
                shipped += head.startswith(b"POST /ship")
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        except (OSError, EOFError):
            writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0, backlog=1024)
    url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    body = json.dumps({"steps": [{"actionUrl": f"{url}/{step}", "compensateUrl": f"{url}/undo",
                                  "payload": {"amount": 30}} for step in ("pay", "ship")]})
    request = ("POST /api/v1/transaction/saga HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n"
               f"Content-Length: {len(body)}\r\n\r\n{body}").encode()
    start = time.monotonic()
    tasks = [asyncio.create_task(submit(addresses, i, request, start + i / rate, CONNECTIONS / rate))
             for i in range(CONNECTIONS)]
    await asyncio.to_thread(sys.stdin.read)
    for task in tasks:
        task.cancel()
    print(round(shipped / (time.monotonic() - start)), flush=True)
    os._exit(0)  # the leader is still calling


asyncio.run(main(int(sys.argv[1]), sys.argv[2:]))
