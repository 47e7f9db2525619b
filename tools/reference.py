#!/usr/bin/env python3
"""Generates manual pages from the executables' --help output, and installs the shell completions.

Usage: reference.py PROGRAMS OUT VERSION DATE

Writes man/man1/tuttictl.1, man/man8/tuttid.8 and completions for bash, zsh and fish under OUT,
using the layout of /usr/share.
"""
import os
import re
import subprocess
import sys

EXIT_CODES_PAGE = "../docs/reference/exit-codes.md"
EXIT_CODE = re.compile(r"^\| (\d) \| ([^|]+) \|")


class Command:
    """A subcommand, with its name, summary and help text."""

    def __init__(self, name, summary, text):
        self.name = name
        self.summary = summary
        self.text = text


def help_of(program, *words):
    done = subprocess.run(
        [program, *words, "--help"], capture_output=True, text=True, check=True, timeout=60
    )
    return done.stdout


def commands_of(program):
    """Returns the subcommands that an executable's help lists, in lines such as "  pki init
    SUMMARY" or "  tuttid server ...   SUMMARY".
    """
    commands = []
    for line in help_of(program).splitlines():
        match = re.match(r"^  (?:tuttid )?([a-z][a-z-]*(?: [a-z-]+)?)(?: …)?  +(.+)$", line)
        if match:
            name, summary = match.groups()
            commands.append(Command(name, summary, help_of(program, *name.split())))
    assert commands, f"{program} --help lists no commands"
    return commands


def exit_codes():
    path = os.path.join(os.path.dirname(os.path.abspath(__file__)), EXIT_CODES_PAGE)
    with open(path, encoding="utf-8") as handle:
        found = [match.groups() for match in map(EXIT_CODE.match, handle) if match]
    assert found, f"{path} has no table of exit codes"
    return found


# ---- manual pages ----


def roff(text):
    lines = text.replace("\\", "\\e").replace("-", "\\-").splitlines()
    return "\n".join("\\&" + line if line[:1] in (".", "'") else line for line in lines)


def page(title, section, about, commands, context):
    version, date = context
    name = title.lower()
    out = [
        f'.TH {title} {section} "{date}" "tutti {version}"',
        f".SH NAME\n{name} \\- {about}",
        f".SH SYNOPSIS\n.B {name}\n.I COMMAND\n[\\fIOPTIONS\\fR]",
        ".SH COMMANDS",
    ]
    for command in commands:
        out.append(f".SS {command.name}\n.nf\n{roff(command.text.strip())}\n.fi")
    if name == "tuttictl":
        out.append(".SH EXIT STATUS")
        out += [f".TP\n.B {code}\n{roff(meaning)}" for code, meaning in exit_codes()]
    out.append(".SH SEE ALSO\n.BR " + ("tuttid (8)" if name == "tuttictl" else "tuttictl (1)"))
    return "\n".join(out) + "\n"


# ---- completions ----


def completion(program, shell):
    done = subprocess.run(
        [program, "completion", shell], capture_output=True, text=True, check=True, timeout=60
    )
    return done.stdout


def main(programs, out, *context):
    tuttictl = f"{programs}/tuttictl"
    ctl = commands_of(tuttictl)
    daemon = [c for c in commands_of(f"{programs}/tuttid") if c.name != "version"]
    files = {
        "man/man1/tuttictl.1": page(
            "TUTTICTL", 1, "control a tutti cluster", ctl, context
        ),
        "man/man8/tuttid.8": page("TUTTID", 8, "tutti server and node agent", daemon, context),
        "bash-completion/completions/tuttictl": completion(tuttictl, "bash"),
        "zsh/vendor-completions/_tuttictl": completion(tuttictl, "zsh"),
        "fish/vendor_completions.d/tuttictl.fish": completion(tuttictl, "fish"),
    }
    for name, text in files.items():
        path = os.path.join(out, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as handle:
            handle.write(text)


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    main(*sys.argv[1:])
