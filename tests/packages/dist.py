#!/usr/bin/env python3
"""The files of `make dist` work where nothing of this machine is installed.

    dist.py DIST ROOT [CHECK...]      as root; ROOT is a bare system from base_root.sh, and stays as it is"""
import contextlib
import json
import os
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import urllib.request
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from databases import MySql, Postgres  # noqa: E402
from development import DevelopmentNode  # noqa: E402
from isolation import isolate_network  # noqa: E402
from participant import Participant  # noqa: E402
from processes import PATIENCE_S, free_ports, until  # noqa: E402
from roots import Root  # noqa: E402

SOURCES = Path(__file__).resolve().parents[2]
DIST, BARE = (Path(argument).resolve() for argument in sys.argv[1:3])
MYSQLD = os.environ.get("ASSENT_MYSQLD", "/opt/assent-test/bin/mysqld")
USER = 1234
BUNDLES = ("ssl/certs/ca-certificates.crt", "pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "pki/tls/certs/ca-bundle.crt",
           "ssl/ca-bundle.pem", "ssl/cert.pem")


def find_file(pattern):
    [file] = DIST.glob(pattern)
    return file


def run(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, **options).stdout


def fetch(url, body=None):
    request = urllib.request.Request(url, body and json.dumps(body).encode(), {"Content-Type": "application/json"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE_S) as response:
        return json.load(response)["data"]


def make_folder(path, owner):
    path.mkdir()
    os.chown(path, owner, owner)
    return path


def install_archive(work):
    """A user without an account unpacks it in a folder whose name has a space."""
    home = make_folder(work / "home", USER)
    root = Root(BARE, USER, "/home", {"PATH": "/home/my tools/bin:/usr/bin", "HOME": "/home"},
                {"/home": home, "/tmp": make_folder(work / "tmp", USER), "/mnt": DIST})
    root.check("sh", "-ec", "mkdir 'my tools'; tar -xzf /mnt/assent-*-linux-*.tar.gz -C 'my tools' --strip-components=1")
    return root


def check_archive(work):
    root = install_archive(work)
    assert "VERSION_ID=\"13\"" in root.check("cat", "/etc/os-release")
    assert root.run("sh", "-c", "command -v cc || command -v gcc || command -v clang").returncode != 0
    licences = work / "home/my tools/share/licenses"
    rows = dict(line.split()[:2] for line in (licences / "README").read_text().splitlines() if ".so" in line)
    libraries = work / "home/my tools/lib/assent"
    assert set(rows) == {str(file.relative_to(libraries)) for file in libraries.rglob("*") if file.is_file()}
    assert all((licences / name).stat().st_size > 0 for name in rows.values())

    called, released, calls = threading.Event(), threading.Event(), []

    def respond(call):
        calls.append(call.path)
        called.set()
        released.wait(PATIENCE_S)
        return 200

    with Participant(respond) as bank, contextlib.ExitStack() as stack:
        stack.callback(root.check, "assentctl", "local", "down")
        root.check("assentctl", "local", "up")
        saga = {"xid": "transfer", "steps": [{"actionUrl": f"{bank.url}/debit"}, {"actionUrl": f"{bank.url}/credit"}]}
        root = root.extend({"ASSENT_ENDPOINTS": root.check("assentctl", "local", "endpoints").strip()})
        urls = [f"http://{address}/api/v1" for address in root.env["ASSENT_ENDPOINTS"].split(",")]
        assert len(urls) == 3
        fetch(f"{urls[0]}/transaction/saga", saga)
        assert called.wait(PATIENCE_S)
        leader = fetch(f"{urls[0]}/cluster")["leaderId"]
        nodes = json.loads(next((work / "home").rglob("nodes.json")).read_text())["nodes"]
        root.check("sh", "-c", f"kill -KILL {next(node['pid'] for node in nodes if node['id'] == leader)}")
        until(lambda: fetch(f"{urls[leader % 3]}/cluster")["leaderId"] not in (0, leader), "another node leads")
        released.set()
        until(lambda: "COMMITTED" in root.run("assentctl", "txn", "status", "transfer").stdout, "the saga commits")
        assert calls[:2] == ["/debit", "/debit"] and calls[-1] == "/credit", calls


@contextlib.contextmanager
def accept_handshakes(tls):
    """Stands for a broker.  Yields its address, and an event for the first client that has accepted its certificate."""
    trusted = threading.Event()

    def serve():
        with contextlib.suppress(OSError):
            while not trusted.is_set():
                with listener.accept()[0] as link, contextlib.suppress(OSError), tls.wrap_socket(link, True) as secured:
                    if secured.recv(1):
                        trusted.set()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}", trusted


def try_resource(node, name, resource):
    node.call("PUT", f"/resource/{name}", {**resource, "tls": "verify"})
    response = node.request("POST", f"/resource/{name}/test", {})
    return response["success"]


def list_trusted(root, tls, databases):
    """Which of its peers does a node accept, and does assentctl accept a server?"""
    with Participant(tls=tls) as service, DevelopmentNode(root.build_command("assentd")) as node:
        node.call("POST", "/transaction/message", {"xid": "m", "steps": [{"actionUrl": service.url}]})
        node.call("POST", "/dev/idle", {})
        found = {"service": node.call("GET", "/transaction/status/m")["status"] == "COMMITTED"}
        calls = []
        node.call("POST", "/dev/reset", {})
        service.respond = lambda call: calls.append(call) or 200
        root.run("assentctl", "--endpoints", service.url, "--timeout", "1", "txn", "counts")
        found["assentctl"] = bool(calls)
        for resource in databases:
            found[resource["kind"]] = try_resource(node, resource["kind"], resource)
        for kind, login in ("kafka", {}), ("rabbitmq", {"user": "guest"}):
            with accept_handshakes(tls) as (address, trusted):
                try_resource(node, kind, {"kind": kind, "address": address, **login})
                found[kind] = trusted.is_set()
    return found


def check_authorities(work):
    """MySQL's default login also needs a plugin of the archive."""
    root = install_archive(work)
    root.check("assentctl", "cert", "init", "--dir", "certs", "127.0.0.1")
    certs = work / "home/certs"
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certs / "node-1.pem", certs / "node-1-key.pem")
    with contextlib.ExitStack() as stack:
        servers = [Postgres(["ssl=on"]), MySql(mysqld=MYSQLD) if os.path.exists(MYSQLD) else MySql()]
        for server, prefix in zip(servers, ("ssl_%s_file", "ssl-%s"), strict=True):
            for part, name in ("cert", "node-1.pem"), ("key", "node-1-key.pem"):
                shutil.chown(shutil.copy(certs / name, server.folder), "nobody")
                server.settings.append(f"{prefix % part}={server.folder / name}")
            stack.enter_context(server)
        for number, bundle in enumerate((*BUNDLES, "elsewhere.pem")):
            etc = work / f"etc-{number}"
            (etc / bundle).parent.mkdir(parents=True)
            shutil.copyfile(certs / "ca.pem", etc / bundle)
            found = list_trusted(root.extend(mounts={"/etc": etc}), tls, [server.resource for server in servers])
            assert set(found.values()) == {bundle in BUNDLES}, (bundle, found)


def unpack_image(work):
    """With two independent readers of the file."""
    file = find_file("assent-image-*.tar")
    config = json.loads(run("skopeo", "inspect", "--config", "--raw", f"docker-archive:{file}"))["config"]
    run("skopeo", "copy", "--quiet", "--insecure-policy", f"oci-archive:{file}", f"oci:{work}/layout:image")
    run("umoci", "unpack", "--image", f"{work}/layout:image", work / "image")
    process = json.loads((work / "image/config.json").read_text())["process"]
    env = dict(variable.split("=", 1) for variable in process["env"])
    return Root(work / "image/rootfs", process["user"]["uid"], process["cwd"], env, {}), process["args"], config


def check_image(work):
    """As Compose and the chart run it, except that three nodes share one address."""
    image, command, config = unpack_image(work)
    assert image.check("id") == "uid=900(assent) gid=900(assent)\n"
    assert "Read-only file system" in image.run("touch", "/var/lib/assent/file").stdout
    assert image.check("grep", "-c", "BEGIN CERT", "/etc/ssl/certs/ca-certificates.crt").strip() != "0"
    image.check("sh", "-ec", "find /etc -mindepth 1 -maxdepth 1 -exec ls {} +; which cat hostname rm sleep tar")
    ports = [(8080, 7080, 9081), free_ports(3), free_ports(3)]
    members = ",".join(f"{number}=localhost:{peer}" for number, (*_, peer) in enumerate(ports, 1))
    endpoints = ",".join(f"localhost:{http}" for http, *_ in ports)
    with contextlib.ExitStack() as stack:
        nodes = []
        for number, (http, rpc, peer) in enumerate(ports, 1):
            volume = work / f"volume-{number}"
            run("cp", "-a", image.path / "var/lib/assent", volume)
            env = {"ASSENT_ID": str(number), "ASSENT_CLUSTER": members, "ASSENT_HOST": "localhost", "ASSENT_INSECURE": "true",
                   "ASSENT_LOG_LEVEL": "error"}
            if number > 1:
                env |= {"ASSENT_HTTP": f"0.0.0.0:{http}", "ASSENT_RPC": f"0.0.0.0:{rpc}", "ASSENT_RAFT_LISTEN": f"0.0.0.0:{peer}"}
            container = image.extend(env, {"/var/lib/assent": volume})
            nodes.append(stack.enter_context(subprocess.Popen(container.build_command(*command))))
            stack.callback(nodes[-1].terminate)
        tool = image.extend(mounts={"/tmp": make_folder(work / "tmp", 900)})
        until(lambda: tool.run(*config["Healthcheck"]["Test"][1:]).returncode == 0, "the health check succeeds")
        assert "COMMITTED" in tool.check("assent-demo", "transfer", "--endpoints", endpoints)
        hook = (SOURCES / "deploy/helm/assent/files/check-rollback.sh").read_text()
        for replicas, status in ("3", 0), ("1", 1):
            done = tool.extend({"REPLICAS": replicas}).run("sh", "-c", hook, "sh", "--endpoints", endpoints)
            assert done.returncode == status, done.stdout
    assert [node.returncode for node in nodes] == [0, 0, 0]


def check_commands(work):
    """The projects in tests/projects use the packages as libraries."""
    run(sys.executable, "-m", "venv", work / "venv")
    run(work / "venv/bin/pip", "install", "--quiet", "--no-index", find_file("assent_server-*.whl"))
    run("npm", "install", "--offline", "--no-audit", "--prefix", work, find_file("assent-server-[0-9]*.tgz"))
    for programs in work / "venv/bin", work / "node_modules/.bin":
        with DevelopmentNode(programs / "assentd") as node:
            run(programs / "assentctl", "--endpoints", node.address, "ready")


def check_site(work):
    run("tar", "--extract", "--file", find_file("assent-*-site.tar.gz"), "--strip-components=1", "--directory", work)
    for page, name in {"index.html": "assent", "api/java/allclasses-index.html": "SagaStep", "api/python/assent.html": "Outbox",
                       "api/go/index.html": "Service.Transaction", "api/typescript/modules/index.html": "Service",
                       "assets/iframe-worker.js": "IFrameWorker"}.items():
        assert name in (work / page).read_text(encoding="utf-8"), page


def main(*names):
    if os.geteuid() != 0:
        sys.exit("dist.py: mounts need root")
    isolate_network()
    for check in check_archive, check_authorities, check_image, check_commands, check_site:
        if not names or check.__name__.removeprefix("check_") in names:
            with tempfile.TemporaryDirectory(prefix="assent-dist-") as work:
                check(Path(work))
            print(check.__name__, "has passed", flush=True)


if __name__ == "__main__":
    main(*sys.argv[3:])
