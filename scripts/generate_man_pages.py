#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes man pages and completion scripts for the programs in HOLDFAST_BIN, as they lie below /usr/share."""

import argparse
import gzip
import pathlib
import re
import subprocess

import generate_reference as reference

COMPLETIONS = {
    "bash": "bash-completion/completions/holdfast",
    "zsh": "zsh/vendor-completions/_holdfast",
    "fish": "fish/vendor_completions.d/holdfast.fish",
}
Entries = list[tuple[str, str]]


def output_of(program: str, *arguments: str) -> str:
    return subprocess.check_output([str(reference.BIN / program), *arguments], text=True)


def roff(text: str) -> str:
    """Escapes text, and sets code in bold."""
    text = text.strip().replace("\\", r"\e").replace("-", r"\-").replace("'", r"\(aq")
    text = re.sub(r"^\s*?(?=\.)", r"\\&", text, flags=re.MULTILINE)
    return re.sub(r"`([^`]*)`", r"\\fB\1\\fR", text).replace("\n\n", "\n.PP\n")


def tagged(entries: Entries) -> str:
    return "\n".join(f".TP\n\\fB{roff(tag)}\\fR\n{roff(text)}" for tag, text in entries)


def page(name: str, section: int, summary: str, parts: dict[str, str]) -> str:
    version = output_of("holdfast", "--version").split()[0]
    head = f'.TH {roff(name.upper())} {section} "" "Holdfast {version}" "Holdfast Manual"\n.ad l\n.nh\n'
    parts = {"NAME": rf"{roff(name)} \- {roff(summary)}", **parts}
    return head + "".join(f".SH {title}\n{text}\n" for title, text in parts.items() if text)


def command_page(command: str, summary: str, common_footer: str) -> str:
    text = reference.help_of("holdfast", command)
    (usage,) = re.findall(r"^Usage: (.*)", text, re.MULTILINE)
    footer = reference.footer_of(text)
    return page(f"holdfast-{command}", 1, summary, {
        "SYNOPSIS": roff(usage),
        "DESCRIPTION": roff(footer if footer != common_footer else ""),
        "OPTIONS": tagged(reference.described_arguments(text)),
        "SEE ALSO": roff("`holdfast`(1), for the options of all commands."),
    })


def daemon_page() -> str:
    options, footer = reference.daemon_options()
    described = [(name, f"{text} (default: {default})" if default else text) for name, default, text in options]
    return page("holdfastd", 8, "daemon of the Holdfast distributed lock service", {
        "SYNOPSIS": roff("holdfastd [--OPTION=VALUE ...]"),
        "OPTIONS": tagged(described),
        "NOTES": roff(footer),
        "FILES": tagged([("/etc/holdfast/holdfastd.yaml", "The configuration of the systemd service.")]),
        "SEE ALSO": roff("`holdfast`(1)"),
    })


def pages() -> dict[str, str]:
    text = reference.help_of("holdfast")
    commands, footer = reference.entries(text, "Subcommands"), reference.footer_of(text)
    overview = page("holdfast", 1, "command-line client of the Holdfast distributed lock service", {
        "SYNOPSIS": roff("holdfast [OPTIONS] COMMAND"),
        "COMMANDS": tagged([(name, f"{summary}; see `holdfast-{name}`(1)") for name, summary in commands]),
        "OPTIONS": tagged(reference.described_arguments(text)),
        "NOTES": roff(footer),
        "SEE ALSO": roff("`holdfastd`(8)"),
    })
    of_commands = {f"man1/holdfast-{name}.1": command_page(name, summary, footer) for name, summary in commands}
    return {"man1/holdfast.1": overview, "man8/holdfastd.8": daemon_page(), **of_commands}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("share", type=pathlib.Path, help="directory to write to")
    share = parser.parse_args().share
    files = {f"man/{name}.gz": gzip.compress(text.encode(), mtime=0) for name, text in pages().items()}
    files |= {name: output_of("holdfast", "completion", shell).encode() for shell, name in COMPLETIONS.items()}
    for name, content in files.items():
        (share / name).parent.mkdir(parents=True, exist_ok=True)
        (share / name).write_bytes(content)


if __name__ == "__main__":
    main()
