"""chart_tests.py FOLDER SERVER [TEST...]: what operators do with the Helm chart. The script `run` starts this program.

The tests run side by side, each in a namespace that enforces the Pod Security Standard `restricted`.
"""

import os
import signal
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from chart_release import CHART, REPOSITORY, Release, until
from kubelet import Kubelet, Pod

# 0.6.0
PREVIOUS_RELEASE = "e7a5a388842942dd3266ae340dd8ff495e7478ee"
TESTS_AT_ONCE = 4
TYPO: dict[str, object] = {"config.maxmemory-polcy": "allkeys-lru"}


def check_ended_in_order(pods: list[Pod]) -> None:
    until("the pods end", lambda: all(pod.exit_status is not None for pod in pods))
    for pod in pods:
        assert pod.hook_status in (None, 0) and pod.exit_status == 0, f"see {pod.log_path}"


def check_untouched(release: Release, pods: list[Pod]) -> None:
    """These pods serve on, also when the kubelet has brought their volumes up to date."""
    for pod in pods:
        pod.fill_volumes()
        assert not pod.is_deleted.is_set(), f"{pod.name} has ended"
        assert pod.passes("readinessProbe") and pod.passes("livenessProbe"), f"see {pod.log_path}"
        assert pod.ip in dict(release.endpoints()), f"{pod.name} has left the Service"


def upgrade(release: Release, *options: str) -> None:
    pods = release.pods()
    release.apply({"config.maxmemory-samples": 7}, *options)
    release.settle()
    check_ended_in_order(pods)
    for pod in release.pods():
        assert release.connect_to(pod.ip, 6379).call("CONFIG", "GET", "maxmemory-samples")[1] == "7"
        shown = Path(f"/proc/{pod.pid()}/cmdline").read_text() + str(pod.manifest) + pod.log()
        assert "sesame" not in shown and 'the "nodes"' not in shown, f"{pod.name} shows a password"


def mistype_a_parameter(release: Release) -> None:
    pods = release.pods()
    release.refuses(TYPO, "pre-upgrade hooks failed")
    check = next(pod for pod in release.kubelet.pods_in(release.namespace) if pod not in pods)
    assert "maxmemory-polcy" in check.log(), check.log()
    check_untouched(release, pods)


def mistype_without_the_check(release: Release) -> None:
    """As with tools that only render the chart: the rollout stops at its first pod, and a correction continues it."""
    others = release.pods()[:-1]
    assert release.attempt_helm(TYPO, "--no-hooks").returncode == 0
    until("the last pod fails", lambda: any("maxmemory-polcy" in pod.log() for pod in release.pods()))
    check_untouched(release, others)
    release.check_keys()

    # A container that restarts still has the configuration of its pod.
    crash(others[0])
    release.apply({})
    release.settle()
    check_untouched(release, others)


def damage_the_secret(release: Release) -> None:
    release.write_secret("squall-tls", release.certificate() | {"tls.crt": "no certificate"})
    check_untouched(release, release.pods())
    release.write_secret("squall-tls", release.certificate())
    for pod in release.pods():
        pod.fill_volumes()


def crash(pod: Pod) -> None:
    starts = pod.starts
    pod.send(signal.SIGKILL)
    until(f"{pod.name} restarts", lambda: pod.starts > starts and pod.is_ready)


def delete_a_pod(release: Release, pod: Pod) -> None:
    release.kubectl("delete", "pod", pod.name)
    check_ended_in_order([pod])
    release.settle()


def scale_to_zero_and_back(release: Release) -> None:
    pods = release.pods()
    release.kubectl("scale", "statefulset", release.name, "--replicas=0")
    check_ended_in_order(pods)
    release.kubectl("scale", "statefulset", release.name, f"--replicas={len(pods)}")
    release.settle()


def enlarge_the_volumes(release: Release) -> None:
    """Follows the chart's advice, apart from the claims, which only a storage driver lets grow."""
    pods = release.pods()
    release.refuses({"storage.className": "other"}, "storage.className")
    release.refuses({"storage.size": "20.5Gi"}, f"delete statefulset {release.name} --cascade=orphan")
    release.kubectl("delete", "statefulset", release.name, "--cascade=orphan")
    release.apply({"storage.size": "20.5Gi"})
    release.settle()
    check_untouched(release, pods)
    # Kubernetes has rewritten the size as 20992Mi, which is no change.
    release.apply({})


def stop_all_for(release: Release, changes: dict[str, object]) -> None:
    pods = release.pods()
    release.refuses(changes, f"delete statefulset {release.name} --cascade=foreground")
    release.kubectl("delete", "statefulset", release.name, "--cascade=foreground")
    check_ended_in_order(pods)
    release.apply(changes)
    release.settle()


def reinstall(release: Release, other_mode: str) -> None:
    """The new release does not wait for the old pods, which then see its Services and its ServiceAccount."""
    pods = release.pods()
    change: dict[str, object] = {"mode": other_mode, "nodes": 6, "replicas": 1}
    release.refuses(change, "hold the data of mode=")
    release.uninstall()
    release.refuses(change, "hold the data of mode=")
    release.apply({})
    check_ended_in_order(pods)
    release.settle()


def primary_of_group(release: Release) -> Pod:
    return next(pod for pod in release.pods() if release.connect_to(pod.ip, 6379).call("ROLE")[0] == "master")


def kill_the_primary(release: Release) -> None:
    """A client writes meanwhile, and has to get on while the primary stays away."""
    primary = primary_of_group(release)
    primary.may_restart.clear()
    primary.send(signal.SIGKILL)
    until("the kubelet notices", lambda: not primary.is_ready)
    count = len(release.keys)
    until("writes at the new primary", lambda: len(release.keys) > count + 10)
    primary.may_restart.set()
    release.settle()


def server(release: Release) -> None:
    release.install("server-values.yaml", {"auth.secret": "", "auth.disabled": "true"})
    assert release.connect().call("SUNIONSTORE", "any", "keys", "go", "together") == "0"
    release.apply({"auth.secret": "squall", "auth.disabled": "false", "tls.secret": "squall-tls"})
    release.settle()
    upgrade(release)
    mistype_a_parameter(release)
    release.write_secret("empty", {"password": "\n"})
    release.refuses({"auth.secret": "empty"}, "pre-upgrade hooks failed")
    assert any("is empty" in pod.log() for pod in release.kubelet.pods_in(release.namespace))
    damage_the_secret(release)
    delete_a_pod(release, release.pods()[0])
    release.refuses({"nodes": 2}, "fixed size of 1")
    enlarge_the_volumes(release)
    scale_to_zero_and_back(release)
    reinstall(release, other_mode="group")


def group(release: Release) -> None:
    release.name = "sessions"
    release.install("group-values.yaml", {"auth.secret": "", "auth.disabled": "true"})
    stop_all_for(release, {"auth.secret": "squall", "auth.disabled": "false"})
    with release.writing():
        upgrade(release)
        mistype_a_parameter(release)
        kill_the_primary(release)
        delete_a_pod(release, primary_of_group(release))
    mistype_without_the_check(release)
    damage_the_secret(release)
    release.refuses({"nodes": 5}, "fixed size of 3")
    scale_to_zero_and_back(release)
    reinstall(release, other_mode="cluster")


def shrink(release: Release, nodes: int) -> None:
    """The client of a pod that leaves has to reconnect once. No other pod restarts."""
    pods = release.pods()
    with release.writing(release.connect_to(pods[-1].ip, 6380)) as clients:
        release.apply({"nodes": nodes})
        check_ended_in_order(pods[nodes:])
        release.settle()
    assert len(clients) == 2, f"connections to {[client.host for client in clients]}"
    check_untouched(release, pods[:nodes])


def grow(release: Release, nodes: int) -> None:
    pods = release.pods()
    with release.writing():
        release.apply({"nodes": nodes})
        release.settle()
    check_untouched(release, pods)


def restart_without_a_drain(release: Release) -> None:
    last = release.pods()[-1]
    node_id = release.connect_to(last.ip, 6379).call("CLUSTER", "MYID")
    delete_a_pod(release, last)
    assert release.connect_to(release.pods()[-1].ip, 6379).call("CLUSTER", "MYID") == node_id


def cluster(release: Release) -> None:
    release.install("tls-values.yaml", {"nodes": 8, "groups": "false"})
    shrink(release, 6)
    with release.writing():
        upgrade(release)
        mistype_a_parameter(release)
        restart_without_a_drain(release)
    mistype_without_the_check(release)
    damage_the_secret(release)
    grow(release, 8)
    reinstall(release, other_mode="server")


def cluster_of_groups(release: Release) -> None:
    release.install("options-values.yaml", {"nodes": 3})
    grow(release, 6)
    shrink(release, 3)
    grow(release, 6)
    restart_without_a_drain(release)
    stop_all_for(release, {"auth.secret": "squall", "auth.disabled": "false", "tls.secret": "squall-tls"})


def shrinking(release: Release) -> None:
    """Each pod that leaves has the only copy of its keys."""
    # This is the chart's default pause. A busy control plane can need more than that of the other tests.
    release.install("plain-values.yaml", {"replicas": 0, "nodes": 4, "stopPauseSeconds": 10})
    shrink(release, 2)
    grow(release, 4)


def scale_down_without_rights(release: Release) -> Pod:
    """Returns the pod that is to leave, whose hook may not ask for the size."""
    pods = release.pods()
    release.kubectl("delete", "rolebinding", release.name)
    release.kubectl("scale", "statefulset", release.name, f"--replicas={len(pods) - 1}")
    until("the hook is refused", lambda: "answers 403" in pods[-1].log())
    return pods[-1]


def hook_waits(release: Release) -> None:
    release.install("plain-values.yaml", {"replicas": 0, "nodes": 2})
    leaving = scale_down_without_rights(release)
    release.check_keys()
    release.apply({"nodes": 1})
    check_ended_in_order([leaving])
    release.settle()


def hook_gives_up(release: Release) -> None:
    """The pod ends without a drain, and its volume keeps the keys."""
    release.install("plain-values.yaml", {"replicas": 0, "nodes": 2, "drainTimeoutSeconds": 5})
    leaving = scale_down_without_rights(release)
    until("the hook gives up", lambda: leaving.exit_status is not None)
    assert leaving.hook_status == 1 and "ends without a drain" in leaving.log(), leaving.log()
    release.kubectl("scale", "statefulset", release.name, "--replicas=2")
    release.settle()


def previous_chart(release: Release) -> None:
    folder = release.kubelet.work / "previous"
    folder.mkdir()
    archive = subprocess.check_output(["git", "-C", REPOSITORY, "archive", f"{PREVIOUS_RELEASE}:packaging/helm"])
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    release.chart = folder
    release.install("tls-values.yaml", {})
    release.chart = CHART
    with release.writing():
        pods = release.pods()
        # A new chart alone may restart no pod, so a parameter changes too.
        release.apply({"config.maxmemory-samples": 7}, "--reuse-values")
        check_untouched(release, pods[:3])
        release.settle()
        check_ended_in_order(pods)
        # Without the values of the previous chart, nothing names the size, or says that the shards are no groups.
        pods = release.pods()
        release.apply({"config.maxmemory-samples": 6, "nodes": "null"}, "--reset-values")
        release.settle()
        check_ended_in_order(pods)
    plan = release.settled_plan(release.connect_to(release.pods()[0].ip, 6379))
    assert plan == "settled: 3 shards on 6 nodes", plan


def plain_manifests(release: Release) -> None:
    """The API server warns of each pod that Pod Security would refuse."""
    release.kubectl("apply", "--dry-run=server", f"--filename={REPOSITORY}/packaging/kubernetes")


# The longest come first.
TESTS = [
    cluster,
    group,
    previous_chart,
    server,
    cluster_of_groups,
    shrinking,
    hook_waits,
    hook_gives_up,
    plain_manifests,
]


def passes(kubelet: Kubelet, test: Callable[[Release], None]) -> bool:
    start = time.monotonic()
    try:
        release = Release(kubelet, test.__name__.replace("_", "-"))
        test(release)
        if release.values_file:
            release.uninstall()
            until("all pods end", lambda: not release.pods())
    except Exception:
        print(f"{test.__name__}: FAILED\n{traceback.format_exc()}", flush=True)
        return False
    print(f"{test.__name__}: passed in {time.monotonic() - start:.0f} s, with {len(release.keys)} keys", flush=True)
    return True


def end_with_the_kubelet(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main() -> None:
    work, program, *names = sys.argv[1:]
    known = {test.__name__: test for test in TESTS}
    tests = [known[name] for name in names] or TESTS
    # Ctrl-C would otherwise wait for the tests that are running.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    threading.excepthook = end_with_the_kubelet
    kubelet = Kubelet(Path(work), program)
    with ThreadPoolExecutor(TESTS_AT_ONCE) as executor:
        verdicts = list(executor.map(lambda test: passes(kubelet, test), tests))
    sys.exit(0 if all(verdicts) else 1)


if __name__ == "__main__":
    main()
