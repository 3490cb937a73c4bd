"""The Celery program of the benchmark."""
from celery import Celery

from events import observe_replies, produce, record

app = Celery(config_source="celeryconfig")


@app.task(name="run")
def run(job):
    record("ran", job)


if __name__ == "__main__":
    produce(lambda queue, job: run.apply_async([job], queue=queue))
else:
    observe_replies()
