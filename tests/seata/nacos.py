"""A model of Nacos's HTTP API for instances, written from its manual.  Unlike Nacos it never expires an instance."""
import json
import os
import sys
import threading
import time
import urllib.parse

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from participant import Participant  # noqa: E402

ROUTES = {
    1: {("POST", "/v1/auth/users/login"): "login", ("POST", "/v1/ns/instance"): "register",
        ("PUT", "/v1/ns/instance/beat"): "beat", ("DELETE", "/v1/ns/instance"): "remove",
        ("GET", "/v1/ns/instance/list"): "list"},
    3: {("POST", "/v3/auth/user/login"): "login", ("POST", "/v3/client/ns/instance"): "register",
        ("DELETE", "/v3/client/ns/instance"): "remove", ("GET", "/v3/client/ns/instance/list"): "list"},
}


class Nacos:
    def __init__(self, api=1, login=None):
        self.api, self.credentials, self.token = api, login, "first"
        self.instances = {}  # (namespace, group, service, cluster, address): metadata
        self.lists = 0
        self.lock = threading.Lock()
        self.server = Participant(self.take_call)
        self.address = self.server.address

    def take_call(self, call):
        url = urllib.parse.urlsplit(call.path)
        form = dict(urllib.parse.parse_qsl(f"{url.query}&{call.body.decode()}"))
        with self.lock:
            status, answer = self.answer(call.method, url.path, form)
        return status, (answer if isinstance(answer, str) else json.dumps(answer)).encode()

    def answer(self, method, path, form):
        action = ROUTES[self.api].get((method, path.removeprefix("/nacos"))) if path.startswith("/nacos/") else None
        if action is None:
            return 410 if "/v1/" in path else 404, "no such API"
        if action == "login":
            if (form.get("username"), form.get("password")) != self.credentials:
                return 403, "user not found!"
            return 200, {"accessToken": self.token, "tokenTtl": 18000}
        if self.credentials and form.get("accessToken") != self.token:
            return 403, "token invalid!"
        group, name = form["serviceName"].split("@@") if self.api == 1 else (form["groupName"], form["serviceName"])
        service = (form.get("namespaceId") or "public", group, name)
        if action == "list":
            self.lists += 1
            if self.api == 3:
                return 200, {"code": 0, "data": self.listing(service, {**form, "clusters": form["clusterName"]})["hosts"]}
            return 200, self.listing(service, form)
        instance = (*service, form["clusterName"], f"{form['ip']}:{form['port']}")
        if action == "beat" or form.get("heartBeat") == "true":
            known = instance in self.instances
            return 200, {"code": (10200 if known else 20404) if self.api == 1 else (0 if known else 21003)}
        self.instances.pop(instance, None)
        if action == "register":
            self.instances[instance] = json.loads(form["metadata"])
        return 200, "ok" if self.api == 1 else {"code": 0, "message": "success", "data": "ok"}

    def listing(self, service, form):
        hosts = [{"ip": address.split(":")[0], "port": int(address.split(":")[1]), "weight": 1, "healthy": True,
                  "enabled": True, "clusterName": cluster, "serviceName": form["serviceName"],
                  "metadata": self.instances[(*key, cluster, address)]}
                 for *key, cluster, address in sorted(self.instances) if (*key, cluster) == (*service, form["clusters"])]
        return {"name": form["serviceName"], "clusters": form["clusters"], "cacheMillis": 200, "hosts": hosts,
                "lastRefTime": int(time.time() * 1000)}

    def addresses(self, namespace="public", group="SEATA_GROUP", service="seata-server", cluster="default"):
        with self.lock:
            return {address for *key, address in self.instances if key == [namespace, group, service, cluster]}

    def restart(self):
        """Forget all instances, and refuse the tokens that were given out."""
        with self.lock:
            self.instances.clear()
            self.token += "+/next="

    def close(self):
        self.server.close()
