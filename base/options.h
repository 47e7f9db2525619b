/* Command-line parsing. One table of options drives both the parser and the help text.
 *
 * Accepted forms: --name VALUE, --name=VALUE, -x VALUE, -xVALUE, -x=VALUE, flags without a value
 * (or --flag=true, --flag=false, -x=false), and "--" to end the options. A list option may be
 * repeated. Positional arguments keep their order and may appear between options.
 *
 * Ownership: values point into argv.
 * Thread: any.
 * Errors: TT_EBADREQUEST, naming the option and --help. */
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
    size_t count;
};
struct tt_option {
    const char *name;         /* without the dashes */
    char letter;              /* 0: no short form */
    enum tt_option_kind kind; /* determines the type of target */
    /* Const char **, uint64_t *, bool * or struct tt_option_values *; unchanged if the option is
     * absent. */
    void *target;
    const char *metavar; /* "HOST:PORT"; NULL for flags */
    const char *help;    /* one sentence that includes the default */
};
/* A table row for a former name of the option `current`, which it stores in `metavar`. An alias is
 * accepted on the command line and in configuration files, and is omitted from help. */
#define TT_OPTION_ALIAS_OF(former, current)                                                        \
    {                                                                                              \
        former, 0, TT_OPTION_ALIAS, NULL, current, NULL                                            \
    }
struct tt_option_set {
    const struct tt_option *options; /* borrowed */
    size_t count;
};
/* Parses `argv`, which excludes the executable name, and stores each option's value in its
 * `target`; the last occurrence wins, except for lists. Stores the positional arguments in `words`,
 * which must have capacity for `argc` entries, and their number in *ret_word_count. A TT_OPTION_U64
 * with the metavar "SECONDS" also accepts a duration such as "1h30m". Fails if a known option
 * follows in place of a value. On failure, earlier options remain set. */
int tt_options_parse(const struct tt_option_set *set, int argc, char **argv, const char **words,
                     size_t *ret_word_count, struct tt_err *err) TT_MUST_USE;

/* The configuration file of a daemon, named by --config. Command-line options take precedence over
 * it. Each line is "name = value"; empty lines and lines that start with '#' are ignored. A name
 * may appear only once, and list options are not supported. */
struct tt_option_file {
    const char *path;   /* target of --config; NULL: no file */
    struct tt_buf text; /* file contents; option values point into it */
};
enum { TT_OPTION_FILE_SIZE_MAX = 64 << 10 };
/* Parses a daemon's command line (without the executable name) and the file at file->path, if set,
 * into the options of `set`, which must contain no lists. Rejects positional arguments and more
 * than 64 arguments. The last `command_only` options of the set (--config, --help) are not allowed
 * in the file. Values may point into file->text, so call tt_buf_fini on it only after their last
 * use. */
int tt_options_parse_daemon(const struct tt_option_set *set, size_t command_only, int argc,
                            char **argv, struct tt_option_file *file,
                            struct tt_err *err) TT_MUST_USE;
/* Appends the help text to `buf` in two columns, one option per line. Omits aliases. */
void tt_options_help(const struct tt_option_set *set, struct tt_buf *buf);

#endif
