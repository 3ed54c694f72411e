"""Celery: tasks are sent at both sites, and each queue has its workers at one."""

from celery import Celery  # type: ignore[import-untyped]
from celery.contrib.testing.worker import start_worker  # type: ignore[import-untyped]
from two_sites import Site, show, two_sites, wait_until

ran: list[str] = []


def note(name: str) -> None:
    ran.append(name)


def app_at(site: Site) -> Celery:
    app = Celery(site.name, broker=site.url)
    app.conf.update(task_acks_late=True)
    app.task(note, name="note")
    return app


def send(app: Celery, numbers: range) -> None:
    for number in numbers:
        app.send_task("note", [f"{app.main}-{number}"])


with two_sites() as sites:
    fra, nyc = app_at(sites.fra), app_at(sites.nyc)
    with start_worker(fra, perform_ping_check=False):
        send(fra, range(50))
        send(nyc, range(50))
        with sites.partition():
            send(fra, range(50, 100))
            send(nyc, range(50, 100))
            wait_until(lambda: len(ran) >= 150)
            show("tasks of 200 that ran before the partition ended", len(ran), 150)
        wait_until(lambda: len(ran) >= 200 and sites.fra.client.llen("celery") == 0)
    show("different tasks that ran", len(set(ran)), 200)
    show("runs", len(ran), 200)
