#!/usr/bin/env python3
"""Starts Kafka and RabbitMQ for the tests, on free ports of 127.0.0.1.

    with Kafka(build) as kafka:
        kafka.create_topic("orders")
        cluster.call("POST", "/resource/events", kafka.resource)
        kafka.kill()
        kafka.start()
        assert kafka.read("orders") == []

Kafka(build) may download, so isolate_network() belongs between it and the `with` statement.  Other programs can run:

    brokers.py BUILD kafka PORT FOLDER [TOPIC...]    runs Kafka, prints "ready" and waits; Kafka dies with it"""
import collections
import contextlib
import fcntl
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from processes import PATIENCE_S, START_PATIENCE_S, free_ports, is_listening, require, skip, until

try:
    import confluent_kafka.admin
except ImportError:
    confluent_kafka = None

POM = Path(__file__).resolve().parent / "kafka/pom.xml"
RABBITMQ = "/usr/lib/rabbitmq/bin/rabbitmq-server"
PASSWORD = "a-secret"

# `key` is a text or None, `value` is bytes or None, and `headers` maps texts to texts.  `properties` are AMQP's.
# Bytes of a key that are not UTF-8 appear as surrogates.
Message = collections.namedtuple("Message", "key value headers properties", defaults=[None])


class Broker(contextlib.AbstractContextManager):
    """A subclass provides build_command() and responds().  `resource` registers the broker with a cluster.

    With `secure` it also listens with TLS at `secure_address`.  Its certificate, for 127.0.0.1, is `certificate`."""

    def __init__(self, kind, secure, port=None, folder=None):
        self.ports, self.process, self.secure = free_ports(5), None, secure
        self.port = port or self.ports[0]
        self.address, self.secure_address = f"127.0.0.1:{self.port}", f"127.0.0.1:{self.ports[1]}"
        self.resource = {"kind": kind, "address": self.address, "tls": "disable"}
        self.folder = Path(folder or tempfile.mkdtemp(prefix=f"assent-{kind}-")).resolve()
        self.folder.mkdir(parents=True, exist_ok=True)
        self.password_file = str(self.write_file("password", PASSWORD))
        self.certificate, self.key = self.folder / "cert.pem", self.folder / "key.pem"
        self.env = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        if secure:
            subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=broker",
                            "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", self.key, "-out", self.certificate],
                           check=True, capture_output=True)

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.kill()
        shutil.rmtree(self.folder)

    def write_file(self, name, text):
        (self.folder / name).write_text(text, encoding="utf-8")
        return self.folder / name

    def start(self):
        """After kill() it has the same ports and data."""
        def is_ready():
            assert self.process.poll() is None, f"{self.resource['kind']} ended with {self.process.returncode}"
            return is_listening(self.port) and self.responds()

        with open(self.folder / "out", "a", encoding="utf-8") as out:
            self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *self.build_command()], env=self.env,
                                            cwd=self.folder, stdout=out, stderr=out, process_group=0)
        try:
            until(is_ready, f"{self.resource['kind']} responds", START_PATIENCE_S)
        except (TimeoutError, AssertionError):
            print((self.folder / "out").read_text(errors="replace")[-3000:])
            raise

    def send_signal(self, number):
        os.killpg(self.process.pid, number)

    def kill(self):
        if self.process is not None and self.process.poll() is None:
            self.send_signal(signal.SIGKILL)
            self.process.wait()


def fetch_kafka(build, version=None):
    """The class path of the server, which Maven copies into the build folder once."""
    require("java", "mvn")
    folder = Path(build).resolve() / f"tests/kafka{version or ''}"
    folder.mkdir(parents=True, exist_ok=True)
    with open(folder / "fetched", "a+", encoding="utf-8") as fetched:
        fcntl.flock(fetched, fcntl.LOCK_EX)
        fetched.seek(0)
        if fetched.read() != POM.read_text(encoding="utf-8"):
            shutil.rmtree(folder / "jars", ignore_errors=True)
            done = subprocess.run(["mvn", "-q", "-B", "-f", POM, "dependency:copy-dependencies", "-DincludeScope=runtime",
                                   f"-DoutputDirectory={folder}/jars", *([f"-Dkafka.version={version}"] if version else [])],
                                  capture_output=True, text=True, check=False,
                                  env={"MAVEN_OPTS": "-XX:TieredStopAtLevel=1", **os.environ})
            if done.returncode != 0:
                skip(f"Maven cannot fetch Kafka ({done.stdout.strip().splitlines()[:1]})")
            fetched.truncate(0)
            fetched.write(POM.read_text(encoding="utf-8"))
    return f"{folder}/jars/*"


def open_kafka_client(kind, port, **settings):
    return kind({"bootstrap.servers": f"127.0.0.1:{port}", "log_level": 0, "reconnect.backoff.max.ms": 500, **settings})


def create_kafka_topic(port, topic, partitions, *settings, replicas=1):
    admin = open_kafka_client(confluent_kafka.admin.AdminClient, port)
    wanted = confluent_kafka.admin.NewTopic(topic, int(partitions), replicas, config=dict(s.split("=") for s in settings))

    def has_leaders():
        found = admin.list_topics(timeout=PATIENCE_S).topics.get(topic)
        if found is None:
            admin.create_topics([wanted])[topic].result()
        return found and all(partition.leader >= 0 for partition in found.partitions.values())

    until(has_leaders, f"the topic {topic} has leaders", tolerate=confluent_kafka.KafkaException)


def decode_bytes(data):
    return data.decode(errors="surrogateescape") if isinstance(data, bytes) else data


def read_kafka_topic(port, topic, isolation="read_committed"):
    settings = {"group.id": "test", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10,
                "isolation.level": isolation}
    with contextlib.closing(open_kafka_client(confluent_kafka.Consumer, port, **settings)) as consumer:
        unread = set(until(lambda: consumer.list_topics(topic, PATIENCE_S).topics[topic].partitions, f"{topic} exists"))
        consumer.assign([confluent_kafka.TopicPartition(topic, number, 0) for number in unread])
        messages = []
        while unread:
            record = consumer.poll(PATIENCE_S)
            assert record is not None, f"the end of {topic} is not reached"
            if record.error() is None:
                messages.append(Message(decode_bytes(record.key()), record.value(),
                                        {name: value.decode() for name, value in record.headers() or []}))
            elif record.error().code() == confluent_kafka.KafkaError._PARTITION_EOF:
                unread.discard(record.partition())
        return messages


class Kafka(Broker):
    """One process that is broker and controller.  It would create a topic for any client that allows it.

    With `secure`, the user "assent" logs in at `secure_address` by PLAIN or SCRAM, and the listener at `misleading_address`
    advertises a closed port.  `quick` leaves out the optimising compiler, which only measurements need."""

    def __init__(self, build, secure=False, quick=True, port=None, folder=None, version=None):
        if confluent_kafka is None:
            skip("confluent-kafka is not installed: use the Python of tests/python/environment.sh")
        self.java = ["java", *(["-Xmx256m", "-XX:TieredStopAtLevel=1"] if quick else ["-Xmx1g"]), "-XX:+UseSerialGC",
                     "-XX:-UsePerfData", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", fetch_kafka(build, version)]
        super().__init__("kafka", secure, port, folder)
        self.misleading_address = f"127.0.0.1:{self.ports[3]}"

    def list_settings(self):
        controller = f"127.0.0.1:{self.ports[2]}"
        more = f",SECURE://{self.secure_address},MISLEADING://" if self.secure else ""
        settings = {
            "process.roles": "broker,controller", "node.id": 1, "log.dirs": self.folder / "data",
            "controller.quorum.voters": f"1@{controller}", "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{self.address},CONTROLLER://{controller}{more and more + self.misleading_address}",
            "advertised.listeners": f"PLAINTEXT://{self.address}{more and f'{more}127.0.0.1:{free_ports(1)[0]}'}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,MISLEADING:PLAINTEXT,SECURE:SASL_SSL",
            "offsets.topic.replication.factor": 1, "offsets.topic.num.partitions": 1, "log.cleaner.enable": "false",
            "transaction.state.log.replication.factor": 1, "transaction.state.log.min.isr": 1,
            "transaction.state.log.num.partitions": 1,
            "group.initial.rebalance.delay.ms": 0, "num.network.threads": 1, "num.io.threads": 2,
            # A restarted broker must wait until the session of the killed one has expired.
            "broker.session.timeout.ms": 4000, "broker.heartbeat.interval.ms": 500}
        if self.secure:
            module = "org.apache.kafka.common.security"
            settings |= {
                "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users": "User:ANONYMOUS", "allow.everyone.if.no.acl.found": "true",
                "ssl.keystore.type": "PEM", "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
                "ssl.keystore.location": self.write_file("store.pem", self.key.read_text() + self.certificate.read_text()),
                "listener.name.secure.plain.sasl.jaas.config":
                    f'{module}.plain.PlainLoginModule required user_assent="{PASSWORD}";',
                "listener.name.secure.scram-sha-512.sasl.jaas.config": f"{module}.scram.ScramLoginModule required;"}
        return settings

    def build_command(self):
        file = self.write_file("server.properties", "".join(f"{k}={v}\n" for k, v in self.list_settings().items()))
        if not (self.folder / "data/meta.properties").exists():
            user = ["--add-scram", f"SCRAM-SHA-512=[name=assent,password={PASSWORD}]"] if self.secure else []
            subprocess.run([*self.java, "kafka.tools.StorageTool", "format", "-c", file, "-t", "YXNzZW50LXRlc3Qta2Fmaw", *user],
                           check=True, stdout=subprocess.DEVNULL)
        return [*self.java, "kafka.Kafka", file]

    def responds(self):
        self.create_topic("ready", 1)
        return True

    def allow_transactions(self, user):
        """Only the users given here may then use the transactional ids of assent."""
        admin = confluent_kafka.admin
        binding = admin.AclBinding(admin.ResourceType.TRANSACTIONAL_ID, "assent-", admin.ResourcePatternType.PREFIXED,
                                   f"User:{user}", "*", admin.AclOperation.WRITE, admin.AclPermissionType.ALLOW)
        client = open_kafka_client(admin.AdminClient, self.port)
        client.create_acls([binding], request_timeout=PATIENCE_S)[binding].result()

    def create_topic(self, topic, partitions=3, settings=()):
        """Waits until it can be written.  It may exist already.  `settings` are texts of the form NAME=VALUE."""
        create_kafka_topic(self.port, topic, partitions, *settings)

    def read(self, topic):
        """All messages so far, those of one partition in their order."""
        return read_kafka_topic(self.port, topic)


def import_pika():
    try:
        import pika
        return pika
    except ImportError:
        return skip("pika is not installed: use the Python of tests/python/environment.sh")


class RabbitMq(Broker):
    """Has the user "assent".  `settings` are lines of rabbitmq.conf."""

    def __init__(self, secure=False, settings=()):
        require(RABBITMQ)
        self.pika, self.taken = import_pika(), collections.defaultdict(list)
        super().__init__("rabbitmq", secure)
        self.url = f"amqp://assent:{PASSWORD}@{self.address}"
        self.resource |= {"user": "assent", "passwordFile": self.password_file}
        tls = [f"listeners.ssl.1 = {self.secure_address}", f"ssl_options.certfile = {self.certificate}",
               f"ssl_options.keyfile = {self.key}"] if secure else []
        lines = [f"listeners.tcp.1 = {self.address}", "default_user = assent", f"default_pass = {PASSWORD}", *tls, *settings]
        self.env |= {
            "RABBITMQ_NODENAME": f"assent{self.port}@localhost", "RABBITMQ_DIST_PORT": str(self.ports[2]),
            "ERL_EPMD_PORT": str(self.ports[3]), "ERL_EPMD_ADDRESS": "127.0.0.1", "ERL_EPMD_RELAXED_COMMAND_CHECK": "1",
            "RABBITMQ_MNESIA_BASE": str(self.folder), "RABBITMQ_LOG_BASE": str(self.folder),
            "RABBITMQ_PID_FILE": f"{self.folder}/pid", "RABBITMQ_ENABLED_PLUGINS_FILE": f"{self.folder}/plugins",
            "RABBITMQ_CONFIG_FILE": str(self.write_file("rabbitmq.conf", "\n".join(lines) + "\n")),
            "RUNNING_UNDER_SYSTEMD": "true",  # the script then becomes the server, which dies with the test
            # By default, idle schedulers of Erlang spin.
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS":
                "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none -kernel inet_dist_use_interface {127,0,0,1}"}

    def close(self):
        self.kill()
        subprocess.run(["epmd", "-port", str(self.ports[3]), "-kill"], env=self.env, capture_output=True, check=False)
        super().close()

    def build_command(self):
        return [RABBITMQ]

    def responds(self):
        return True  # it listens last

    def run_ctl(self, *arguments):
        subprocess.run([Path(RABBITMQ).with_name("rabbitmqctl"), "-q", *arguments], env=self.env, check=True)

    def connect(self):
        return self.pika.BlockingConnection(self.pika.URLParameters(
            f"{self.url}?heartbeat=0&socket_timeout={PATIENCE_S}&stack_timeout={PATIENCE_S}"))

    def create_queue(self, queue, exchange=None, binding="#", arguments=None):
        """A durable queue, bound to a durable topic exchange if one is named."""
        with self.connect() as connection:
            channel = connection.channel()
            channel.queue_declare(queue, durable=True, arguments=arguments)
            if exchange:
                channel.exchange_declare(exchange, "topic", durable=True)
                channel.queue_bind(queue, exchange, binding)

    def read(self, queue):
        """All messages so far, in their order.  It takes them from the queue, and remembers them."""
        with self.connect() as connection:
            channel = connection.channel()
            for _, properties, body in iter(lambda: channel.basic_get(queue, auto_ack=True), (None, None, None)):
                headers = properties.headers or {}
                self.taken[queue].append(Message(decode_bytes(headers.get("key")), body, headers, properties))
        return list(self.taken[queue])


def main(build, command, port, *arguments):
    assert command == "kafka", __doc__
    kafka = Kafka(build, port=int(port), folder=arguments[0])
    kafka.start()
    for topic in arguments[1:]:
        kafka.create_topic(topic)
    print("ready", flush=True)
    kafka.process.wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
