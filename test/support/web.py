"""A REST client that validates each response against pgtorii's OpenAPI document."""

import base64
import http.client
import json
import re

import jsonschema

import harness
import pcp
from gate import Gate

ACCESS = {"files": {"pcp.conf": pcp.CONF}, "rest_read_token": "may-read", "rest_act_token": "may-act"}


def basic(user: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


USER = basic(pcp.USER, pcp.PASSWORD)
READER = "Bearer may-read"


class Answer:
    def __init__(self, response: http.client.HTTPResponse):
        self.status = response.status
        self.fields = response.headers
        self.text = response.read().decode()

    @property
    def json(self):
        return json.loads(self.text)

    def __repr__(self):
        return f"<{self.status} {self.text[:500]}>"


class Web:
    """A connection to pgtorii's REST API, which is opened again when the server has closed it."""

    def __init__(self, gate: Gate, login: str | None = USER):
        self.port = gate.rest_port
        self.login = login
        self.connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=harness.WAIT_LIMIT)
        self.document = self._send("GET", "/openapi.json", None, {}).json

    def get(self, path: str, **fields: str) -> Answer:
        return self.ask("GET", path, **fields)

    def post(self, path: str, body: dict | None = None, **fields: str) -> Answer:
        return self.ask("POST", path, body, **fields)

    def ask(self, method: str, path: str, body: dict | None = None, **fields: str) -> Answer:
        """Sends a request, and fails on an undocumented response. Header names are written with underscores."""
        fields = {name.replace("_", "-"): value for name, value in fields.items()}
        if self.login:
            fields.setdefault("Authorization", self.login)
        if body is not None:
            fields.setdefault("Content-Type", "application/json")
        answer = self._send(method, path, None if body is None else json.dumps(body), fields)
        self._validate_response(method, path, answer)
        return answer

    def _send(self, method: str, path: str, body: str | None, fields: dict) -> Answer:
        self.connection.request(method, path, body, fields)
        return Answer(self.connection.getresponse())

    def _validate_response(self, method: str, path: str, answer: Answer) -> None:
        pattern = re.sub(r"/\d+/", "/{id}/", path.partition("?")[0])
        response_spec = self.document["paths"][pattern][method.lower()]["responses"][str(answer.status)]
        if "$ref" in response_spec:
            response_spec = self.document["components"]["responses"][response_spec["$ref"].rpartition("/")[2]]
        kind = answer.fields["Content-Type"].partition(";")[0]
        schema = response_spec["content"][kind]["schema"]
        value = answer.json if kind == "application/json" else answer.text
        resolver = jsonschema.RefResolver.from_schema(self.document)
        jsonschema.Draft202012Validator(schema, resolver=resolver).validate(value)
