#!/usr/bin/env python3
"""Generates the Markdown reference from the schemas and from the programs' --help output.

Usage: markdown_reference.py PROGRAMS OUT
Writes OUT/README.md, OUT/tuttictl.md, OUT/tuttid.md and one page in OUT/kinds/ for each kind in a
tutti.dev API group.
"""
import glob
import json
import os
import re
import sys

import reference

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
CONSTRAINTS = {"default": "Default", "enum": "One of", "min": "Minimum", "max": "Maximum"}


def load_schemas():
    schemas = []
    for path in glob.glob(f"{ROOT}/model/**/*.json", recursive=True):
        with open(path, encoding="utf-8") as handle:
            schemas.append(json.load(handle))
    return schemas


def cell(text):
    return re.sub(r"([|<*])", r"\\\1", text).replace("\n", " ")


def describe(field):
    """Returns the description of a field, followed by its constraints."""
    parts = ["**Required.**"] if field.get("required") else []
    parts.append(cell(field.get("doc", "")))
    for key, label in CONSTRAINTS.items():
        if field.get(key, {}) != {}:
            values = field[key] if key == "enum" else [field[key]]
            shown = (value if isinstance(value, str) else json.dumps(value) for value in values)
            parts.append(f"{label}: {', '.join(f'`{value}`' for value in shown)}.")
    return " ".join(parts)


def type_sections(name, types):
    """Returns a section for the named type and for each type of its group that it refers to."""
    package = name.rpartition(".")[0]
    pending = [(name.rpartition(".")[2], types[name])]
    lines = []
    for title, definition in pending:  # grows while it is read
        lines += [f"## {title}", "", *([definition["doc"], ""] if "doc" in definition else [])]
        lines += ["| Field | Type | Description |", "|---|---|---|"]
        for field_name, field in definition.get("fields", {}).items():
            item = re.sub(r"^(\[\]|map\[)+|\]+$", "", field["type"])
            nested = types.get(f"{package}.{item}")
            if "fields" in field:
                item, nested = f"{title}.{field_name}", field
            shown = f"`{field['type']}`"
            if nested is not None:
                shown = f"[{shown}](#{item.lower().replace('.', '')})"
                if item not in dict(pending):
                    pending.append((item, nested))
            lines.append(f"| `{field_name}` | {shown} | {describe(field)} |")
        lines.append("")
    return lines


def kind_page(schema, types):
    names = ", ".join(f"`{name}`" for name in [schema["plural"], *schema.get("shortNames", [])])
    lines = [f"# {schema['kind']}", "", schema["doc"], ""]
    lines.append(f"- API version: `{schema['group']}/{schema['version']}`")
    lines.append(f"- Scope: {'namespaced' if schema.get('namespaced') else 'cluster'}")
    lines += [f"- Resource names: {names}", ""]
    return lines + type_sections(next(iter(schema["types"])), types)


def program_page(path):
    name = os.path.basename(path)
    lines = [f"# {name}", "", "```text", reference.help_of(path).strip(), "```", ""]
    for command in reference.commands_of(path):
        lines += [f"## {name} {command.name}", "", "```text", command.text.strip(), "```", ""]
    return lines


def main(programs, out):
    schemas = load_schemas()
    types = {name: value for schema in schemas for name, value in schema.get("types", {}).items()}
    own = [schema for schema in schemas if schema.get("group", "").endswith("tutti.dev")]
    index = ["# Reference", "", "Commands: [tuttictl](tuttictl.md), [tuttid](tuttid.md).", ""]
    index += ["| Kind | API group | Description |", "|---|---|---|"]
    pages = {f"{name}.md": program_page(f"{programs}/{name}") for name in ("tuttictl", "tuttid")}
    for schema in sorted(own, key=lambda schema: (schema["group"], schema["kind"])):
        path = f"kinds/{schema['singular']}.md"
        pages[path] = kind_page(schema, types)
        link = f"[{schema['kind']}]({path})"
        index.append(f"| {link} | `{schema['group']}` | {cell(schema['doc'])} |")
    pages["README.md"] = index
    os.makedirs(f"{out}/kinds", exist_ok=True)
    for path, lines in pages.items():
        with open(f"{out}/{path}", "w", encoding="utf-8") as handle:
            handle.write("\n".join(lines).rstrip() + "\n")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
