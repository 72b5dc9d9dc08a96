"""A client that knows only the OpenAPI document, and checks each request and reply against it."""

import json
import re
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

import jsonschema_rs
import requests
import yaml

METHODS = {"get", "head", "put", "post", "patch", "delete"}
TIMEOUT_S = 60


class MismatchError(AssertionError):
    """The server and the document differ."""


@dataclass(frozen=True)
class Operation:
    method: str
    path: str
    parameters: list
    declaration: dict

    @property
    def is_admin(self):
        return "admin" in self.declaration["tags"]

    @property
    def query(self):
        return {parameter["name"] for parameter in self.parameters if parameter["in"] == "query"}


def types_of(schema):
    kind = schema.get("type")
    return kind if isinstance(kind, list) else [kind]


def tighten(node):
    """Closes each object that does not say it is open. The document leaves replies open, because later releases add fields."""
    if isinstance(node, list):
        return [tighten(each) for each in node]
    if not isinstance(node, dict):
        return node
    if "integer" in types_of(node) and node.get("format") != "int64":
        raise MismatchError(f"generators make 32 bits of an integer without `format: int64`: {node}")
    closed = {"additionalProperties": False} if "object" in types_of(node) else {}
    return closed | {key: tighten(each) for key, each in node.items()}


class Contract:
    def __init__(self, document, client_url, admin_url):
        self.document = tighten(yaml.safe_load(Path(document).read_text(encoding="utf-8")))
        self.client_url = client_url
        self.admin_url = admin_url
        self.operations = self._operations_in("paths")
        self.webhooks = self._operations_in("webhooks")
        self.called = set()
        self.succeeded = set()

    def _operations_in(self, section):
        operations = {}
        for path, item in self.document[section].items():
            for method in METHODS & item.keys():
                parameters = [self.resolve(each) for each in item.get("parameters", []) + item[method].get("parameters", [])]
                operations[item[method]["operationId"]] = Operation(method, path, parameters, item[method])
        return operations

    def resolve(self, node):
        if "$ref" not in node:
            return node
        _, _, section, name = node["$ref"].split("/")
        return self.document["components"][section][name]

    def check(self, what, schema, value):
        validator = jsonschema_rs.Draft202012Validator(schema | {"components": self.document["components"]}, validate_formats=True)
        problems = [f"{error.instance_path}: {error.message}" for error in validator.iter_errors(value)]
        if problems:
            raise MismatchError(f"{what}: {problems}\nin {json.dumps(value)}")

    def check_body(self, what, operation, body):
        self.check(what, self.resolve(operation.declaration["requestBody"])["content"]["application/json"]["schema"], body)

    def url_of(self, operation, arguments):
        path = re.sub(r"{(\w+)}", lambda name: quote(str(arguments[name[1]]), safe=""), operation.path)
        return (self.admin_url if operation.is_admin else self.client_url) + path

    def call(self, name, body=None, /, *, expect=None, headers=None, **arguments):
        """Returns a reply's JSON, or else the response. Without `expect`, the status must be a success. Other arguments are parameters."""
        operation = self.operations[name]
        query = {key: value for key, value in arguments.items() if f"{{{key}}}" not in operation.path}
        # Every path of the client port takes `user`.
        if undeclared := query.keys() - operation.query - {"user"}:
            raise MismatchError(f"{name}: undeclared parameters {undeclared}")
        content = {"data": body} if isinstance(body, bytes) else {"json": body}
        if content.get("json") is not None:
            self.check_body(f"the request of {name}", operation, body)
        headers = (headers or {}) | ({"Roomkeeper-Admin": "1"} if operation.is_admin else {})
        url = self.url_of(operation, arguments)
        # A stream, because some responses never end.
        response = requests.request(operation.method, url, params=query, headers=headers, timeout=TIMEOUT_S, stream=True, **content)
        if not (response.status_code == expect if expect else response.ok):
            raise MismatchError(f"{name}: unexpected status {response.status_code}: {response.text}")
        self.called.add(name)
        if response.ok:
            self.succeeded.add(name)
        return self._check_response(name, response)

    def _check_response(self, name, response):
        responses = self.operations[name].declaration["responses"]
        status = str(response.status_code)
        if response.ok and status not in responses:
            raise MismatchError(f"{name}: undeclared status {status}")
        declared = self.resolve(responses.get(status) or responses["default"])
        for header, about in declared.get("headers", {}).items():
            if self.resolve(about).get("required") and header not in response.headers:
                raise MismatchError(f"{name}: the header {header} is missing")
        content = declared.get("content", {})
        if "*/*" in content or (not content and not response.content):
            return response
        media_type = response.headers.get("Content-Type", "").split(";")[0]
        if media_type not in content:
            raise MismatchError(f"{name}: undeclared content type {media_type!r}")
        if media_type != "application/json":
            return response
        self.check(f"the reply to {name}", content[media_type]["schema"], response.json())
        return response.json()
