"""BullMQ: jobs are added at both sites with ids of their own, and workers run at one."""

import subprocess
from pathlib import Path

from two_sites import Site, show, two_sites


def run(action: str, *sites: Site) -> list[str]:
    words = ["node", str(Path(__file__).with_name("bullmq_jobs.js")), action, *(str(site.port) for site in sites)]
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True, timeout=60).stdout.splitlines()


with two_sites() as sites:
    with sites.partition():
        run("add", sites.fra, sites.nyc)
    ran = run("work", sites.fra)
    default, own = ([job for job in ran if job.startswith(queue)] for queue in ("default-ids", "own-ids"))
    show("different jobs of 200 that ran, with BullMQ's ids", len(set(default)), 100)
    show("with ids of their own", len(set(own)), 200)
    show("runs", len(own), 200)
