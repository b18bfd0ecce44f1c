"""Calls operations by their ids, and validates each request body and reply against the OpenAPI document."""

import json
from collections.abc import Iterator
from typing import Any

import jsonschema_rs
import requests
import schemathesis

TIMEOUT_SECS = 60
FORM = "application/x-www-form-urlencoded"


class Client:
    def __init__(self, url: str, key: str) -> None:
        self.url, self.key = url, key
        self.document = requests.get(f"{url}/api/v1/openapi.json", timeout=TIMEOUT_SECS).json()
        # The document lets later versions add fields. This version must not send any that it does not list.
        for schema in self.document["components"]["schemas"].values():
            if "properties" in schema or schema.get("type") == "object":
                schema.setdefault("additionalProperties", False)
        self.schema = schemathesis.openapi.from_dict(self.document)
        self.operations: dict[str, tuple[str, str]] = {
            operation["operationId"]: (method, path)
            for path, methods in self.document["paths"].items()
            for method, operation in methods.items()
        }
        self.succeeded: set[str] = set()

    def call(self, operation: str, *path_values: object, body: Any = None, status: int = 200, **query: object) -> Any:
        method, path = self.operations[operation]
        described = self.document["paths"][path][method]
        unknown = query.keys() - {parameter["name"] for parameter in described["parameters"]}
        assert not unknown, f"{operation} has no parameter {unknown}"
        values = iter(path_values)
        parts = [str(next(values)) if part.startswith("{") else part for part in path.split("/")]
        content = described.get("requestBody", {}).get("content", {})
        is_form = FORM in content
        if body is not None:
            self.validate(content[FORM if is_form else "application/json"]["schema"], body)
        response = requests.request(
            method,
            self.url + "/".join(parts),
            params={name: str(value) for name, value in query.items()},
            headers={"Authorization": f"Bearer {self.key}"},
            data=body if is_form else None,
            json=None if is_form else body,
            timeout=TIMEOUT_SECS,
        )
        assert response.status_code == status, f"{operation}: {response.status_code} {response.text}"
        self.schema[path][method].validate_response(response)
        if status == 200:
            self.succeeded.add(operation)
        return response.text if response.headers["Content-Type"].startswith("text/csv") else response.json()

    def events(self, after: int) -> Iterator[str]:
        """The names of all kinds of events as they arrive, after their data was validated."""
        method, path = self.operations["FollowEvents"]
        schemas = self.document["paths"][path][method]["responses"]["200"]["content"]["text/event-stream"]["x-events"]
        with requests.get(
            self.url + path,
            params={"after": str(after), "kinds": ",".join(schemas)},
            headers={"Authorization": f"Bearer {self.key}"},
            stream=True,
            timeout=TIMEOUT_SECS,
        ) as response:
            response.raise_for_status()
            self.succeeded.add("FollowEvents")
            fields: dict[str, str] = {}
            for line in response.iter_lines():
                name, _, value = line.decode().partition(": ")
                fields[name] = value
                if not line and "event" in fields:
                    self.validate(schemas[fields["event"]], json.loads(fields["data"]))
                    yield fields.pop("event")

    def validate(self, schema: dict[str, Any], value: Any) -> None:
        jsonschema_rs.Draft202012Validator({**schema, "components": self.document["components"]}).validate(value)
