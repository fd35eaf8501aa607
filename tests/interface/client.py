"""A client made from an OpenAPI document: a method for each operation, which holds what is sent and what comes
against the document's schemas.  A field too many or too few in an answer is an error.

    client = Client(document, "http://127.0.0.1:8080")
    answer = client.postLamportTick(clock="orders")     # path, query, header and body alike, by their names
"""
import copy
import json
import os
import sys
import urllib.error
import urllib.parse
import urllib.request

import jsonschema

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from processes import PATIENCE_S  # noqa: E402

ANY_STATUS = range(200, 600)


class Mismatch(Exception):
    """What was sent or answered is not what the document says."""


class Answer:
    def __init__(self, status, body, headers):
        self.status, self.body, self.headers = status, body, headers

    @property
    def data(self):
        return self.body["data"]


def as_json_schema(node):
    """`nullable` is OpenAPI's own word: JSON Schema has null among the types."""
    if isinstance(node, list):
        return [as_json_schema(member) for member in node]
    if not isinstance(node, dict):
        return node
    out = {key: as_json_schema(value) for key, value in node.items()}
    if out.pop("nullable", False) is True:
        if "type" not in out:  # it refers to another schema
            return {"anyOf": [out, {"type": "null"}]}
        out["type"] = [out["type"], "null"]
    return out


class Operation:
    """One method of one path."""

    def __init__(self, client, method, path, about):
        self.client, self.method, self.path, self.about = client, method.upper(), path, about
        self.parameters = [client.resolve(p) for p in about["parameters"]]
        self.body = about.get("requestBody")
        self.succeeded = False  # was once answered as the document promises for 200

    def __call__(self, *, expect=(200,), **arguments):
        path, query, headers = self.path, {}, {}
        for parameter in self.parameters:
            name = parameter["name"]
            value = arguments.pop(name.replace("-", "_"), None)
            if value is None:
                if parameter.get("required"):
                    raise Mismatch(f"{self.method} {self.path}: parameter {name} is required")
                continue
            schema = parameter["schema"]
            text = value if isinstance(value, str) else json.dumps(value)
            self.client.check(text if schema.get("type") == "string" else value, schema,
                              f"{self.method} {self.path}: parameter {name}")
            if parameter["in"] == "path":
                path = path.replace("{" + name + "}", urllib.parse.quote(text, safe=""))
            elif parameter["in"] == "query":
                query[name] = text
            else:
                headers[name] = text
        data = None
        if self.body is not None:
            self.client.check(arguments, self.body["content"]["application/json"]["schema"],
                              f"{self.method} {self.path}: body")
            data = json.dumps(arguments).encode()
            headers["Content-Type"] = "application/json"
        elif arguments:
            raise Mismatch(f"{self.method} {self.path} does not take {', '.join(arguments)}")
        answer = self.client.send(self.method, path + ("?" + urllib.parse.urlencode(query) if query else ""), data, headers)
        self.judge(answer, expect)
        return answer

    def judge(self, answer, expect):
        where = f"{self.method} {self.path}: answer {answer.status}"
        if answer.status not in expect:
            raise Mismatch(f"{where}, not {list(expect)}: {answer.body}")
        promised = self.about["responses"].get(str(answer.status))
        if promised is None:
            raise Mismatch(f"{where} is not in the document: {answer.body}")
        content = self.client.resolve(promised)["content"]
        kind = answer.headers.get("Content-Type", "").split(";")[0]
        if kind not in content:
            raise Mismatch(f"{where} is {kind}, not {list(content)}")
        self.client.check(answer.body, content[kind]["schema"], where)
        self.succeeded = self.succeeded or answer.status == 200


class Client:
    def __init__(self, document, address):
        self.document = as_json_schema(copy.deepcopy(document))
        self.address = address
        self.resolver = jsonschema.RefResolver("", self.document)
        self.operations: dict[str, Operation] = {}
        for path, methods in document["paths"].items():
            for method, about in methods.items():
                name = about["operationId"]
                if name in self.operations:
                    raise Mismatch(f"two operations are called {name}")
                self.operations[name] = Operation(self, method, path, self.document["paths"][path][method])

    def __getattr__(self, name):
        try:
            return self.__dict__["operations"][name]
        except KeyError:
            raise AttributeError(f"the document has no operation {name}") from None

    def resolve(self, node):
        return self.resolver.resolve(node["$ref"])[1] if "$ref" in node else node

    def check(self, value, schema, where):
        validator = jsonschema.Draft4Validator(schema, resolver=self.resolver)
        fault = jsonschema.exceptions.best_match(validator.iter_errors(value))
        if fault is not None:
            place = "".join(f"[{part!r}]" for part in fault.absolute_path)
            raise Mismatch(f"{where}{place}: {fault.message[:400]}")

    def send(self, method, path, data, headers):
        request = urllib.request.Request(self.address + path, data, headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=PATIENCE_S) as reply:
                kind = reply.headers.get("Content-Type", "")
                # a stream of events has no end: its first line is enough
                raw = reply.readline() if kind.startswith("text/event-stream") else reply.read()
                return Answer(reply.status, decode(kind, raw), reply.headers)
        except urllib.error.HTTPError as error:
            with error:
                return Answer(error.code, decode(error.headers.get("Content-Type", ""), error.read()), error.headers)


def decode(kind, raw):
    return json.loads(raw) if kind.startswith("application/json") else raw.decode("utf-8", "replace")
