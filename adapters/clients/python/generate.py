"""Prints src/tenure/_schema.py for the /openapi.json on standard input."""

import json
import sys
from typing import Any

# The answers that the client reads. The types that they refer to follow.
ANSWERS = ["Grant", "Lock", "Problem", "Pushed", "Renewed", "Verified"]
SIMPLE = {"string": "str", "integer": "int", "number": "float", "boolean": "bool", "null": "None"}
HEAD = '''"""Answers of the server. generate.py writes this file from /openapi.json."""

from __future__ import annotations

from typing import NotRequired, TypedDict'''


def annotation(schema: dict[str, Any], wanted: list[str]) -> str:
    """The Python type of a schema. Adds the schemas that it refers to to `wanted`."""
    if "$ref" in schema:
        name: str = schema["$ref"].rpartition("/")[2]
        if name not in wanted:
            wanted.append(name)
        return name
    if "anyOf" in schema:
        return " | ".join(annotation(one, wanted) for one in schema["anyOf"])
    kind = schema["type"]
    if isinstance(kind, list):
        return " | ".join(annotation({**schema, "type": one}, wanted) for one in kind)
    if kind == "array":
        return f"list[{annotation(schema['items'], wanted)}]"
    return SIMPLE[kind]


def main() -> None:
    schemas = json.load(sys.stdin)["components"]["schemas"]
    wanted = [f"{name}Body" for name in ANSWERS]
    print(HEAD)
    for name in wanted:
        print(f"\n\nclass {name}(TypedDict):")
        for field, schema in schemas[name]["properties"].items():
            kind = annotation(schema, wanted)
            is_required = field in schemas[name].get("required", [])
            print(f"    {field}: {kind if is_required else f'NotRequired[{kind}]'}")


if __name__ == "__main__":
    main()
