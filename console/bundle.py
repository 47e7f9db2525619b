#!/usr/bin/env python3
"""Bundles the console, checks its size and writes it as the C array of console/assets.h.

Usage: bundle.py ESBUILD DIRECTORY OUTPUT.c

main.tsx becomes /index.html, and each NAME.frame.ts becomes /assets/NAME.html, a document for an
iframe. DIRECTORY receives the uncompressed files, sizes.json and licences.txt. The output is
reproducible.
"""
import glob
import gzip
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys

SOURCE = os.path.dirname(os.path.abspath(__file__))
MODULES = "/usr/share/nodejs"
FIRST_LOAD_MAX = 120_000  # compressed bytes, with the chunks of FIRST_PAGE
TOTAL_MAX = 400_000
FIRST_PAGE = "pages/overview/"
# The Debian package whose copyright file covers each module that may be bundled.
PACKAGES = {"react": "node-react", "react-dom": "node-react-dom", "scheduler": "node-react",
            "codemirror": "libjs-codemirror", "xterm": "node-xterm",
            "xterm-addon-fit": "node-xterm"}  # fmt: skip
TYPES = {".js": "text/javascript", ".css": "text/css", ".html": "text/html",
         ".svg": "image/svg+xml", ".txt": "text/plain"}  # fmt: skip
DOCUMENT = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{title}</title>
{head}
<body><div id="root"></div><noscript>The tutti console requires JavaScript.</noscript></body>
</html>
"""


def read(path):
    with open(path, "rb") as handle:
        return handle.read()


def write(path, text):
    with open(path, "w", encoding="utf-8") as handle:
        handle.write(text)


def compress(data):
    return gzip.compress(data, 9, mtime=0)


class Bundle:
    """The outputs of esbuild for one entry point."""

    def __init__(self, esbuild, entry, directory):
        report, config = f"{directory}/meta.json", f"{directory}/tsconfig.json"
        write(config, "{}")  # the paths of console/tsconfig.json lead to type declarations
        done = subprocess.run(
            [esbuild, entry, "--bundle", "--minify", "--splitting", "--format=esm",
             "--target=es2022", "--jsx=automatic", f"--tsconfig={config}", "--charset=utf8",
             "--preserve-symlinks", '--define:process.env.NODE_ENV="production"',
             "--legal-comments=none", "--entry-names=[name]-[hash]", "--chunk-names=[name]-[hash]",
             f"--outdir={directory}", f"--metafile={report}", "--log-level=warning"],
            cwd=SOURCE, env=dict(os.environ, NODE_PATH=MODULES), check=False,
        )  # fmt: skip
        if done.returncode:
            sys.exit(done.returncode)
        meta = json.loads(read(report))
        self.inputs = list(meta["inputs"])
        self.outputs = {os.path.basename(path): one for path, one in meta["outputs"].items()}
        self.script = next(n for n, one in self.outputs.items() if one.get("entryPoint") == entry)
        # The entry's style sheet also contains the rules of the chunks that load on demand.
        style = self.outputs[self.script].get("cssBundle")
        self.styles = [os.path.basename(style)] if style else []
        names = [name for name in self.outputs if name.endswith(".js")] + self.styles
        self.files = {f"/assets/{name}": read(f"{directory}/{name}") for name in names}

    def closure(self, names):
        """Returns the scripts and those that they import statically."""
        found = list(names)
        for name in found:
            imports = [one for one in self.outputs[name]["imports"] if "dynamic" not in one["kind"]]
            found += sorted({os.path.basename(one["path"]) for one in imports} - set(found))
        return found

    def document(self, title, head=()):
        tags = [*head, *(f'<link rel="stylesheet" href="/assets/{name}">' for name in self.styles)]
        tags += [f'<link rel="modulepreload" href="/assets/{name}">'
                 for name in self.closure([self.script])[1:]]  # fmt: skip
        tags.append(f'<script type="module" src="/assets/{self.script}"></script>')
        return DOCUMENT.format(title=title, head="\n".join(tags)).encode()

    def first_load(self):
        page = [name for name, one in self.outputs.items()
                if one.get("entryPoint", "").startswith(FIRST_PAGE)]  # fmt: skip
        return [f"/assets/{name}" for name in self.closure([self.script, *page]) + self.styles]


def licences(inputs):
    """Returns the copyright files of the bundled modules. Exits if a module is not listed."""
    modules = {match[1] for path in inputs if (match := re.search(r"nodejs/([^/]+)/", path))}
    text = b""
    for module in sorted(modules):
        if module not in PACKAGES:
            sys.exit(f"console: list the module {module} in bundle.py and docs/dependencies.md")
    for package in sorted({PACKAGES[module] for module in modules}):
        text += f"==== {package}\n\n".encode() + read(f"/usr/share/doc/{package}/copyright") + b"\n"
    return text


def hashed(name, data):
    stem, extension = os.path.splitext(name)
    return f"/assets/{stem}-{hashlib.sha256(data).hexdigest()[:8].upper()}{extension}"


def collect(esbuild, directory):
    """Returns {URL path: content} and the paths of the first load."""
    main = Bundle(esbuild, "main.tsx", directory)
    files, inputs = dict(main.files), list(main.inputs)
    for entry in sorted(glob.glob("**/*.frame.ts", root_dir=SOURCE, recursive=True)):
        frame, name = Bundle(esbuild, entry, directory), os.path.basename(entry).split(".")[0]
        files.update({**frame.files, f"/assets/{name}.html": frame.document(name.capitalize())})
        inputs += frame.inputs
    head, notices = [], licences(inputs)
    write(f"{directory}/licences.txt", notices.decode())
    for relation, name, data in (("icon", "icon.svg", read(f"{SOURCE}/icon.svg")),
                                 ("license", "licences.txt", notices)):  # fmt: skip
        files[hashed(name, data)] = data
        head.append(f'<link rel="{relation}" href="{hashed(name, data)}">')
    files["/index.html"] = main.document("tutti", head)
    return files, ["/index.html", *main.first_load()]


def check_budgets(sizes):
    """Exits if the compressed sizes exceed a budget."""
    for name, limit in (("firstLoad", FIRST_LOAD_MAX), ("total", TOTAL_MAX)):
        if sizes[name] > limit:
            sys.exit(f"console: {name} is {sizes[name]} compressed bytes, at most {limit}; "
                     "load more code on demand with lazy(), or remove some")  # fmt: skip


def c_source(stored):
    lines = ["/* Generated by console/bundle.py. Do not edit. */", '#include "console/assets.h"']
    rows = []
    for index, (path, data) in enumerate(sorted(stored.items())):
        lines.append(f"static const unsigned char file_{index}[] = {{")
        lines += [",".join(map(str, data[at : at + 32])) + "," for at in range(0, len(data), 32)]
        lines.append("};")
        is_html = path.endswith(".html")
        flags = [not is_html, not is_html, is_html and path != "/index.html"]
        rows.append(f'{{"{path}", "{TYPES[os.path.splitext(path)[1]]}; charset=utf-8", '
                    f"file_{index}, {len(data)}, {json.dumps(flags)[1:-1]}}},")  # fmt: skip
    lines += ["const struct tt_console_asset console_assets[] = {", *rows, "};"]
    return "\n".join([*lines, f"const size_t console_assets_count = {len(rows)};\n"])


def main():
    esbuild, directory, output = sys.argv[1:]
    shutil.rmtree(directory, ignore_errors=True)
    os.makedirs(directory)
    os.makedirs(os.path.dirname(output), exist_ok=True)
    files, first = collect(esbuild, os.path.abspath(directory))
    stored = {path: data if path.endswith(".html") else compress(data)
              for path, data in files.items()}  # fmt: skip
    sizes = {"firstLoad": sum(len(stored[path]) for path in first),
             "total": sum(map(len, stored.values()))}  # fmt: skip
    check_budgets(sizes)
    write(f"{directory}/sizes.json", json.dumps(sizes))
    write(output, c_source(stored))


if __name__ == "__main__":
    main()
