"""What the Celery and RQ programs share. libraries.ts describes what they do."""
import contextlib
import itertools
import os
import re
import select
import socket
import sys
import time

from redis import Redis
from redis.connection import Connection


def record(event, text):
    """Records the event for each job that the text names."""
    for job in set(re.findall(r"job-\d+", str(text))):
        with open(os.environ["LIBRARY"] + ".events", "a") as file:
            file.write(f"{event} {job}\n")


def produce(enqueue):
    ids = (f"job-{number}" for number in itertools.count(1))
    for queue in sys.stdin:
        for job in ids:
            try:
                enqueue(queue.strip(), job)
            except Exception as error:
                print(repr(error), file=sys.stderr)
                time.sleep(0.2)
            else:
                record("acknowledged", job)
                break


def observe_replies():
    """Observes the replies of pops, including those that the client leaves unread, and changes nothing."""
    parse_response, disconnect = Redis.parse_response, Connection.disconnect

    def observed_parse_response(self, connection, command, **options):
        reply = parse_response(self, connection, command, **options)
        if command in ("BRPOP", "BLPOP", "BLMOVE"):
            record("received", reply)
        return reply

    def observed_disconnect(self, *args, **kwargs):
        with contextlib.suppress(OSError):
            if self._sock and select.select([self._sock], [], [], 0)[0]:
                record("received", self._sock.recv(65536, socket.MSG_PEEK))
        disconnect(self, *args, **kwargs)

    Redis.parse_response, Connection.disconnect = observed_parse_response, observed_disconnect
