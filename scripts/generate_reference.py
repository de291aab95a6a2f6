#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes docs/configuration.md and docs/cli.md from the help of the programs in HOLDFAST_BIN."""

import argparse
import difflib
import os
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
BIN = pathlib.Path(os.environ.get("HOLDFAST_BIN", ROOT / "build/bin"))
NOTICE = "<!-- Generated from the option definitions by `make docs`. Do not edit. -->"
SECTION = re.compile(r"^(Positionals|Options|Subcommands):\n((?:  .*\n)+)", re.MULTILINE)


def help_of(program: str, *command: str) -> str:
    clean = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}
    return subprocess.check_output([str(BIN / program), *command, "--help"], text=True, env=clean)


def prose(text: str) -> str:
    """Puts flags and variables in code font."""
    return re.sub(r"`[^`]*`|(--[a-z][\w=-]*|HOLDFAST_\w+)", lambda m: f"`{m[1]}`" if m[1] else m[0], text.strip())


def table(header: list[str], rows: list[list[str]]) -> str:
    lines = [header, ["---"] * len(header), *rows] if rows else []
    return "\n".join("| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in lines)


def page(*blocks: str) -> str:
    return "\n\n".join(filter(None, blocks)) + "\n"


def daemon_options() -> tuple[list[tuple[str, str, str]], str]:
    """The name, default and description of each option, and the text that follows them."""
    text = help_of("holdfastd")
    options = list(re.finditer(r"^  (--\S+) +(.*?)(?: \[(\S+)\])?$", text, re.MULTILINE))
    return [(option[1], option[3] or "", option[2]) for option in options], text[options[-1].end() :]


def configuration() -> str:
    options, footer = daemon_options()
    rows = [[f"`{name}`", f"`{default}`" if default else "", prose(text)] for name, default, text in options]
    return page("# Configuration of holdfastd", NOTICE, table(["Option", "Default", "Description"], rows), prose(footer))


def entries(text: str, *sections: str) -> list[tuple[str, str]]:
    """The names and descriptions in sections of CLI11's help, whose descriptions start in column 30."""
    found = []
    for title, body in SECTION.findall(text):
        for entry in re.findall(r"^  \S.*\n(?:   .*\n)*", body, re.MULTILINE) if title in sections else []:
            name, description = entry.split("\n", 1) if entry.count("\n") > 1 else (entry[:30], entry[30:])
            found.append((" ".join(name.split()), " ".join(description.split())))
    return found


def footer_of(text: str) -> str:
    return SECTION.split(text)[-1]


def described_arguments(text: str) -> list[tuple[str, str]]:
    rows = []
    for name, description in entries(text, "Positionals", "Options"):
        if "--help" in name:
            continue
        notes = ["required"] if "REQUIRED" in name else []
        notes += re.findall(r"Env:(\w+)", name)
        usage = re.split(r" ?(?:REQUIRED|\(Env:|Excludes:|Needs:|\.\.\.)", name)[0]
        rows.append((usage, "; ".join([description, *notes])))
    return rows


def arguments(text: str) -> list[str]:
    """A command's table of arguments, and the text that follows it."""
    rows = [[f"`{usage}`", prose(description)] for usage, description in described_arguments(text)]
    return [table(["Argument", "Description"], rows), prose(footer_of(text))]


def cli() -> str:
    text = help_of("holdfast")
    usage = "Usage: `holdfast [OPTIONS] COMMAND`. These options apply to every command."
    blocks = ["# CLI reference", NOTICE, usage, *arguments(text)]
    footer = blocks[-1]
    for command, summary in entries(text, "Subcommands"):
        blocks += [f"## holdfast {command}", prose(f"{summary[0].upper()}{summary[1:]}.")]
        blocks += [block for block in arguments(help_of("holdfast", command)) if block != footer]
    return page(*blocks)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="fail if a page is out of date, and write nothing")
    check = parser.parse_args().check
    for name, text in {"docs/configuration.md": configuration(), "docs/cli.md": cli()}.items():
        if not check:
            (ROOT / name).write_text(text, encoding="utf-8")
        elif (old := (ROOT / name).read_text(encoding="utf-8")) != text:
            sys.stderr.writelines(difflib.unified_diff(old.splitlines(True), text.splitlines(True)))
            sys.exit(f"{name} is out of date: run `make docs`")


if __name__ == "__main__":
    main()
