"""The RQ program of the benchmark. A worker loads it as its settings, before it fetches a job."""
from rq import Queue
from rq.cli.helpers import get_redis_from_config

from events import observe_replies, produce, record
from rq_settings import *


def run(job):
    record("ran", job)


if __name__ == "__main__":
    connection = get_redis_from_config(globals())
    produce(lambda queue, job: Queue(queue, connection).enqueue("rq_jobs.run", job, job_id=job))
else:
    observe_replies()
