#!/usr/bin/env python3
"""Generates manual pages and shell completions from the executables' --help output.

Usage: reference.py PROGRAMS OUT VERSION DATE

Writes man/man1/tuttictl.1, man/man8/tuttid.8 and completions for bash, zsh and fish under OUT,
using the layout of /usr/share.
"""
import os
import re
import subprocess
import sys

OPTION = re.compile(r"^  (?:-(\w), |    )--([\w-]+)(?: (\S+))? +(.*)$")
EXIT_CODES_PAGE = "../docs/reference/exit-codes.md"
EXIT_CODE = re.compile(r"^\| (\d) \| ([^|]+) \|")


class Command:
    """A subcommand, with its name, summary, help text and options."""

    def __init__(self, name, summary, text):
        self.name = name
        self.summary = summary
        self.text = text
        self.options = [m.groups() for m in map(OPTION.match, text.splitlines()) if m]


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


def bash(commands):
    names = sorted({command.name.split()[0] for command in commands})
    lines = [
        "# Completion of tuttictl for bash.",
        "_tuttictl() {",
        '    local word=${COMP_WORDS[COMP_CWORD]} one=${COMP_WORDS[1]} list',
        '    local two="${COMP_WORDS[*]:1:2}"',
        "    if [ \"$COMP_CWORD\" -eq 1 ]; then",
        f"        list='{' '.join(names)}'",
        "    else",
        "        case $two in",
    ]
    for command in commands:
        if " " in command.name:
            lines.append(f"        '{command.name}') list='{long_options(command)}' ;;")
    lines += ["        esac", '        [ -n "$list" ] || case $one in']
    for command in commands:
        if " " not in command.name:
            lines.append(f"        {command.name}) list='{long_options(command)}' ;;")
    for name in names:
        rest = [c.name.split()[1] for c in commands if c.name.startswith(f"{name} ")]
        if rest:
            lines.append(f"        {name}) list='{' '.join(rest)}' ;;")
    lines += [
        "        esac",
        "    fi",
        '    mapfile -t COMPREPLY < <(compgen -W "$list" -- "$word")',
        "}",
        "complete -o default -F _tuttictl tuttictl",
    ]
    return "\n".join(lines) + "\n"


def long_options(command):
    return " ".join(f"--{option[1]}" for option in command.options)


def quoted(text):
    return "'" + text.replace("'", "'\\''") + "'"


def zsh(commands):
    def item(name, about):
        return quoted(name.replace(":", "\\:") + ":" + about)

    lines = ["#compdef tuttictl", "local -a list", "if (( CURRENT == 2 )); then", "  list=("]
    seen = set()
    for command in commands:
        first, *rest = command.name.split()
        if first not in seen:
            lines.append("    " + item(first, f"{first} …" if rest else command.summary))
        seen.add(first)
    lines += ["  )", "else", '  case "$words[2] $words[3]" in']
    for command in commands:
        pattern = quoted(command.name) + ("" if " " in command.name else "\\ *")
        options = " ".join(item(f"--{option[1]}", option[3]) for option in command.options)
        lines.append(f"  {pattern}) list=({options}) ;;")
    for first in sorted(seen):
        rest = [c for c in commands if c.name.startswith(f"{first} ")]
        if rest:
            words = " ".join(item(c.name.split()[1], c.summary) for c in rest)
            lines.append(f"  {quoted(first)}\\ *) list=({words}) ;;")
    lines += ["  esac", "fi", "_describe 'tuttictl' list || _files"]
    return "\n".join(lines) + "\n"


def fish(commands):
    lines = ["# Completion of tuttictl for fish."]
    seen = set()
    for command in commands:
        first, *rest = command.name.split()
        where = f"__fish_seen_subcommand_from {first}"
        if first not in seen:
            about = quoted(f"{first} …" if rest else command.summary)
            lines.append(f"complete -c tuttictl -n __fish_use_subcommand -f -a {first} -d {about}")
        seen.add(first)
        if rest:
            lines.append(
                f"complete -c tuttictl -n '{where}; and test (count (commandline -opc)) -eq 2' -f "
                f"-a {rest[0]} -d {quoted(command.summary)}"
            )
            where += f"; and __fish_seen_subcommand_from {rest[0]}"
        for letter, name, value, about in command.options:
            short = f" -s {letter}" if letter else ""
            lines.append(
                f"complete -c tuttictl -n '{where}' -l {name}{short}{' -r' if value else ''} "
                f"-d {quoted(about)}"
            )
    return "\n".join(lines) + "\n"


def main(programs, out, *context):
    ctl = commands_of(f"{programs}/tuttictl")
    daemon = [c for c in commands_of(f"{programs}/tuttid") if c.name != "version"]
    files = {
        "man/man1/tuttictl.1": page(
            "TUTTICTL", 1, "control a tutti cluster", ctl, context
        ),
        "man/man8/tuttid.8": page("TUTTID", 8, "tutti server and node agent", daemon, context),
        "bash-completion/completions/tuttictl": bash(ctl),
        "zsh/vendor-completions/_tuttictl": zsh(ctl),
        "fish/vendor_completions.d/tuttictl.fish": fish(ctl),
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
