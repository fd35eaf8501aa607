#!/usr/bin/env python3
"""A node takes what its OpenAPI document allows, and refuses what it does not: for each field of a request its least and
its largest value, every word, null, another type, and what lies just beyond a bound.  Each answer has the form that the
document promises for its status.

    bounds.py BUILD [all]

BUILD holds node/assentd.  A field that many requests share, with one schema, is tried in the first of them; with `all` in
each.  What a schema of OpenAPI 3.0 cannot say is in schemathesis.toml."""
import itertools
import json
import os
import sys
import tomllib
import urllib.parse
import urllib.request

import jsonschema

from client import ANY_STATUS, Client, Mismatch
from node import fetch, one_node

HERE = os.path.dirname(os.path.abspath(__file__))
BATCH = "POST /api/v1/batch"  # it refuses a bad member alone
TRACE_FIELDS = "traceparent", "tracestate"  # a node drops one that is too long, and takes the request
WAIT = "waitMs"  # who asks to wait an hour gets the answer then


def accepted():
    """Operations that may answer 400 to what their schema allows."""
    with open(os.path.join(HERE, "schemathesis.toml"), "rb") as file:
        blocks = tomllib.load(file)["operations"]
    names = set()
    for block in blocks:
        if "400" in block.get("checks", {}).get("positive_data_acceptance", {}).get("expected-statuses", []):
            names.update(block["include-name"])
    return names


class Bounds:
    def __init__(self, client, url, spare, each):
        self.client, self.each, self.accepted = client, each, accepted()
        # the first that fits a pattern stands for it
        self.texts = ["a", "", url, "/nowhere", spare, "seata://a/AT/r", "0" * 64, "1", "1.a", "1.1", "ACTIVE"]
        self.validators = {}
        self.tried, self.requests, self.faults = set(), 0, []

    def fits(self, value, schema):
        key = json.dumps(schema, sort_keys=True)
        if key not in self.validators:
            self.validators[key] = jsonschema.Draft4Validator(schema, resolver=self.client.resolver)
        return self.validators[key].is_valid(value)

    def plain(self, schema):
        """Without references."""
        while "$ref" in schema or "allOf" in schema or "anyOf" in schema:
            schema = self.client.resolve(schema) if "$ref" in schema else (schema.get("allOf") or schema["anyOf"])[0]
        return schema

    def sample(self, schema):
        schema = self.plain(schema)
        kind = schema.get("type", "any")
        kind = kind[0] if isinstance(kind, list) else kind
        if kind == "string":
            for text in schema.get("enum", self.texts):
                if self.fits(text, schema):
                    return text
            raise Mismatch(f"no text here fits {schema}")
        if kind == "object":
            return self.base(schema) if "properties" in schema else {}
        if kind == "array":
            return [self.sample(schema["items"]) for _ in range(schema.get("minItems", 0))]
        return {"integer": schema.get("minimum", 0), "boolean": True, "any": {"a": [None, 1.5]}}[kind]

    def values(self, schema):
        """On both sides of each bound; which side is what the validator says."""
        whole, sample = self.plain(schema), self.sample(schema)
        yield from (sample, None, 7 if isinstance(sample, str) else "text", [None] if isinstance(sample, dict) else {"a": None})
        for bound in whole.get("minimum"), whole.get("maximum"):
            if bound is not None:
                yield from (bound - 1, bound, bound + 0.5, bound + 1)
        if isinstance(sample, str):
            yield from whole.get("enum", [])
            yield from ("", sample + "\0", "\n" + (sample or "a"), sample + " ", sample + "/")
            # longer, where any text is good: an address would be looked up
            if "maxLength" in whole and whole["maxLength"] <= 4096 and self.fits(sample + "é", whole):
                yield from (sample + "x" * (whole["maxLength"] - len(sample) + more) for more in (0, 1))
        if isinstance(sample, list) and "items" in whole:
            one = self.sample(whole["items"])
            yield [one]
            for name, field in self.plain(whole["items"]).get("properties", {}).items():
                if self.is_new(name, field):
                    yield from ([{**one, name: value}] for value in self.values(field))
            if whole["maxItems"] <= 64:
                yield [one] * (whole["maxItems"] + 1)

    def base(self, schema):
        """The least object that keeps all rules, by at most three optional fields more."""
        required = schema.get("required", [])
        least = {name: self.sample(schema["properties"][name]) for name in required}
        optional = [name for name in schema["properties"] if name not in required]
        for n in range(4):
            for names in itertools.combinations(optional, n):
                body = {**least, **{name: self.sample(schema["properties"][name]) for name in names}}
                if self.fits(body, schema):
                    return body
        raise Mismatch(f"no body fits {json.dumps(schema)[:400]}")

    def is_new(self, name, schema):
        key = (name, json.dumps(schema, sort_keys=True))
        new = self.each or key not in self.tried
        self.tried.add(key)
        return new

    def ask(self, operation, arguments, body, fits, what):
        path = operation.path
        query: dict[str, str] = {}
        headers: dict[str, str] = {}
        if any(p["name"] == WAIT for p in operation.parameters):
            query[WAIT] = "1"
        for parameter in operation.parameters:
            value = arguments.get(parameter["name"])
            text = value if isinstance(value, str) else json.dumps(value)
            if parameter["in"] == "path":
                path = path.replace("{" + parameter["name"] + "}", urllib.parse.quote(text, safe=""))
            elif value is not None:
                (query if parameter["in"] == "query" else headers)[parameter["name"]] = text
        data = None
        if body is not None:
            data = json.dumps(body).encode()
            headers["Content-Type"] = "application/json"
        answer = self.client.send(operation.method, path + ("?" + urllib.parse.urlencode(query) if query else ""), data,
                                  headers)
        self.requests += 1
        name = f"{operation.method} {operation.path}"
        try:
            operation.judge(answer, ANY_STATUS)
        except Mismatch as fault:
            self.faults.append(f"{fault} ({what})")
        is_refused = answer.status >= 300 or (name == BATCH and any(one["status"] == 400 for one in answer.data["responses"]))
        wrong = (answer.status == 500 or (fits and answer.status == 400 and name not in self.accepted)
                 or (not fits and not is_refused))
        if wrong:
            self.faults.append(f"{name}: {what} {'fits' if fits else 'does not fit'}, and the answer is {answer.status}: "
                               f"{str(answer.body)[:200]}")

    def parameters(self, operation):
        arguments = {p["name"]: self.sample(p["schema"]) for p in operation.parameters if p.get("required")}
        for p in operation.parameters:
            kind = p["schema"].get("type")
            if p["name"] == WAIT or not self.is_new(p["name"], p["schema"]):
                continue
            for value in self.values(p["schema"]):
                if kind == "string" and not isinstance(value, str) or value is None or isinstance(value, (list, dict)):
                    continue  # everything is text there, and nothing is no parameter
                if p["in"] == "header" and not (value.isascii() and value.isprintable() and value == value.strip()):
                    continue  # no client can send it
                self.ask(operation, {**arguments, p["name"]: value}, self.body_of(operation),
                         self.fits(value, p["schema"]), f"{p['name']}={str(value)[:60]!r}")
        return arguments

    def bodies(self, operation):
        schema = operation.body["content"]["application/json"]["schema"]
        return [self.client.resolve(body) for body in schema.get("anyOf", [schema])]

    def body_of(self, operation):
        return self.base(self.bodies(operation)[0]) if operation.body is not None else None

    def try_operation(self, operation):
        arguments = self.parameters(operation)
        if operation.body is None:
            return
        whole = operation.body["content"]["application/json"]["schema"]
        for other in [], "text", *([None] if operation.body["required"] else []):
            self.ask(operation, arguments, other, False, f"the body {other!r}")
        for schema in self.bodies(operation):
            base = self.base(schema)
            self.ask(operation, arguments, base, True, str(base)[:200])
            self.ask(operation, arguments, {**base, "surprise": 1}, False, "a field too many")
            for name in schema.get("required", []):
                less = {k: v for k, v in base.items() if k != name}
                self.ask(operation, arguments, less, self.fits(less, whole), f"no {name}")
            for name, field in schema["properties"].items():
                for value in self.values(field) if self.is_new(name, field) else []:
                    body = {**base, name: value}
                    is_dropped = name in TRACE_FIELDS and isinstance(value, str) and len(value) > self.plain(field)["maxLength"]
                    self.ask(operation, arguments, body, is_dropped or self.fits(body, whole), f"{name}: {str(value)[:60]!r}")


def other_methods(bounds, document):
    for path, methods in document["paths"].items():
        answer = bounds.client.send("PATCH", path.replace("{", "").replace("}", ""), None, {})
        allowed = set(answer.headers.get("Allow", "").lower().split(", "))
        if answer.status != 405 or not allowed >= set(methods):
            bounds.faults.append(f"PATCH {path}: the answer is {answer.status}, and it allows {allowed}")


def check_urls(client, spare):
    """The schema of a participant's URL and that of a URL prefix allow exactly the forms that the node accepts."""
    def check(path, field, value, **others):
        operation = next(o for o in client.operations.values() if (o.method, o.path) == ("POST", path))
        body, schema = {field: value, **others}, operation.body["content"]["application/json"]["schema"]
        fits = jsonschema.Draft4Validator(schema, resolver=client.resolver).is_valid(body)
        answer = client.send("POST", path.replace("{topic}", "urls"), json.dumps(body).encode(), {})
        if answer.status != (200 if fits else 400):
            raise Mismatch(f"POST {path}: {value} {'fits' if fits else 'does not fit'}, and the status is {answer.status}")

    for scheme in "http", "HTTPS", "grpc", "grpcs", "dns", "Direct", "etcd", "discov", "discovery", "ftp":
        for target in spare, f"/{spare}", f"/{spare},{spare}", f"{spare},[::1]:1/a/b", "/pay", "/localhost:0", "localhost/pay":
            for method in "/pay.Pay/Debit", "/Debit", "/pay.Pay/Debit/", "/pay.Pay/Debit?a":
                check("/api/v1/topics/{topic}", "url", f"{scheme}://{target}{method}")  # nothing is sent to the topic
            check("/api/v1/call-limits", "prefix", f"{scheme}://{target}", concurrency=1, by="ann", reason="a test")
    for scheme in "etcd", "discov", "discovery":
        for target in f"/{spare}?key=a%2Fb", f"/{spare},{spare}?key=a", f"{spare}/?key=a", "/?key=a", f"/{spare}?key=a&b":
            check("/api/v1/topics/{topic}", "url", f"{scheme}://{target}/pay.Pay/Debit")


def check_namespaces(bounds, document):
    schema = document["components"]["parameters"]["X-Assent-Namespace"]["schema"]
    for name in "shop", "商店", "a b", "a\tb":
        answer = bounds.client.send("GET", "/api/v1/transactions", None, {"X-Assent-Namespace": name.encode()})
        if answer.status != (200 if bounds.fits(name, schema) else 400):
            bounds.faults.append(f"the schema and the node disagree on the namespace {name!r}: {answer.status}")


def check_names(address):
    """Generators make a type of each body, which must have a name of its own."""
    def refuse_duplicates(pairs):
        if len(dict(pairs)) < len(pairs):
            raise Mismatch(f"a name occurs twice: {sorted(name for name, _ in pairs)}")
        return dict(pairs)

    with urllib.request.urlopen(address + "/api/v1/openapi.json") as response:
        paths = json.load(response, object_pairs_hook=refuse_duplicates)["paths"]
    saga = paths["/api/v1/transaction/saga"]["post"]["requestBody"]["content"]["application/json"]["schema"]
    if [body["$ref"].split("/")[-1] for body in saga["anyOf"]] != ["SagaRequest", "SagaWithBusinessDataRequest"]:
        raise Mismatch(f"the bodies of a saga are {saga}")


def main():
    with one_node(sys.argv[1]) as (address, url, spare):
        document = fetch(address + "/api/v1/openapi.json")
        client = Client(document, address)
        bounds = Bounds(client, url, spare, "all" in sys.argv)
        for operation in client.operations.values():
            if operation.path != "/api/v1/events":  # it has no end
                bounds.try_operation(operation)
        check_names(address)
        other_methods(bounds, document)
        check_urls(client, spare)
        check_namespaces(bounds, document)
        if bounds.faults:
            raise Mismatch("\n".join(bounds.faults))
        print(f"{bounds.requests} requests were taken or refused as the document says")


if __name__ == "__main__":
    main()
