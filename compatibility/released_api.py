"""Finds what a program can reach through the released crates, from rustdoc's JSON, and spells it as Rust."""

import json
import os
import re
import subprocess
import tempfile
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

RELEASED_CRATES = ["squall_sim", "squall_net", "squall_server"]
# The version of rustdoc's unstable format that this file reads. Rust 1.95 writes it.
FORMAT_VERSION = 57
STANDARD_CRATES = {"std", "core", "alloc"}
PRELUDE = {
    *("AsMut", "AsRef", "Box", "Clone", "Copy", "Default", "Eq", "Fn", "FnMut", "FnOnce", "From", "FromIterator"),
    *("Future", "Into", "IntoIterator", "Iterator", "Option", "Ord", "PartialEq", "PartialOrd", "Send", "Sized"),
    *("String", "Sync", "Unpin", "Vec"),
}

Json = Any
# The path at which an item is defined. It is the same in the JSON of every crate, unlike the item's id.
Key = tuple[str, ...]


@dataclass(frozen=True, eq=False)
class Item:
    """An item of rustdoc's index, with the crate in which its ids are valid."""

    crate: Json
    data: Json

    @property
    def name(self) -> str:
        return str(self.data["name"])

    @property
    def kind(self) -> str:
        return str(next(iter(self.data["inner"])))

    @property
    def inner(self) -> Json:
        return self.data["inner"][self.kind]

    @property
    def is_non_exhaustive(self) -> bool:
        return "non_exhaustive" in self.data["attrs"]

    def key_of(self, item_id: int) -> Key:
        summary = self.crate["paths"].get(str(item_id))
        return tuple(summary["path"]) if summary else ()

    def children(self, ids: list[int | None]) -> list["Item"]:
        """The items with these ids, without private and hidden ones."""
        index = self.crate["index"]
        return [Item(self.crate, index[str(item_id)]) for item_id in ids if str(item_id) in index]

    def fields(self) -> tuple[list["Item"], bool]:
        """The public fields of a struct or variant, and whether a program can rely on there being no others."""
        shape = self.inner["kind"]
        if isinstance(shape, str):
            return [], not self.is_non_exhaustive
        if "tuple" in shape:
            return self.children(shape["tuple"]), None not in shape["tuple"] and not self.is_non_exhaustive
        named = shape.get("plain") or shape["struct"]
        return self.children(named["fields"]), not named["has_stripped_fields"] and not self.is_non_exhaustive

    def is_exhaustive(self) -> bool:
        if self.kind == "enum":
            return not self.is_non_exhaustive and not self.inner["has_stripped_variants"]
        return self.kind == "struct" and self.fields()[1]

    def implementations(self) -> list["Item"]:
        """The `impl` blocks of a type, without those that apply to all types."""
        return [block for block in self.children(self.inner.get("impls", [])) if not block.inner["blanket_impl"]]

    def is_clone(self) -> bool:
        traits = (block.inner["trait"] for block in self.implementations())
        return any(trait and self.key_of(trait["id"])[-1:] == ("Clone",) for trait in traits)


def document(workspace: Path) -> Path:
    """Lets rustdoc describe the libraries of a workspace, and returns the folder of the JSON files."""
    target = workspace / os.environ.get("CARGO_TARGET_DIR", "target")
    with tempfile.TemporaryDirectory() as folder:
        # Only rustdoc gets RUSTC_BOOTSTRAP. Build scripts watch that variable, so cargo would compile everything again.
        rustdoc = Path(folder) / "rustdoc"
        rustdoc.write_text('#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc -Z unstable-options --output-format json "$@"\n')
        rustdoc.chmod(0o755)
        command = ["cargo", "doc", "--quiet", "--workspace", "--lib", "--no-deps"]
        for manifest in workspace.glob("compatibility/*/Cargo.toml"):
            command += ["--exclude", tomllib.loads(manifest.read_text())["package"]["name"]]
        subprocess.run(command, cwd=workspace, env={**os.environ, "RUSTDOC": str(rustdoc)}, check=True)
    return target / "doc"


class Api:
    """The items that the released crates export, and those that appear in the signatures of reached items."""

    def __init__(self, json_folder: Path) -> None:
        self.items: dict[Key, Item] = {}
        roots: dict[str, Item] = {}
        for file in sorted(json_folder.glob("squall_*.json")):
            crate = json.loads(file.read_text())
            if crate["format_version"] != FORMAT_VERSION:
                raise SystemExit(f"{file} has format {crate['format_version']}, not {FORMAT_VERSION}: use Rust 1.95")
            roots[file.stem] = Item(crate, crate["index"][str(crate["root"])])
            for data in crate["index"].values():
                item = Item(crate, data)
                if data["crate_id"] == 0 and item.kind != "variant" and item.key_of(data["id"]):
                    self.items[item.key_of(data["id"])] = item
        self.exports = sorted(pair for name in RELEASED_CRATES for pair in self.exports_of(roots[name], name))
        # An item that no released crate exports is named through the crate that defines it.
        inner = [pair for name, root in roots.items() for pair in self.exports_of(root, name) if pair[1][0] == name]
        self.all_paths = self.exports + inner
        self.names: dict[Key, str] = {}
        for pairs in (self.exports, inner):
            for path, key in sorted(pairs, key=lambda pair: (pair[0].count("::"), pair[1][0] not in pair[0], pair)):
                self.names.setdefault(key, path)
        # For each reached item, whether a program can own it. Otherwise it only ever sees a shared reference.
        self.reached: dict[Key, bool] = {}
        for _, key in self.exports:
            self.reach(key, is_owned=True)

    def exports_of(self, module: Item, prefix: str) -> Iterator[tuple[str, Key]]:
        for child in module.children(module.inner["items"]):
            if child.kind == "use":
                key = child.key_of(child.inner["id"])
                name = child.inner["name"]
            else:
                key = child.key_of(child.data["id"])
                name = child.name
            target = self.items.get(key)
            if child.kind == "use" and child.inner["is_glob"]:
                if target and target.kind == "module":
                    yield from self.exports_of(target, prefix)
                elif not key:
                    # rustdoc lists no path for a private module.
                    for private in child.children([child.inner["id"]]):
                        yield from self.exports_of(private, prefix)
            elif key:
                yield f"{prefix}::{name}", key
                if target and target.kind == "module":
                    yield from self.exports_of(target, f"{prefix}::{name}")

    def members(self, key: Key) -> Iterator[tuple[Item, Item]]:
        """The inherent methods and constants of a reached type that a program can use, each with its `impl` block."""
        for block in self.items[key].implementations():
            if block.inner["trait"]:
                continue
            for member in block.children(block.inner["items"]):
                if self.reached[key] or takes_shared_self(member):
                    yield block, member

    def reach(self, key: Key, is_owned: bool) -> None:
        item = self.items.get(key)
        if item is None and key and key[0].startswith("squall_"):
            raise SystemExit(f"{'::'.join(key)} is reachable, but rustdoc has not described it")
        if item is None or item.kind in ("module", "macro"):
            return
        is_owned = is_owned or item.kind == "trait" or item.is_clone()
        if key in self.reached and self.reached[key] >= is_owned:
            return
        self.reached[key] = is_owned
        if item.kind in ("struct", "enum"):
            for shape in item.children(item.inner["variants"]) if item.kind == "enum" else [item]:
                for field in shape.fields()[0]:
                    self.reach_types(item, field.inner, is_owned)
            for _, member in self.members(key):
                self.reach_types(item, member.inner, is_owned=True)
            for block in item.implementations():
                associated = [it.inner for it in block.children(block.inner["items"]) if it.kind == "assoc_type"]
                self.reach_types(item, associated, is_owned=True)
        elif item.kind == "trait":
            parts = [item.inner["bounds"], *(member.inner for member in item.children(item.inner["items"]))]
            self.reach_types(item, parts, is_owned=True)
        else:
            self.reach_types(item, item.inner, is_owned=True)

    def reach_types(self, item: Item, node: Json, is_owned: bool) -> None:
        """Reaches every type and trait that is named anywhere in this part of the item's JSON."""
        if isinstance(node, list):
            for part in node:
                self.reach_types(item, part, is_owned)
        elif isinstance(node, dict):
            if "path" in node and "id" in node:
                self.reach(item.key_of(node["id"]), is_owned)
            is_shared = "borrowed_ref" in node and not node["borrowed_ref"]["is_mutable"]
            self.reach_types(item, list(node.values()), is_owned and not is_shared)

    def name_of(self, key: Key) -> str | None:
        """The path by which a consumer names an item. There is none for a type that is public in a private module."""
        if key in self.names or key[0].startswith("squall_"):
            return self.names.get(key)
        # Other crates define their items in private modules, and export them near the root.
        if key[0] in STANDARD_CRATES:
            if key[1:3] == ("sync", "atomic"):
                return f"std::sync::atomic::{key[-1]}"
            is_in_prelude = key[-1] in PRELUDE or key[1:] == ("result", "Result")
            return key[-1] if is_in_prelude else f"std::{key[1]}::{key[-1]}"
        if key[0] == "tokio":
            return f"tokio::{key[1]}::{key[-1]}"
        return f"{key[0].replace('serde_core', 'serde')}::{key[-1]}"


def takes_shared_self(member: Item) -> bool:
    inputs = member.inner["sig"]["inputs"] if member.kind == "function" else []
    if not inputs or inputs[0][0] != "self":
        return False
    return "borrowed_ref" in inputs[0][1] and not inputs[0][1]["borrowed_ref"]["is_mutable"]


class Spelling:
    """Turns the types in an item's JSON into Rust, in which `Self` is replaced by `self_type`."""

    def __init__(self, api: Api, item: Item, self_type: str = "Self") -> None:
        self.api = api
        self.item = item
        self.self_type = self_type
        # What stands for a type that no crate exports.
        self.nameless = "_"

    def path(self, path: Json, constraints: list[str] | None = None) -> str:
        key = self.item.key_of(path["id"])
        name = self.api.name_of(key)
        if name is None:
            return self.nameless
        arguments = path["args"] or {"angle_bracketed": {"args": [], "constraints": []}}
        if "parenthesized" in arguments:
            call = arguments["parenthesized"]
            return f"{name}({', '.join(map(self.type, call['inputs']))}){self.output(call['output'])}"
        parts = [self.argument(argument) for argument in arguments["angle_bracketed"]["args"]]
        for constraint in arguments["angle_bracketed"]["constraints"]:
            binding = constraint["binding"]
            if "equality" in binding:
                parts.append(f"{constraint['name']} = {self.argument(binding['equality'])}")
            else:
                parts.append(f"{constraint['name']}: {self.bounds(binding['constraint'])}")
        return name + angled(parts + (constraints or []))

    def argument(self, argument: Json) -> str:
        if "type" in argument:
            return self.type(argument["type"])
        return str(argument["lifetime"] if "lifetime" in argument else argument["const"]["expr"])

    def output(self, output: Json) -> str:
        return f" -> {self.type(output)}" if output else ""

    def type(self, node: Json) -> str:
        [(kind, inner)] = node.items()
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic":
                return self.self_type if inner == "Self" else str(inner)
            case "primitive":
                return "!" if inner == "never" else str(inner)
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' if len(inner) == 1 else ''})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                parts = [self.trait_bound(bound) for bound in inner["traits"]]
                return "dyn " + " + ".join(parts + ([inner["lifetime"]] if inner["lifetime"] else []))
            case "borrowed_ref":
                target = self.type(inner["type"])
                if re.match(r"(dyn|impl) .* \+ ", target):
                    target = f"({target})"
                lifetime = f"{inner['lifetime']} " if inner["lifetime"] else ""
                return f"&{lifetime}{'mut ' if inner['is_mutable'] else ''}{target}"
            case "function_pointer":
                inputs = ", ".join(self.type(argument) for _, argument in inner["sig"]["inputs"])
                return f"fn({inputs}){self.output(inner['sig']['output'])}"
            case "qualified_path":
                owner = self.type(inner["self_type"])
                if "generic" in inner["self_type"] and re.fullmatch(r"\w+", owner):
                    return f"{owner}::{inner['name']}"
                return f"<{owner} as {self.path(inner['trait'])}>::{inner['name']}"
        raise SystemExit(f"{self.item.name} has a type of the unknown kind {kind}")

    def trait_bound(self, bound: Json) -> str:
        lifetimes = angled([parameter["name"] for parameter in bound["generic_params"]])
        prefix = "?" if bound.get("modifier") == "maybe" else f"for{lifetimes} " if lifetimes else ""
        return prefix + self.path(bound["trait"])

    def bounds(self, bounds: list[Json]) -> str:
        parts = []
        for bound in bounds:
            if "trait_bound" in bound:
                parts.append(self.trait_bound(bound["trait_bound"]))
            elif "outlives" in bound:
                parts.append(bound["outlives"])
            else:
                captured = [next(iter(it.values())) for it in bound["use"]]
                parts.append(f"use<{', '.join(self.self_type if it == 'Self' else it for it in captured)}>")
        return " + ".join(parts)

    def parameters(self, generics: Json) -> list[str]:
        """The generic parameters with their bounds. Those that stand for an `impl Trait` argument are left out."""
        parameters = []
        for parameter in generics["params"]:
            [(kind, inner)] = parameter["kind"].items()
            if kind == "const":
                parameters.append(f"const {parameter['name']}: {self.type(inner['type'])}")
            elif not inner.get("is_synthetic") and parameter["name"] != "'_":
                bounds = " + ".join(inner["outlives"]) if kind == "lifetime" else self.bounds(inner["bounds"])
                parameters.append(f"{parameter['name']}: {bounds}" if bounds else parameter["name"])
        return parameters

    def predicates(self, generics: Json) -> list[str]:
        predicates = [predicate["bound_predicate"] for predicate in generics["where_predicates"]]
        return [f"{self.type(predicate['type'])}: {self.bounds(predicate['bounds'])}" for predicate in predicates]


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""
