"""Sends every query parameter of the OpenAPI document to a server: parameters.py DOCUMENT http://127.0.0.1:7700

A node refuses parameters that a path does not know. Schemathesis takes that for one more documented refusal, so it is asked here."""
import sys
import requests, yaml

DOCUMENT = yaml.safe_load(open(sys.argv[1], encoding="utf-8"))


def resolve(node):
    for name in node["$ref"].removeprefix("#/").split("/") if "$ref" in node else []:
        node = (DOCUMENT if node.get("$ref") else node)[name]
    return node


unknown, sent = [], 0
for path, operations in DOCUMENT["paths"].items():
    shared = operations.get("parameters", [])
    for method in operations.keys() - {"parameters"}:
        for parameter in map(resolve, shared + operations[method].get("parameters", [])):
            if parameter["in"] == "query":
                sent += 1
                url = sys.argv[2] + path.format(id="none", room="none", consumer="none", view="none", kind="none")
                answer = requests.request(method, url, params={parameter["name"]: "1"}, timeout=15)
                if "is not known here" in answer.text:
                    unknown.append(f"{method} {path}: {parameter['name']}")
if unknown or sent < 20:
    sys.exit(f"{sent} parameters sent, unknown: {unknown}")
print(f"{sent} query parameters are known")
