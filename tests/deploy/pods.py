#!/usr/bin/env python3
"""The pods of deploy/kubernetes/ as processes: their commands, options, files and hooks, each in a network of its own.

    pods.py SOURCES BUILD [mutual]       exit status 77: it needs root, and iproute2

With `mutual`, helm renders the chart with mutual TLS, and the probes and hooks are run.

A pod finds the others by name and has another address after each start, as in Kubernetes.  One after the other is stopped as
there: the hook first, then SIGTERM.  One loses its volume and rejoins, is then replaced, and the set grows to five.  Networks,
mounts and users are those of this test alone: it runs in namespaces that end with it."""
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import urllib.request
from typing import Any, Dict, List

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from processes import PATIENCE_S, until  # noqa: E402

import yaml

BRIDGE = "pods"
NET = "10.77.0"
INSIDE = "ASSENT_TEST_PODS"  # set in the namespaces of the test
DOMAIN = "assent-nodes.default.svc"
# As docs/operate/kubernetes.md has them.
NAMES = f"assent,assent.default,assent.default.svc,assent.default.svc.cluster.local,*.{DOMAIN}"
MUTUAL = sys.argv[3:] == ["mutual"]


def sh(*command: str) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=PATIENCE_S).stdout


def find(objects: List[Any], kind: str) -> Any:
    return next(o for o in objects if o["kind"] == kind)


def render_mutual(sources: str, folder: str) -> str:
    """The chart as it is rendered when an API server responds."""
    shutil.copytree(f"{sources}/deploy/helm/assent", f"{folder}/chart")
    sh("sed", "-i", 's/if lookup "apps[^|]*|/if true |/', f"{folder}/chart/templates/_helpers.tpl")
    return sh("helm", "template", "assent", f"{folder}/chart", "--namespace", "default",
              "--set", "options.tls-client-ca-file=/etc/assent/ca.pem")


class Pod:
    """One of the StatefulSet."""

    def __init__(self, world: "World", number: int) -> None:
        self.world = world
        self.number = number
        self.name = f"assent-{number}"
        self.dir = f"{world.dir}/{self.name}"
        self.spec = world.set["spec"]["template"]["spec"]["containers"][0]
        self.starts = 0
        self.process: "subprocess.Popen[Any] | None" = None
        for mount in self.spec["volumeMounts"]:
            os.makedirs(self.dir + mount["mountPath"])
        self.new_volume()
        self.write_config()
        sh("ip", "netns", "add", self.name)
        sh("ip", "link", "add", f"pod{number}", "type", "veth", "peer", "name", "eth0", "netns", self.name)
        sh("ip", "link", "set", f"pod{number}", "master", BRIDGE, "up")
        sh("ip", "-n", self.name, "link", "set", "lo", "up")

    def new_volume(self) -> None:
        data = self.dir + "/var/lib/assent"
        shutil.rmtree(data)
        os.mkdir(data)
        os.chown(data, 900, 900)

    def write_config(self) -> None:
        sources = next(v for v in self.world.set["spec"]["template"]["spec"]["volumes"] if v["name"] == "config")
        for source in sources["projected"]["sources"]:
            if "configMap" in source:
                files = find(self.world.objects, "ConfigMap")["data"]
            else:
                secret = self.world.secrets[source["secret"]["name"]]
                files = {item["path"]: secret[item["key"]] for item in source["secret"]["items"]}
            for name, text in files.items():
                with open(f"{self.dir}/etc/assent/{name}", "w", encoding="utf-8") as file:
                    file.write(text)

    def env(self) -> Dict[str, str]:
        found = {"PATH": f"{self.world.build}/node:{self.world.build}/client/ctl:{os.environ['PATH']}"}
        fields = {"metadata.labels['apps.kubernetes.io/pod-index']": str(self.number), "metadata.name": self.name,
                  "metadata.namespace": "default"}
        for row in self.spec["env"]:
            value = row["value"] if "value" in row else fields[row["valueFrom"]["fieldRef"]["fieldPath"]]
            for name, known in found.items():
                value = value.replace(f"$({name})", known)
            found[row["name"]] = value
        return found

    def run(self, command: List[str], stdin: Any = None) -> "subprocess.Popen[Any]":
        """In the pod: its network, its volumes, its user."""
        mounts = " && ".join(f"mount --bind {self.dir}{m['mountPath']} {m['mountPath']}" for m in self.spec["volumeMounts"])
        user = str(self.world.set["spec"]["template"]["spec"]["securityContext"]["runAsUser"])
        return subprocess.Popen(
            ["ip", "netns", "exec", self.name, "sh", "-c", f'{mounts} && exec setpriv --reuid {user} --regid {user} '
             '--clear-groups --no-new-privs --bounding-set=-all "$@"', "sh", *command], env=self.env(),
            stdin=stdin, stderr=open(f"{self.dir}/log", "a", encoding="utf-8"))

    def start(self) -> None:
        self.starts += 1
        self.address = f"{NET}.{self.starts * 10 + self.number}"
        sh("ip", "-n", self.name, "addr", "flush", "dev", "eth0")
        sh("ip", "-n", self.name, "addr", "add", f"{self.address}/24", "dev", "eth0")
        sh("ip", "-n", self.name, "link", "set", "eth0", "up")
        self.world.names[f"{self.name}.{DOMAIN}"] = self.address
        self.world.write_names()
        self.process = self.run(self.spec["command"])

    def probe(self, kind: str) -> bool:
        """As the kubelet does: it takes every certificate."""
        if "exec" in self.spec[kind]:
            return self.run(self.spec[kind]["exec"]["command"]).wait(PATIENCE_S) == 0
        get = self.spec[kind]["httpGet"]
        port = next(p["containerPort"] for p in self.spec["ports"] if p["name"] == get["port"])
        anybody = ssl._create_unverified_context()
        url = f"{get['scheme'].lower()}://{self.address}:{port}{get['path']}"
        with urllib.request.urlopen(url, timeout=5, context=anybody) as answer:
            return bool(answer.status == 200)

    def begin_stop(self) -> "subprocess.Popen[Any]":
        return self.run(self.spec["lifecycle"]["preStop"]["exec"]["command"])

    def stop(self, hook: "subprocess.Popen[Any] | None" = None) -> None:
        assert self.process is not None
        hook = hook or self.begin_stop()
        assert hook.wait(PATIENCE_S) == 0, "the hook before the stop failed"
        assert self.world.leader() != self.number, "the pod still leads after its hook"
        self.process.send_signal(signal.SIGTERM)
        assert self.process.wait(PATIENCE_S) == 0, "it did not stop as asked"
        self.process = None


class World:
    """Names, secrets and pods."""

    def __init__(self, sources: str, build: str) -> None:
        self.build, self.sources = build, sources
        self.dir = tempfile.mkdtemp(prefix="assent-pods-")
        os.chmod(self.dir, 0o755)
        with open(f"{sources}/deploy/kubernetes/assent.yaml", encoding="utf-8") as file:
            text = file.read()
        if MUTUAL:
            text = render_mutual(sources, self.dir)
        # services learn in no time here
        self.objects = list(yaml.safe_load_all(text.replace("stop-delay-ms: 5000", "stop-delay-ms: 100")))
        self.set = find(self.objects, "StatefulSet")
        self.names = {"localhost": "127.0.0.1"}
        self.write_names()
        sh(f"{build}/client/ctl/assentctl", "cert", "init", "--dir", f"{self.dir}/certs", NAMES)
        # As from another issuer, which does not add localhost.
        sh("openssl", "req", "-x509", "-key", f"{self.dir}/certs/node-1-key.pem", "-subj", "/CN=assent",
           "-CA", f"{self.dir}/certs/ca.pem", "-CAkey", f"{self.dir}/certs/ca-key.pem", "-out", f"{self.dir}/certs/issued.pem",
           "-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=DNS:" + NAMES.replace(",", ",DNS:"))
        files = {"tls.crt": "issued.pem", "tls.key": "node-1-key.pem", "ca.crt": "ca.pem"}
        self.secrets = {"assent-tls": {k: self.read(f"certs/{name}") for k, name in files.items()},
                        "assent-token": {"admin-token": "0123456789abcdef0123456789abcdef\n"}}
        for command in (f"mount --bind {self.dir}/hosts /etc/hosts", "ip link set lo up", f"ip link add {BRIDGE} type bridge",
                        f"ip addr add {NET}.1/24 dev {BRIDGE}", f"ip link set {BRIDGE} up"):
            sh(*command.split())
        self.pods = [Pod(self, i + 1) for i in range(self.set["spec"]["replicas"])]

    def read(self, name: str) -> str:
        with open(f"{self.dir}/{name}", encoding="utf-8") as file:
            return file.read()

    def write_names(self) -> None:
        with open(f"{self.dir}/hosts", "w", encoding="utf-8") as file:
            file.writelines(f"{address} {name}\n" for name, address in self.names.items())

    def ctl(self, *arguments: str) -> str:
        with open(f"{self.dir}/token", "w", encoding="utf-8") as file:
            file.write(self.secrets["assent-token"]["admin-token"])
        endpoints = ",".join(f"https://{pod.name}.{DOMAIN}:8080" for pod in self.pods)
        if MUTUAL:
            arguments = ("--cert-file", f"{self.dir}/certs/client.pem", "--key-file", f"{self.dir}/certs/client-key.pem",
                         *arguments)
        return sh(f"{self.build}/client/ctl/assentctl", "--endpoints", endpoints, "--ca-file", f"{self.dir}/certs/ca.pem",
                  "--token-file", f"{self.dir}/token", *arguments)

    def nodes(self) -> List[Any]:
        nodes: List[Any] = json.loads(self.ctl("--json", "status"))["nodes"]
        return nodes

    def leader(self) -> int:
        """0: none is known."""
        try:
            return int(json.loads(self.ctl("--json", "status"))["leaderId"])
        except subprocess.CalledProcessError:
            return 0

    def settles(self) -> None:
        for pod in self.pods:
            until(lambda: pod.probe("readinessProbe"), f"{pod.name} is ready", tolerate=OSError)
        until(lambda: all(node["state"] == "UP" for node in self.nodes()), "all nodes see each other", tolerate=OSError)


def update_waits_for_an_unready_pod(world: World) -> None:
    """Kubernetes deletes the last pod although the first one is down."""
    down, last = world.pods[0], world.pods[-1]
    down.stop()
    until(lambda: all(pod.probe("readinessProbe") for pod in world.pods[1:]), "two nodes serve", tolerate=OSError)
    hook = last.begin_stop()
    until(lambda: "is needed for a majority" in world.read(f"{last.name}/log"), "the hook waits", tolerate=OSError)
    world.ctl("clock", "tick")
    assert hook.poll() is None, "the hook lets a second pod stop"
    gives_up = last.run([*last.spec["lifecycle"]["preStop"]["exec"]["command"][:-1], "0"])
    assert gives_up.wait(PATIENCE_S) == 1, "the hook does not report that its wait ran out"
    misnamed = last.run(["env", "ASSENT_ENDPOINTS=localhost:8080", *last.spec["lifecycle"]["preStop"]["exec"]["command"]])
    until(lambda: "cannot be asked" in world.read(f"{last.name}/log"), "a hook that cannot verify its node waits too")
    misnamed.terminate()
    assert misnamed.wait(PATIENCE_S) == -signal.SIGTERM
    down.start()
    last.stop(hook)
    world.ctl("clock", "tick")
    last.start()
    world.settles()
    print(f"{last.name} stopped only after {down.name} was back")


def grow_to_five(world: World) -> None:
    """As docs/operate/kubernetes.md says; chart.sh shows that the new pods have the template of the old ones."""
    for number in (4, 5):
        world.pods.append(Pod(world, number))
        world.pods[-1].start()
    for pod in world.pods[3:]:
        until(lambda: pod.probe("livenessProbe"), f"{pod.name} runs", tolerate=OSError)
        world.ctl("member", "add", str(pod.number), f"{pod.name}.{DOMAIN}:9081")
        until(lambda: pod.probe("readinessProbe"), f"{pod.name} is ready", tolerate=OSError)
        world.ctl("member", "promote", str(pod.number))
    world.settles()
    assert [node["voter"] for node in world.nodes()] == [True] * 5, world.nodes()
    for pod in (world.pods[3], world.pods[0]):
        pod.stop()
    world.ctl("clock", "tick")
    for pod in (world.pods[3], world.pods[0]):
        pod.start()
    world.settles()
    print("five nodes serve, also while two are down")


def restore_a_backup(world: World) -> None:
    """Runs the restore script of docs/operate/kubernetes.md in each pod."""
    with open(f"{world.sources}/docs/operate/kubernetes.md", encoding="utf-8") as page:
        script = re.findall(r"sh -ec '([^']*)'", page.read())[0]
    value = json.loads(world.ctl("--json", "clock", "tick"))["value"]
    world.ctl("snapshot", "save", f"{world.dir}/assent.snap")
    world.ctl("clock", "tick")
    for pod in world.pods:
        assert pod.process is not None
        pod.process.kill()
        pod.process.wait()
        sh("touch", f"{pod.dir}/etc/assent-replaced/hold")
        pod.start()
        with open(f"{world.sources}/README.md", "rb") as wrong:
            assert pod.run(["sh", "-ec", script], wrong).wait(PATIENCE_S) != 0, "a wrong file was restored"
        assert pod.run(["test", "-d", "/var/lib/assent/log"]).wait(PATIENCE_S) == 0, "the old data is gone"
        with open(f"{world.dir}/assent.snap", "rb") as backup:
            assert pod.run(["sh", "-ec", script], backup).wait(PATIENCE_S) == 0, "the restore failed"
    for pod in world.pods:
        os.remove(f"{pod.dir}/etc/assent-replaced/hold")
    world.settles()
    world.ctl("clock", "advance", "--margin", "100")
    world.ctl("namespace", "confirm", "all=true", "--reason", "restored")
    assert json.loads(world.ctl("--json", "clock", "tick"))["value"] == value + 101


def play_mutual(world: World) -> None:
    first = world.pods[0]
    hook = find(world.objects, "Job")["spec"]["template"]["spec"]["containers"][0]["command"]

    def check_rollback(replicas: int) -> int:
        return first.run(["env", f"REPLICAS={replicas}", *hook]).wait(PATIENCE_S)

    assert not first.probe("livenessProbe") and check_rollback(3) == 1
    first.start()
    until(lambda: first.probe("startupProbe"), "it runs")
    assert first.probe("livenessProbe") and not first.probe("readinessProbe")
    for pod in world.pods[1:]:
        pod.start()
    world.settles()
    assert (check_rollback(3), check_rollback(1)) == (0, 1)
    restore_a_backup(world)
    world.pods[world.leader() - 1].stop()


def play(world: World) -> None:
    for pod in world.pods:
        pod.start()
    world.settles()
    for pod in reversed(world.pods):
        value = json.loads(world.ctl("--json", "clock", "tick"))["value"]
        pod.stop()
        assert json.loads(world.ctl("--json", "clock", "tick"))["value"] > value
        pod.start()
        world.settles()
        print(f"{pod.name} was started anew, at {pod.address}")
    update_waits_for_an_unready_pod(world)
    lost = world.pods[1]
    lost.stop()
    lost.new_volume()
    lost.start()
    world.settles()
    print(f"{lost.name} lost its volume, and has rejoined by itself")
    lost.stop()
    lost.new_volume()
    with open(f"{lost.dir}/etc/assent-replaced/{lost.name}", "w", encoding="utf-8") as file:
        file.write(f"--id 102 --join --raft-advertise {lost.name}.{DOMAIN}:9081")
    lost.start()
    world.ctl("member", "replace", "2", "102", f"{lost.name}.{DOMAIN}:9081")
    world.settles()
    assert sorted(node["id"] for node in world.nodes()) == [1, 3, 102], world.nodes()
    print(f"{lost.name} lost its volume, and is node 102 now")
    grow_to_five(world)


def inside(sources: str, build: str) -> int:
    # Folders and names of the test hide those of this machine.
    for command in ("mount -t tmpfs none /run", "mount -t tmpfs none /mnt", "cp -a /etc /mnt/etc", "mount --bind /mnt/etc /etc",
                    "mount -t tmpfs none /var/lib", "mkdir -p /var/lib/assent /etc/assent /etc/assent-replaced"):
        sh(*command.split())
    # The pods' user may not enter the folders above the build, such as /root.
    os.mkdir("/mnt/build")
    sh("mount", "--bind", build, "/mnt/build")
    world = World(sources, "/mnt/build")
    try:
        (play_mutual if MUTUAL else play)(world)
    except BaseException:
        for pod in world.pods:
            print(f"== {pod.name}\n" + world.read(f"{pod.name}/log")[-3000:])
        raise
    finally:
        for pod in world.pods:
            if pod.process is not None:
                pod.process.kill()
                pod.process.wait()
        shutil.rmtree(world.dir)
    return 0


def main(sources: str, build: str) -> int:
    if os.geteuid() != 0:
        print("SKIPPED: needs root, to create network and mount namespaces")
        return 77
    if shutil.which("ip") is None:
        print("SKIPPED: needs the package iproute2")
        return 77
    if MUTUAL and shutil.which("helm") is None:
        print("SKIPPED: helm is not installed (conda-forge: kubernetes-helm)")
        return 77
    if INSIDE in os.environ:
        return inside(sources, build)
    alone = ["unshare", "--mount", "--net", "--propagation", "private"]
    if subprocess.run([*alone, "true"], check=False).returncode != 0:
        print("SKIPPED: this machine lets nobody make networks and mounts of their own")
        return 77
    return subprocess.run([*alone, sys.executable, *sys.argv], env={**os.environ, INSIDE: "1"}, check=False).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:3]))
