#!/usr/bin/env python3
"""Writes the consumer of a release, or checks that no type without a consumer is exhaustive. See README.md."""

import argparse
import re
import subprocess
import tomllib
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from released_api import RELEASED_CRATES, Api, Item, Json, Key, Spelling, angled, document

FOLDER = Path(__file__).resolve().parent
# A consumer has each of these modules whole or not at all, because their items need each other.
TRAIT_MODULES = {"traits_minimal": "only the required methods", "traits_complete": "all methods"}
# Traits that are unstable, or that come and go with private fields and that hardly any program asks for.
IGNORED_TRAITS = {"Drop", "Freeze", "RefUnwindSafe", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin", "UnwindSafe"}
# rustdoc lists no implementations for a type that its crate does not export.
TRAITS_OF_NAMELESS = {"Sleep": "Future<Output = ()> + 'static"}

MANIFEST = """\
[package]
name = "squall-consumer-{dashed}"
description = "Uses what release {version} adds to the Rust API, so that a break of it fails to compile"
version = "{version}"
edition = "2024"
license.workspace = true
publish = false

# It is only type-checked.
[lib]
test = false
doctest = false
bench = false
doc = false

[dependencies]
{dependencies}
"""

LIBRARY = """\
//! A program that uses what release {version} adds to the Rust API. `compatibility/freeze.py` wrote it.
//! Do not edit it: if it fails to compile, the programs of users do, too.
#![forbid(unsafe_code)]
#![allow(warnings, clippy::all, reason = "it is frozen, so it follows neither deprecations nor lints")]

{modules}

/// Stands for a value of exactly this type. Nothing here is ever run.
fn any<T>() -> T {{
    loop {{}}
}}
"""

STUB = """\
#[derive(Clone)]
struct {name};

impl tokio::io::AsyncRead for {name} {{
    fn poll_read(self: std::pin::Pin<&mut Self>, _: &mut std::task::Context<'_>, _: &mut tokio::io::ReadBuf<'_>)
        -> std::task::Poll<std::io::Result<()>> {{ any() }}
}}

impl tokio::io::AsyncWrite for {name} {{
    fn poll_write(self: std::pin::Pin<&mut Self>, _: &mut std::task::Context<'_>, _: &[u8])
        -> std::task::Poll<std::io::Result<usize>> {{ any() }}
    fn poll_flush(self: std::pin::Pin<&mut Self>, _: &mut std::task::Context<'_>)
        -> std::task::Poll<std::io::Result<()>> {{ any() }}
    fn poll_shutdown(self: std::pin::Pin<&mut Self>, _: &mut std::task::Context<'_>)
        -> std::task::Poll<std::io::Result<()>> {{ any() }}
}}"""


def function(name: str, parameters: list[str], signature: str, predicates: list[str], body: str) -> str:
    lifetimes_first = sorted(parameters, key=lambda parameter: not parameter.startswith("'"))
    where = f" where {', '.join(predicates)}" if predicates else ""
    return f"fn {name}{angled(lifetimes_first)}{signature}{where} {{ {body} }}"


def binding(kind: str, value: str) -> str:
    """A `let` cannot have an `impl Trait` as its type."""
    return f"let _ = {value};" if "impl " in kind else f"let _: {kind} = {value};"


def keys_in(item: Item, node: Json) -> Iterator[Key]:
    """The types and traits that are named anywhere in this part of the item's JSON."""
    if isinstance(node, dict):
        if "path" in node and "id" in node:
            yield item.key_of(node["id"])
        node = list(node.values())
    if isinstance(node, list):
        for part in node:
            yield from keys_in(item, part)


def names_of(parameters: list[str]) -> list[str]:
    return [parameter.removeprefix("const ").split(":")[0] for parameter in parameters]


class Consumer:
    """Writes the uses of each reached item, as functions that compile only while the item keeps its form."""

    def __init__(self, api: Api) -> None:
        self.api = api
        self.counts: Counter[str] = Counter()
        self.taken_names: Counter[str] = Counter()

    def unique(self, *words: str) -> str:
        name = re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", "_".join(words)).lower()
        self.taken_names[name] += 1
        return name if self.taken_names[name] == 1 else f"{name}_{self.taken_names[name]}"

    def uses_of(self, key: Key) -> Iterator[str]:
        item = self.api.items[key]
        path = self.api.name_of(key)
        if path is None:
            self.counts["type without a name"] += 1
            yield self.uses_of_nameless(key)
            return
        spelling = Spelling(self.api, item)
        self.counts[f"exhaustive {item.kind}" if item.is_exhaustive() else item.kind] += 1
        if item.kind == "function":
            yield self.call(self.unique("call", item.name), path, item, spelling, [], [])
        elif item.kind in ("constant", "static"):
            yield self.constant(self.unique("read", item.name), path, item, spelling, [])
        elif item.kind == "type_alias":
            parameters = spelling.parameters(item.inner["generics"])
            target = spelling.type(item.inner["type"])
            # An alias needs no bounds, but the type behind it may. Its default arguments meet them.
            has_defaults = any(it["kind"].get("type", {}).get("default") for it in item.inner["generics"]["params"])
            if has_defaults:
                for parameter in item.inner["generics"]["params"]:
                    default = spelling.type(parameter["kind"]["type"]["default"])
                    target = re.sub(rf"\b{parameter['name']}\b(?!::)", default, target)
                parameters = []
            signature = f"(it: {path}{angled(names_of(parameters))}) -> {target}"
            yield function(self.unique("alias", item.name), parameters, signature, [], "it")
        elif item.kind == "trait":
            yield from self.uses_of_trait(path, item)
        else:
            yield from self.shape(path, item)
            yield from self.traits_of_type(item)
            for block, member in self.api.members(key):
                owner = spelling.type(block.inner["for"])
                within = Spelling(self.api, item, owner)
                parameters = within.parameters(block.inner["generics"])
                name = self.unique(item.name, member.name)
                callee = f"<{owner}>::{member.name}" if "<" in owner else f"{owner}::{member.name}"
                if member.kind == "function":
                    self.counts["method"] += 1
                    predicates = within.predicates(block.inner["generics"])
                    yield self.call(name, callee, member, within, parameters, predicates)
                else:
                    self.counts["associated constant"] += 1
                    yield self.constant(name, callee, member, within, parameters)

    def uses_of_nameless(self, key: Key) -> str:
        """A type that no crate exports cannot be built or matched, but a field or method can give a value of it."""
        item = self.api.items[key]
        source, node, value = next(it for it in self.sources() if key in keys_in(it[0], it[1]))
        spelling = Spelling(self.api, source)
        spelling.nameless = "T"
        lines = [f"fn find<T>(_: {spelling.type(node)}) -> T {{ any() }}", f"let it = find({value});"]
        spelling = Spelling(self.api, item, "_")
        if item.kind == "struct":
            lines += [f"let _: {spelling.type(field.inner)} = it.{field.name};" for field in item.fields()[0]]
        if bounds := TRAITS_OF_NAMELESS.get(item.name):
            lines.append(f"fn accept(_: impl {bounds}) {{}} accept(it);")
        return function(self.unique("nameless", item.name), [], "()", [], " ".join(lines))

    def sources(self) -> Iterator[tuple[Item, Json, str]]:
        """The type of each field and method result of the named structs, with an expression of that type."""
        for key in sorted(self.api.reached):
            item = self.api.items[key]
            path = self.api.name_of(key)
            if path and item.kind == "struct":
                for field in item.fields()[0]:
                    yield item, field.inner, f"any::<{path}>().{field.name}"
                for _, member in self.api.members(key):
                    if member.kind == "function":
                        arguments = ", ".join("any()" for _ in member.inner["sig"]["inputs"])
                        yield item, member.inner["sig"]["output"], f"{path}::{member.name}({arguments})"

    def constant(self, name: str, path: str, item: Item, spelling: Spelling, parameters: list[str]) -> str:
        return function(name, parameters, "()", [], f"let _: {spelling.type(item.inner['type'])} = {path};")

    def call(
        self, name: str, callee: str, item: Item, spelling: Spelling, parameters: list[str], predicates: list[str]
    ) -> str:
        """A function with the released signature, which passes its arguments on."""
        inputs = item.inner["sig"]["inputs"]
        arguments = [
            "this" if given == "self" else given.lstrip("_") if re.fullmatch(r"_?[a-z]\w*", given) else f"input_{index}"
            for index, (given, _) in enumerate(inputs)
        ]
        types = [spelling.type(node) for _, node in inputs]
        output = spelling.output(item.inner["sig"]["output"])
        own_parameters = spelling.parameters(item.inner["generics"])
        parameters = parameters + own_parameters
        # A method's result borrows from `self` unless it says otherwise. A free function has to name that lifetime.
        is_elided = re.search(r"&(?!')|'_", output)
        if arguments[:1] == ["this"] and re.match(r"&(?!')", types[0]) and is_elided:
            types[0] = "&'this " + types[0][1:]
            output = re.sub(r"&(?!')", "&'this ", output).replace("'_", "'this")
            parameters = ["'this", *parameters]
        explicit = angled([it for it in names_of(own_parameters) if not it.startswith("'")])
        body = f"{callee}{'::' if explicit else ''}{explicit}({', '.join(arguments)})"
        if item.inner["header"]["is_async"]:
            body += ".await"
        if re.search(r"(?<![\w'])_\b", output):
            # A signature cannot leave a type without a name to inference.
            body = binding(output.removeprefix(" -> "), body)
            output = ""
        signature = f"({', '.join(f'{a}: {t}' for a, t in zip(arguments, types, strict=True))}){output}"
        predicates = predicates + spelling.predicates(item.inner["generics"])
        if item.inner["header"]["is_async"]:
            return "async " + function(name, parameters, signature, predicates, body)
        qualifier = "const " if item.inner["header"]["is_const"] else ""
        return qualifier + function(name, parameters, signature, predicates, body)

    def shape(self, path: str, item: Item) -> Iterator[str]:
        """Builds the struct or each variant from all its fields, and matches all variants.

        Users cannot write a literal or a match of a type that no released crate exports, so such a type may grow.
        """
        is_exported = path.split("::")[0] in RELEASED_CRATES
        is_exhaustive = is_exported and item.is_exhaustive()
        parameters = Spelling(self.api, item).parameters(item.inner["generics"])
        whole = path + angled(names_of(parameters))
        spelling = Spelling(self.api, item, whole)

        def use_fields(constructor: str, shape: Item) -> str:
            fields, has_only_public_fields = shape.fields()
            is_complete = is_exported and has_only_public_fields
            types = {field.name: spelling.type(field.inner) for field in fields}
            if not is_complete and shape.kind == "struct":
                return " ".join(f"let _: {kind} = it.{name};" for name, kind in types.items())
            if not is_complete:
                checks = (
                    f"if let {constructor} {{ {n}: field, .. }} = it {{ let _: &{t} = field; }}"
                    for n, t in types.items()
                )
                return " ".join(checks)
            form = shape.inner["kind"]
            if isinstance(form, str):
                value = constructor
            elif "tuple" in form:
                value = f"{constructor}({', '.join(f'any::<{kind}>()' for kind in types.values())})"
            else:
                value = f"{constructor} {{ {', '.join(f'{name}: any::<{kind}>()' for name, kind in types.items())} }}"
            return f"let _: {whole} = {value};"

        def check(prefix: str, body: str) -> str:
            predicates = spelling.predicates(item.inner["generics"])
            return function(self.unique(prefix, item.name), parameters, f"(it: &{whole})", predicates, body)

        # The check for new exhaustive types looks for this comment.
        heading = f"/// `{path}` is exhaustive.\n" if is_exhaustive else ""
        if item.kind == "enum":
            variants = item.children(item.inner["variants"])
            arms = [f"{path}::{variant.name} {{ .. }} => {{}}" for variant in variants]
            arms += [] if is_exhaustive else ["_ => {}"]
            yield heading + check("match", f"match *it {{ {' '.join(arms)} }}")
            yield check("variants_of", " ".join(use_fields(f"{path}::{it.name}", it) for it in variants))
        elif body := use_fields(path, item):
            yield heading + check("fields_of", body)
        defaults = [it["kind"].get("type", {}).get("default") for it in item.inner["generics"]["params"]]
        if defaults and all(defaults):
            signature = f"(it: {path}) -> {path}{angled([spelling.type(default) for default in defaults])}"
            yield function(self.unique("defaults_of", item.name), [], signature, [], "it")

    def traits_of_type(self, item: Item) -> Iterator[str]:
        """Returns the type as `impl Trait`, in one function for all traits that it implements under equal bounds."""
        groups: dict[tuple[str, tuple[str, ...], tuple[str, ...]], list[str]] = {}
        for block in item.implementations():
            trait = block.inner["trait"]
            if not trait or block.inner["is_negative"]:
                continue
            key = item.key_of(trait["id"])
            generics = block.inner["generics"]
            # rustdoc states the bounds of an automatic trait in terms of private fields.
            is_conditional = block.inner["is_synthetic"] and any("type" in it["kind"] for it in generics["params"])
            if not self.is_reached(item, block.inner) or key[-1] in IGNORED_TRAITS or is_conditional:
                continue
            owner = Spelling(self.api, item).type(block.inner["for"])
            spelling = Spelling(self.api, item, owner)
            members = block.children(block.inner["items"])
            types = [f"{it.name} = {spelling.type(it.inner['type'])}" for it in members if it.kind == "assoc_type"]
            group = (owner, tuple(spelling.parameters(generics)), tuple(spelling.predicates(generics)))
            groups.setdefault(group, []).append(spelling.path(trait, types))
            self.counts["trait of a type"] += 1
        for (owner, parameters, predicates), traits in groups.items():
            signature = f"(it: {owner}) -> impl {' + '.join(sorted(traits))}"
            yield function(self.unique("traits_of", item.name), list(parameters), signature, list(predicates), "it")

    def is_reached(self, item: Item, node: Json) -> bool:
        """Whether a program can reach and name all of Squall's types in this part of the item's JSON."""
        ours = (key for key in keys_in(item, node) if not key or key[0].startswith("squall_"))
        return all(key in self.api.reached and key in self.api.names for key in ours)

    def uses_of_trait(self, path: str, item: Item) -> Iterator[str]:
        """Uses the trait as generic code does."""
        spelling = Spelling(self.api, item, "This")
        parameters = [f"This: {path}"]
        if item.inner["is_dyn_compatible"] and not any(it.kind == "assoc_type" for it in members_of(item)):
            yield function(self.unique("dyn", item.name), [], f"(it: &dyn {path})", [], "")
        if item.inner["bounds"]:
            signature = f"(it: This) -> impl Sized + {spelling.bounds(item.inner['bounds'])}"
            yield function(self.unique("bounds_of", item.name), parameters, signature, [], "it")
        for member in members_of(item):
            name = self.unique(item.name, member.name)
            callee = f"<This as {path}>::{member.name}"
            if member.kind == "function":
                self.counts["method of a trait"] += 1
                yield self.call(name, callee, member, spelling, parameters, [])
            elif member.kind == "assoc_const":
                yield self.constant(name, callee, member, spelling, parameters)
            elif member.inner["bounds"]:
                signature = f"(it: {callee}) -> impl Sized + {spelling.bounds(member.inner['bounds'])}"
                yield function(name, parameters, signature, [], "it")

    def implementations(self, stub: str, has_provided: bool) -> Iterator[str]:
        """Implements each trait for one type, with or without the methods that the trait provides."""
        yield STUB.format(name=stub)
        for key in sorted(self.api.reached):
            item = self.api.items[key]
            if item.kind != "trait":
                continue
            # A trait that is implemented for all types, as the old names are, cannot be implemented again.
            if any("generic" in block.inner["for"] for block in item.children(item.inner["implementations"])):
                continue
            members = [it for it in members_of(item) if has_provided or not it.inner.get("has_body")]
            body = "\n".join(self.stub_member(member, stub) for member in members)
            yield f"impl {self.api.name_of(key)} for {stub} {{ {body} }}"

    def stub_member(self, member: Item, stub: str) -> str:
        spelling = Spelling(self.api, member)
        if member.kind == "assoc_type":
            return f"type {member.name} = {stub};"
        if member.kind == "assoc_const":
            return f"const {member.name}: {spelling.type(member.inner['type'])} = panic!();"
        inputs = [
            f"{'self' if name == 'self' else '_'}: {spelling.type(it)}" for name, it in member.inner["sig"]["inputs"]
        ]
        output = spelling.output(member.inner["sig"]["output"])
        signature = re.sub(r"^\(self: (&|&mut |)Self\b", r"(\1self", f"({', '.join(inputs)}){output}")
        body = "std::future::pending()" if output.startswith(" -> impl Future") else "any()"
        generics = member.inner["generics"]
        text = function(member.name, spelling.parameters(generics), signature, spelling.predicates(generics), body)
        return f"async {text}" if member.inner["header"]["is_async"] else text


def members_of(trait: Item) -> list[Item]:
    return trait.children(trait.inner["items"])


def formatted(source: str) -> str:
    command = ["rustfmt", "--config-path", str(FOLDER.parent)]
    return subprocess.run(command, input=source, stdout=subprocess.PIPE, text=True, check=True).stdout


def items_in(source: str) -> list[str]:
    """The functions and the imports of exported paths in formatted source."""
    items = []
    for block in re.sub(r"^//[! ].*\n", "", source, flags=re.MULTILINE).strip().split("\n\n"):
        items += block.splitlines() if block.startswith("use ") else [block]
    return [item for item in items if item != "use crate::any;"]


def module_text(subject: str, body: str) -> str:
    imports = "use crate::any;\n\n" if re.search(r"\bany(::<|\()", body) else ""
    return f"//! {subject}.\n\n{imports}{body.strip()}\n"


def without_frozen_items(modules: dict[str, str]) -> dict[str, str]:
    """The text of each module, less what an earlier consumer has word for word, and so checks already."""
    earlier = [file.read_text() for file in FOLDER.glob("v*/src/*.rs")]
    frozen = {item for text in earlier for item in items_in(text)}
    files = {}
    for module, source in modules.items():
        items = items_in(source)
        added = [item for item in items if item not in frozen]
        if not added:
            continue
        if module in TRAIT_MODULES:
            subject = f"A program's own type that implements {TRAIT_MODULES[module]} of each trait"
            files[module] = module_text(subject, "\n\n".join(items))
        elif module == "exports":
            files[module] = module_text("The paths that this release exports for the first time", "\n".join(added))
        else:
            subject = f"The reachable items of `squall-{module.replace('_', '-')}` that are new in this release"
            files[module] = module_text(subject, "\n\n".join(added))
    return files


def write_crate(version: str, modules: dict[str, str], libraries: list[str]) -> None:
    """Writes a consumer from formatted modules. It depends on those of `libraries` that it names."""
    folder = FOLDER / f"v{version.replace('.', '_')}"
    if folder.exists():
        raise SystemExit(f"{folder} exists, and a consumer is never written again")
    files = without_frozen_items(modules)
    used = set(re.findall(r"(?<![:\w])(\w+)::", "".join(files.values()))) | set(RELEASED_CRATES)
    dependencies = [name for name in sorted(libraries) if name.replace("-", "_") in used]
    declarations = "\n".join(f"mod {module};" for module in files)
    files["lib"] = formatted(LIBRARY.format(version=version, modules=declarations))
    (folder / "src").mkdir(parents=True)
    for module, text in files.items():
        (folder / "src" / f"{module}.rs").write_text(text)
    lines = "\n".join(f"{name}.workspace = true" for name in dependencies)
    text = MANIFEST.format(version=version, dashed=version.replace(".", "-"), dependencies=lines)
    (folder / "Cargo.toml").write_text(text)


def write_consumer(api: Api, workspace: Path) -> None:
    manifest = tomllib.loads((workspace / "Cargo.toml").read_text())["workspace"]
    version = manifest["package"]["version"]
    consumer = Consumer(api)
    modules = {"exports": formatted("\n".join(f"use {path} as _;" for path, _ in api.exports))}
    for crate in sorted({key[0] for key in api.reached}):
        blocks = [block for key in sorted(api.reached) if key[0] == crate for block in consumer.uses_of(key)]
        modules[crate.removeprefix("squall_")] = formatted("\n\n".join(blocks))
    # A new required method breaks the first implementation, and a changed provided method the second.
    for stub in ("Minimal", "Complete"):
        blocks = list(consumer.implementations(stub, has_provided=stub == "Complete"))
        modules[f"traits_{stub.lower()}"] = formatted("\n\n".join(blocks))
    write_crate(version, modules, list(manifest["dependencies"]))
    print(f"{version}: {len(api.exports)} exported paths")
    for what, count in sorted(consumer.counts.items()):
        print(f"{count:6} {what}")


def check_new_types(api: Api) -> None:
    sources = "".join(file.read_text() for file in FOLDER.glob("*/src/*.rs"))
    # A type may get a shorter path later, so the paths of its own crate count, too.
    frozen = set(re.findall(r"^/// `(\S+)` is exhaustive\.$", sources, flags=re.MULTILINE))
    known = {key for path, key in api.all_paths if path in frozen}
    exported = {key for _, key in api.exports if key in api.items}
    found = [key for key in sorted(exported - known) if api.items[key].is_exhaustive()]
    if found:
        lines = (f"{'::'.join(key)} is new and exhaustive: add #[non_exhaustive], so that it can grow" for key in found)
        raise SystemExit("\n".join(lines))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("action", choices=["write", "check"])
    parser.add_argument("--workspace", type=Path, default=FOLDER.parent, help="the sources; default: this checkout")
    parser.add_argument("--json", type=Path, help="a folder with rustdoc's JSON of these sources, to use it again")
    arguments = parser.parse_args()
    workspace = arguments.workspace.resolve()
    api = Api(arguments.json or document(workspace))
    if arguments.action == "write":
        write_consumer(api, workspace)
    else:
        check_new_types(api)


if __name__ == "__main__":
    main()
