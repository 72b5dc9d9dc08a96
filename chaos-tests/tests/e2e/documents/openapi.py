"""Checks the OpenAPI document against a new node without tokens: openapi.py DOCUMENT CLIENT_URL ADMIN_URL

The document must have exactly the node's routes. Every operation is called, and every reply and webhook's event must fit its schema."""

import re
import sys
from collections import defaultdict
from pathlib import Path

import openapi_tour
import requests
from contract import TIMEOUT_S, Contract, MismatchError

# The routes of the client port that the document leaves out.
OMITTED = {
    # asyncapi.yaml describes the WebSockets.
    ("get", "/v1/ws"),
    ("get", "/v1/rooms/{room}/ws"),
    # Other spellings, for clients of tus.
    ("post", "/v1/rooms/{room}/uploads/"),
    ("post", "/v1/rooms/{room}/uploads/{id}"),
}
# These cannot succeed on one healthy node without tokens, so only their refusals are checked.
REFUSED = {"signInByBrowser", "beginDevice", "signInDevice", "addTokenKey", "retireTokenKey", "drainNode", "removeNode", "skipWebhookItem"}


def require_equal(what, declared, served):
    if declared != served:
        raise MismatchError(f"{what}: only in the document: {declared - served}; missing from it: {served - declared}")


def check_admin_routes(api):
    declared = {
        (each.method, each.path, each.declaration["x-role"], frozenset(each.query)) for each in api.operations.values() if each.is_admin
    }
    # The client port has that route too, and a path has one entry.
    routes = [route for route in api.call("routes") if route["path"] != "/v1/cluster"]
    require_equal("admin routes", declared, {(it["method"].lower(), it["path"], it["role"], frozenset(it["query"])) for it in routes})


def check_client_routes(api):
    """A router cannot list its routes. So this finds the paths in its source, and asks the node for their methods."""
    sources = [path.read_text(encoding="utf-8") for path in Path("crates/gateway/src").rglob("*.rs")]
    served = set()
    for path in {path for source in sources for path in re.findall(r'"(/v1/[\w/{}-]+|/\w+z)"', source) if is_template(path)}:
        response = requests.request("TRACE", api.client_url + re.sub(r"{\w+}", "x", path), timeout=TIMEOUT_S)
        served |= {(method.strip().lower(), path) for method in response.headers.get("Allow", "").split(",") if method}
    declared = {(each.method, each.path) for each in api.operations.values() if not each.is_admin}
    # Every GET answers HEAD too.
    implied = {("head", path) for method, path in served if method == "get"}
    require_equal("client routes", declared - implied, served - implied - OMITTED)


def is_template(path):
    """Whether it is a route, and not a request that a unit test or a `format!` spells out."""
    return "{}" not in path and not re.match(r"/v1/(rooms|users|sessions|sign-in)/(?!{(room|user|kind|provider)})", path)


def check_query_parameters(api):
    """A node refuses the parameters that a path does not know, before it looks at anything else."""
    for name, operation in api.operations.items():
        for parameter in () if operation.is_admin else operation.query:
            url = api.url_of(operation, defaultdict(lambda: "none"))
            with requests.request(operation.method, url, params={parameter: "1"}, timeout=TIMEOUT_S, stream=True) as response:
                if response.status_code == requests.codes.bad_request and "is not known here" in response.text:
                    raise MismatchError(f"{name}: the node does not know the parameter {parameter}")


def check_strictness(api):
    """The validator must refuse an undeclared field, also in a nested object."""
    reply = {"users": {"ann": {"rooms": 0, "messages": 0, "mentions": 0, "surplus": 0}}}
    try:
        api.check("a control", {"$ref": "#/components/schemas/Badges"}, reply)
    except MismatchError:
        return
    raise AssertionError("the validator accepts an undeclared field")


def main(document, client_url, admin_url):
    api = Contract(document, client_url, admin_url)
    check_strictness(api)
    check_admin_routes(api)
    check_client_routes(api)
    check_query_parameters(api)
    openapi_tour.run(api)
    if untried := (api.operations.keys() - api.succeeded - REFUSED) | (REFUSED - api.called):
        raise MismatchError(f"openapi_tour.py does not try {untried}")
    print(f"{len(api.operations)} operations and {len(api.webhooks)} webhooks fit {document}")


main(*sys.argv[1:])
