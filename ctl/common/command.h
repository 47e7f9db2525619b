/* Declares tuttictl commands. A command states its options, its argument count and whether it needs
 * a session; ctl_command_run parses the command line, opens the session, calls the command and
 * releases both. ctl/commands.c lists all commands. Exit codes are defined in base/err_codes.h and
 * documented in docs/reference/exit-codes.md.
 *
 * Ownership: arguments and option values are borrowed from argv.
 * Thread: the main thread only.
 * Errors: returned to main, which reports them once. */
#ifndef CTL_COMMON_COMMAND_H
#define CTL_COMMON_COMMAND_H

#include <stddef.h>

#include "api/client/kubeconfig.h"
#include "base/options.h"

enum { CTL_WORDS_MAX = 256 };
/* Exit codes of read-only commands: a change is impossible; changes are pending. */
enum { CTL_IMPOSSIBLE = 1, CTL_CHANGES = 2 };

/* The connection options. A zero value means that the option was not given. */
struct ctl_common {
    struct tt_kubeconfig_options kubeconfig;
    /* Where the sessions of one command share their credentials, so that a plugin runs once; may be
     * NULL. */
    struct tt_credentials **credentials;
    const char *namespace; /* NULL: the namespace of the context */
    uint64_t timeout_s;    /* per request; 0: 30 */
    const char *site;      /* NULL: the cluster itself */
};

/* A tt_option whose target is a member of the command's state. */
struct ctl_option {
    const char *name;
    char letter;
    enum tt_option_kind kind;
    size_t offset;
    const char *metavar;
    const char *help;
};
/* clang-format off */
/* Declares an option that sets `member` of `type`. The member's type selects the option kind. */
#define CTL_OPTION(type, member, name, letter, metavar, help)                                      \
    {name, letter,                                                                                 \
     _Generic(((type *)NULL)->member,                                                              \
              const char *: TT_OPTION_STRING,                                                      \
              uint64_t: TT_OPTION_U64,                                                             \
              bool: TT_OPTION_FLAG,                                                                \
              struct tt_option_values: TT_OPTION_LIST),                                            \
     offsetof(type, member), metavar, help}
/* Declares a hidden former name of the option `name`. */
#define CTL_OPTION_ALIAS(former, letter, name) {former, letter, TT_OPTION_ALIAS, 0, name, NULL}
/* Declares the type of a command's state and its initial value, which holds the option defaults. */
#define CTL_STATE(type, ...) {&(const type){__VA_ARGS__}, sizeof(type)}
/* Declares a state whose initial value is zero. */
#define CTL_ZERO_STATE(type) {NULL, sizeof(type)}
/* clang-format on */

/* The options that set a struct ctl_common; terminated by a NULL name. */
extern const struct ctl_option ctl_connection_options[];
void ctl_connection_options_print(void);
/* Reports whether the argument `word` names `option` as --name, --name=VALUE, -x, -xVALUE or
 * -x=VALUE, whatever the option's kind. Sets *ret_value to VALUE, or to NULL if there is none or
 * `word` does not match. */
bool ctl_option_match(const struct ctl_option *option, const char *word, const char **ret_value);

/* One invocation of a command. Valid until the command returns. */
struct ctl_args {
    const struct ctl_command *command;
    void *state;                      /* a copy of the command's state with the options applied */
    struct ctl_common common;         /* the connection options */
    struct ctl_session *session;      /* NULL in `prepare` and without needs_session */
    const char *words[CTL_WORDS_MAX]; /* positional arguments; unused entries are NULL */
    size_t word_count;
    int argc;    /* the unparsed command line after the command's name */
    char **argv; /* argv[argc] is NULL */
};

struct ctl_command {
    const char *name;                 /* one or two words: "apply", "pki init" */
    const char *alias;                /* a former name, accepted but never listed; may be NULL */
    const char *usage;                /* the synopsis after the name: "-f FILE [OPTIONS]" */
    const char *summary;              /* one imperative line */
    const char *help;                 /* description and examples */
    const struct ctl_option *options; /* terminated by a NULL name; may be NULL */
    struct {
        const void *initial;
        size_t size;
    } state;                     /* CTL_STATE or CTL_ZERO_STATE; required with `options` */
    size_t args_min, args_max;   /* number of positional arguments */
    bool needs_session;          /* accepts the connection options and runs with an open session */
    bool has_connection_options; /* accepts them, but opens its own sessions */
    bool has_raw_arguments;      /* nothing is parsed, not even --help: the command reads argv */
    bool has_detailed_exit_code; /* every error exits with 1, because 2 means CTL_CHANGES */
    /* Validates the options before the session opens. Must not allocate state. May be NULL. */
    int (*prepare)(const struct ctl_args *args, struct tt_err *err);
    /* Executes the command. A positive result is the exit code of a completed command. */
    int (*run)(const struct ctl_args *args, struct tt_err *err);
};

/* Parses the arguments that follow the command's name, opens a session if needed, and runs the
 * command or prints its help. Returns the exit code, or a negative error code, which is always
 * TT_EINTERNAL if the command has has_detailed_exit_code. */
int ctl_command_run(const struct ctl_command *command, int argc, char **argv,
                    struct tt_err *err) TT_MUST_USE;
/* Returns the part of `word` after a leading "TYPE/" or "TYPE.GROUP/", as in "stack/shop", if TYPE
 * without any final "s" equals `singular`, ignoring case. Does not check GROUP. Returns `word`
 * itself if it has no such prefix or nothing follows the slash. */
const char *ctl_plain_name(const char *word, const char *singular);
/* Writes printf-style formatted text to standard output. */
void ctl_print(const char *fmt, ...) TT_PRINTF(1, 2);

#endif
