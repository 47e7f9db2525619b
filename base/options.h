/* Command lines: a table of long options, parsed and printed as help by the same code.
 *
 * Accepted: --name VALUE, --name=VALUE, -x VALUE, -xVALUE, -x=VALUE, flags without a value (or
 * --flag=true, --flag=false, -x=false), and "--" which ends them. A list takes its option again and
 * again. Words that are no option are kept in order (also between options).
 * Ownership: values point into argv. Thread: any. Errors: TT_EBADREQUEST naming the option and
 * --help.
 */
#ifndef BASE_OPTIONS_H
#define BASE_OPTIONS_H

#include "base/buf.h"

enum tt_option_kind {
    TT_OPTION_STRING,
    TT_OPTION_U64,
    TT_OPTION_FLAG,
    TT_OPTION_LIST,
    TT_OPTION_ALIAS
};
enum { TT_OPTION_VALUES_MAX = 64 };
struct tt_option_values {
    const char *items[TT_OPTION_VALUES_MAX]; /* in the order given */
    size_t count;                            /* given so far; of items */
};
struct tt_option {
    const char *name;         /* without the dashes */
    char letter;              /* 0: no short form */
    enum tt_option_kind kind; /* what target points to */
    void *target; /* const char **, uint64_t *, bool * or struct tt_option_values *: untouched
                     when not given */
    const char *metavar; /* "HOST:PORT"; NULL for flags */
    const char *help;    /* one sentence; says the default */
};
/* A table row for a former name of the option `current`, which it stores in `metavar`. An alias is
 * accepted on the command line and in configuration files, and is omitted from help. */
#define TT_OPTION_ALIAS_OF(former, current)                                                        \
    {                                                                                              \
        former, 0, TT_OPTION_ALIAS, NULL, current, NULL                                            \
    }
struct tt_option_set {
    const struct tt_option *options; /* borrowed while it is parsed and printed */
    size_t count;                    /* of options */
};
/* words[0 … *ret_word_count) get what is no option; words has room for argc. argv[0] is the first
 * argument (not the program). */
int tt_options_parse(const struct tt_option_set *set, int argc, char **argv, const char **words,
                     size_t *ret_word_count, struct tt_err *err) TT_MUST_USE;

/* What a daemon is told: options on its command line and in the file that --config names, where the
 * command line wins. A line of the file is "name = value"; empty ones and those that begin with '#'
 * say nothing. Each name may stand there once. There are no lists. */
struct tt_option_file {
    const char *path;   /* target of --config; NULL: no file */
    struct tt_buf text; /* the file; values point into it: fini it after their last use */
};
enum { TT_OPTION_FILE_SIZE_MAX = 64 << 10 };
/* The last `command_only` options of the set (--config, --help) are refused in the file. Words that
 * are no options are refused anywhere. */
int tt_options_parse_daemon(const struct tt_option_set *set, size_t command_only, int argc,
                            char **argv, struct tt_option_file *file,
                            struct tt_err *err) TT_MUST_USE;
/* Two columns, one option a line, wrapped at 100 columns. */
void tt_options_help(const struct tt_option_set *set, struct tt_buf *buf);

#endif
