"""A password goes to another machine only over verified TLS, unless the registration says otherwise.  Large TLS
records stall nothing.

    python3 database_logins.py BUILD

The other machine is a second address of the loopback interface, in a network namespace of this test."""
import fcntl
import os
import socket
import struct
import subprocess
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from databases import MySql, Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import until  # noqa: E402
from tls_proxy import TlsProxy  # noqa: E402

REMOTE = "192.0.2.1"
SIOCSIFADDR = 0x8916


def add_remote_address():
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        fcntl.ioctl(s, SIOCSIFADDR, struct.pack("16sHH4s16x", b"lo:1", socket.AF_INET, 0, socket.inet_aton(REMOTE)))


def create_certificate(folder, name):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
                    "-subj", f"/CN={REMOTE}", "-addext", f"subjectAltName=IP:{REMOTE}", "-keyout", folder / f"{name}-key.pem",
                    "-out", folder / f"{name}.pem"], check=True, capture_output=True)


def restart(cluster, server, certificate):
    """The server listens at REMOTE, and logs every login.  `certificate` is None for a server without TLS."""
    server.stop()
    for name in f"{certificate}.pem", f"{certificate}-key.pem":
        if certificate:
            server.run_program("sh", "-c", f"umask 077; cat > {name}", text=(cluster.folder / name).read_text())
    cert, key = server.folder / f"{certificate}.pem", server.folder / f"{certificate}-key.pem"
    if server.resource["kind"] == "postgresql":
        (server.folder / "data/pg_hba.conf").write_text("host all clerk all scram-sha-256\nhost all all all trust\n")
        server.settings += [f"listen_addresses=127.0.0.1,{REMOTE}", "log_connections=on"]
        server.settings += ["ssl=on", f"ssl_cert_file={cert}", f"ssl_key_file={key}"] if certificate else ["ssl=off"]
    else:
        server.settings += [f"bind-address=127.0.0.1,{REMOTE}", "skip-name-resolve", "general-log",
                            f"general-log-file={server.folder}/general.log"]
        server.settings += ["ssl", f"ssl-cert={cert}", f"ssl-key={key}"] if certificate else ["skip-ssl"]
    server.start()


def check_logins(cluster, server):
    kind = server.resource["kind"]
    server.execute("create role clerk login superuser password 'secret'" if kind == "postgresql" else
                   "create user clerk identified by 'secret'; grant all on *.* to clerk")
    resource = {"kind": kind, "address": f"{REMOTE}:{server.port}", "database": server.database, "user": "clerk",
                "passwordFile": str(cluster.write_file("password", "secret"))}

    def count_logins():
        return sum(log.read_text(errors="replace").count("clerk") for log in server.folder.glob("*log"))

    def logs_in(**more):
        cluster.call("PUT", "/resource/bank", resource | more)
        status, text = cluster.send("POST", "/api/v1/resource/bank/test", {})
        cluster.call("DELETE", "/resource/bank")
        assert status == 200 or "SSL" in text or "TLS" in text, text
        return status == 200

    for certificate in None, "impostor":
        restart(cluster, server, certificate)
        before = count_logins()
        assert not logs_in() and count_logins() == before, certificate
        assert logs_in(tls="prefer") and count_logins() > before, certificate
        assert logs_in(address=server.address), certificate
    restart(cluster, server, "trusted")
    assert logs_in()
    print(f"[ok] {kind}", flush=True)


def check_large_records(cluster, server):
    """The last record of such a response does not fit into libpq's buffer, which still has a part of a row."""
    with TlsProxy(server.port, cluster.folder / "trusted.pem", cluster.folder / "trusted-key.pem") as proxy:
        cluster.call("PUT", "/resource/proxied", server.resource | {"address": proxy.address, "tls": "require"})
        cluster.call("POST", "/resource/proxied/outbox/create", {})
        for size in range(4000, 4600, 100):
            server.execute(f"insert into assent_outbox (url, payload) select 'void:', repeat('7', {size}) "
                           "from generate_series(1, 7)")
            cluster.call("POST", "/resource/proxied/outbox/notify", {})
            until(lambda: server.execute("select count(*) from assent_outbox") == "0", f"rows of {size} bytes are read")
    print("[ok] large records", flush=True)


def main():
    isolate_network()
    add_remote_address()
    cluster = Cluster(sys.argv[1])
    for name in "trusted", "impostor":
        create_certificate(cluster.folder, name)
    cluster.secure()
    cluster.options += ["--tls-ca-file", cluster.folder / "trusted.pem"]
    with cluster:
        for server in Postgres(), MySql():
            with server:
                check_logins(cluster, server)
                if server.resource["kind"] == "postgresql":
                    check_large_records(cluster, server)


if __name__ == "__main__":
    main()
