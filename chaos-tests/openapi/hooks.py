"""The one rule of the API that its schemas do not repeat for every field: `null` means that the field is absent."""

import re
from typing import Any

import schemathesis
from schemathesis.core.failures import AcceptedNegativeData, Failure


def filter_failure(
    context: schemathesis.HookContext, failure: Failure, case: schemathesis.Case[Any], response: schemathesis.Response
) -> bool:
    """Any other value of a wrong type must still be refused."""
    field = re.search(r"in body - .*?(\w+): Incorrect type$", failure.message)
    return not (isinstance(failure, AcceptedNegativeData) and field and _is_null(field[1], case.body))


def _is_null(field: str, body: object) -> bool:
    if isinstance(body, dict):
        return body[field] is None if field in body else _is_null(field, list(body.values()))
    return isinstance(body, list) and any(_is_null(field, item) for item in body)


schemathesis.hook(filter_failure)
