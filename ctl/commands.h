/* The registry of tuttictl commands: lookup by name and the listings that help prints.
 *
 * Ownership: commands are static.
 * Thread: any.
 * Errors: none. */
#ifndef CTL_COMMANDS_H
#define CTL_COMMANDS_H

#include <stdio.h>

#include "ctl/common/command.h"

/* Returns the command whose name or alias is the first one or two arguments, or NULL. *ret_used
 * receives the number of arguments that matched. */
const struct ctl_command *ctl_commands_find(int argc, char **argv, int *ret_used);
/* Returns the command at `index` in the order of the help, or NULL after the last one. */
const struct ctl_command *ctl_commands_at(size_t index);
/* Prints the completions of the last argument (cmd_completion.c). */
void ctl_commands_complete(int argc, char **argv);
/* Prints all commands by section. */
void ctl_commands_print(FILE *out);
/* Returns the number of subcommands of `word`, such as "pki", and prints them to `out` unless that
 * is NULL. */
size_t ctl_commands_family(const char *word, FILE *out);

#endif
