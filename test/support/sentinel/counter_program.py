"""The program of a Counter with redis-py. counter.ts describes what it does."""
import socket
import sys
import time

from redis import RedisError
from redis.sentinel import Sentinel

key, source, *ports = sys.argv[1:]


class BoundSocket(socket.socket):
    """redis-py has no option for the source address."""

    def connect(self, address):
        self.bind((source, 0))
        super().connect(address)


socket.socket = BoundSocket
sentinel = Sentinel([("127.0.0.1", int(port)) for port in ports], socket_timeout=2)
client = sentinel.master_for("mymaster", decode_responses=True)
for _ in sys.stdin:
    for _attempt in range(600):
        try:
            print(client.incr(key), client.execute_command("CLIENT", "INFO").strip(), flush=True)
            break
        except RedisError as error:
            print(repr(error), file=sys.stderr)
            time.sleep(0.1)
