"""A model of Nacos's HTTP API for instances, written from its manual.  Unlike Nacos it never expires an instance."""
import http.server
import json
import threading
import time
import urllib.parse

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
        nacos = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                url = urllib.parse.urlsplit(self.path)
                body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                form = dict(urllib.parse.parse_qsl(f"{url.query}&{body}"))
                with nacos.lock:
                    status, answer = nacos.answer(self.command, url.path, form)
                data = (answer if isinstance(answer, str) else json.dumps(answer)).encode()
                self.send_response(status)
                self.send_header("Content-Length", str(len(data)))
                self.end_headers()
                self.wfile.write(data)

            do_POST = do_PUT = do_DELETE = do_GET

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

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
        self.server.shutdown()
        self.server.server_close()
