/* The registry of tuttictl commands: lookup by name and the listings that help prints.
 *
 * Ownership: commands are static.
 * Thread: any.
 * Errors: none. */
#ifndef CTL_COMMANDS_H
#define CTL_COMMANDS_H

#include <stdio.h>

#include "ctl/common/command.h"

/* Returns the command whose name or alias is the first one or two entries of `argv`, which excludes
 * the executable name, and stores their number in *ret_used. A two-word match takes precedence.
 * Returns NULL, leaving *ret_used unchanged, if no command matches. */
const struct ctl_command *ctl_commands_find(int argc, char **argv, int *ret_used);
/* Returns the command at `index` in the order of the help, or NULL after the last one. */
const struct ctl_command *ctl_commands_at(size_t index);
/* Prints the shell completions of the last entry of `argv`, which excludes the executable name, to
 * standard output: one candidate per line, then ":0" to complete file names or ":4" not to. May
 * block on requests to the cluster for resource types and object names; ignores failures. */
void ctl_commands_complete(int argc, char **argv);
/* Prints all commands by section. */
void ctl_commands_print(FILE *out);
/* Returns the number of subcommands of `word`, such as "pki", and prints them to `out` unless that
 * is NULL. */
size_t ctl_commands_family(const char *word, FILE *out);

#endif
