"""Prints schema.json from a clone of the OCSF schema: python3 extract.py CLONE >schema.json"""
import json
import subprocess
import sys

TAG = "1.3.0"
CLASSES = ["process_activity", "detection_finding", "account_change", "authentication", "entity_management",
           "user_access"]
OBJECTS = ["account", "actor", "device", "finding_info", "managed_entity", "metadata", "network_endpoint", "process",
           "product", "resource_details", "user"]
PROFILES = ["host"]


def git(*words):
    return subprocess.check_output(["git", "-C", sys.argv[1], *words], text=True)


def read(path):
    return json.loads(git("show", f"{TAG}:{path}"))


def by_name(folder):
    return {d["name"]: d for d in map(read, git("ls-tree", "-r", "--name-only", TAG, folder).split())}


def merge(into, attributes):
    for path in attributes.get("$include", []):
        included = read(path)
        if not path.startswith("profiles/") or included["name"] in PROFILES:
            merge(into, included["attributes"])
    for name, own in attributes.items():
        if name != "$include":
            known = into.get(name) or dictionary["attributes"][name]
            into[name] = {**known, **own, "enum": {**known.get("enum", {}), **own.get("enum", {})}}


def resolve(definitions, name):
    own = definitions[name]
    parent = resolve(definitions, own["extends"]) if "extends" in own else {"attributes": {}}
    merge(parent["attributes"], own["attributes"])
    return {**parent, **own, "attributes": parent["attributes"]}


def reduce(definition):
    attributes = definition["attributes"]
    return {"required": sorted(n for n, a in attributes.items() if a.get("requirement") == "required"),
            "at_least_one": definition.get("constraints", {}).get("at_least_one", []),
            "types": {n: "[]" * a.get("is_array", False) + a["type"] for n, a in attributes.items()},
            "enums": {n: {v: e["caption"] for v, e in a["enum"].items()} for n, a in attributes.items() if a["enum"]}}


dictionary, categories = read("dictionary.json"), read("categories.json")["attributes"]
events, objects = by_name("events"), by_name("objects")
schema = {name: reduce(resolve(objects, name)) for name in OBJECTS}
for name in CLASSES:
    event = resolve(events, name)
    schema[str(1000 * categories[event["category"]]["uid"] + event["uid"])] = reduce(event)
for name, scalar in dictionary["types"]["attributes"].items():
    schema[name] = {key: scalar[key] for key in ("type", "regex", "max_len") if key in scalar}
print("{\n" + ",\n".join(f'"{n}": {json.dumps(d, sort_keys=True)}' for n, d in sorted(schema.items())) + "\n}")
