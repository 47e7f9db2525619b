/* Parses option tables. The header lists the accepted forms. */
#include "base/options.h"

#include <stdio.h>

#include "base/duration.h"
#include "base/file.h"

enum { DAEMON_WORDS_MAX = 64, FILE_OPTIONS_MAX = 64 };

/* Returns the option that an alias refers to, or the option itself. */
static const struct tt_option *resolve(const struct tt_option *options, size_t count,
                                       const struct tt_option *option)
{
    if (option->kind != TT_OPTION_ALIAS) {
        return option;
    }
    size_t i = 0;
    while (i < count && strcmp(options[i].name, option->metavar) != 0) {
        i++;
    }
    TT_ASSERT(i < count && options[i].kind != TT_OPTION_ALIAS);
    return &options[i];
}

static const struct tt_option *find_long(const struct tt_option *options, size_t count,
                                         struct tt_str name)
{
    for (size_t i = 0; i < count; i++) {
        if (tt_str_eq_c(name, options[i].name)) {
            return resolve(options, count, &options[i]);
        }
    }
    return NULL;
}

static const struct tt_option *find_short(const struct tt_option *options, size_t count, char c)
{
    for (size_t i = 0; i < count; i++) {
        if (c != 0 && options[i].letter == c) {
            return resolve(options, count, &options[i]);
        }
    }
    return NULL;
}

static int set_value(const struct tt_option *option, const char *value, struct tt_err *err)
{
    if (option->kind == TT_OPTION_STRING) {
        *(const char **)option->target = value;
        return TT_OK;
    }
    if (option->kind == TT_OPTION_LIST) {
        struct tt_option_values *values = option->target;
        if (values->count == TT_OPTION_VALUES_MAX) {
            return TT_FAIL(err, TT_EBADREQUEST, "--%s can be specified at most %d times",
                           option->name, TT_OPTION_VALUES_MAX);
        }
        values->items[values->count++] = value;
        return TT_OK;
    }
    TT_ASSERT(option->kind == TT_OPTION_U64);
    if (tt_str_eq_c(tt_str_c(option->metavar), "SECONDS")) {
        return tt_duration_parse_seconds(tt_str_c(value), option->target)
                   ? TT_OK
                   : TT_FAIL(
                         err, TT_EBADREQUEST,
                         "--%s: \"%s\" is not a whole number of seconds or a duration such as 5m",
                         option->name, value);
    }
    if (!tt_str_to_u64(tt_str_c(value), (uint64_t *)option->target)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--%s: \"%s\" is not a whole number", option->name,
                       value);
    }
    return TT_OK;
}

/* Finds the option that `arg` names, and its value if that is attached to `arg`. */
static int find_option(const struct tt_option *options, size_t count, const char *arg,
                       const struct tt_option **ret_option, const char **ret_value,
                       struct tt_err *err)
{
    struct tt_str rest = tt_str_c(arg);
    const struct tt_option *option = NULL;
    *ret_value = NULL;
    if (tt_str_starts(rest, TT_STR("--"))) {
        rest = tt_str_skip(rest, 2);
        ptrdiff_t equals = tt_str_find(rest, '=');
        if (equals >= 0) {
            *ret_value = rest.ptr + equals + 1;
            rest = tt_str_head(rest, (size_t)equals);
        }
        option = find_long(options, count, rest);
    } else if (rest.len >= 2) {
        option = find_short(options, count, rest.ptr[1]);
        bool attached = rest.len > 2 && option != NULL &&
                        (option->kind != TT_OPTION_FLAG || rest.ptr[2] == '=');
        *ret_value = attached ? rest.ptr + (rest.ptr[2] == '=' ? 3 : 2) : NULL;
        option = rest.len == 2 || attached ? option : NULL;
    }
    if (option == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "unknown option \"%s\": see --help", arg);
    }
    *ret_option = option;
    return TT_OK;
}

static int set_flag(const struct tt_option *option, const char *value, struct tt_err *err)
{
    bool is_true = value == NULL || strcmp(value, "true") == 0;
    if (!is_true && strcmp(value, "false") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--%s must be true or false", option->name);
    }
    *(bool *)option->target = is_true;
    return TT_OK;
}

/* Reports whether argv[at] can be the value of the preceding option. Another option cannot: taking
 * it would silently drop it, as in "-n $UNSET --dry-run=server". */
static bool is_value(const struct tt_option_set *set, int argc, char **argv, int at)
{
    const struct tt_option *option = NULL;
    const char *value = NULL;
    return at < argc &&
           (argv[at][0] != '-' || strchr(argv[at], ' ') != NULL ||
            find_option(set->options, set->count, argv[at], &option, &value, NULL) != TT_OK);
}

int tt_options_parse(const struct tt_option_set *set, int argc, char **argv, const char **words,
                     size_t *ret_word_count, struct tt_err *err)
{
    size_t word_count = 0;
    bool only_words = false;
    for (int i = 0; i < argc; i++) {
        if (only_words || argv[i][0] != '-' || argv[i][1] == 0) {
            words[word_count++] = argv[i];
            continue;
        }
        if (strcmp(argv[i], "--") == 0) {
            only_words = true;
            continue;
        }
        const struct tt_option *option = NULL;
        const char *value = NULL;
        int r = find_option(set->options, set->count, argv[i], &option, &value, err);
        if (r != TT_OK) {
            return r;
        }
        TT_ASSERT(option != NULL);
        if (option->kind == TT_OPTION_FLAG) {
            r = set_flag(option, value, err);
            if (r != TT_OK) {
                return r;
            }
            continue;
        }
        if (value == NULL && !is_value(set, argc, argv, i + 1)) {
            return TT_FAIL(err, TT_EBADREQUEST, "--%s requires a value (%s)", option->name,
                           option->metavar);
        }
        r = set_value(option, value != NULL ? value : argv[++i], err);
        if (r != TT_OK) {
            return r;
        }
    }
    *ret_word_count = word_count;
    return TT_OK;
}

/* ---- configuration files ---- */

/* Parses one NUL-terminated "name = value" line. */
static int read_line(const struct tt_option_set *set, char *line, uint64_t *seen,
                     struct tt_err *err)
{
    struct tt_str name = TT_STR_NONE;
    struct tt_str value = tt_str_c(line);
    if (tt_str_find(value, '=') < 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "\"%s\" is not of the form name = value", line);
    }
    bool is_cut = tt_str_cut(&value, '=', &name);
    TT_ASSERT(is_cut);
    name = tt_str_trim(name);
    value = tt_str_trim(value); /* still NUL-terminated: the line was already trimmed */
    const struct tt_option *option = find_long(set->options, set->count, name);
    if (option == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "option \"%.*s\" is not allowed in a configuration file", TT_STR_ARG(name));
    }
    uint64_t bit = 1ULL << (option - set->options);
    if ((*seen & bit) != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "%s is specified twice", option->name);
    }
    *seen |= bit;
    return option->kind == TT_OPTION_FLAG ? set_flag(option, value.ptr, err)
                                          : set_value(option, value.ptr, err);
}

static int read_lines(const struct tt_option_set *set, struct tt_buf *text, struct tt_err *err)
{
    uint64_t seen = 0;
    unsigned number = 1;
    TT_ASSERT(set->count <= FILE_OPTIONS_MAX);
    for (char *line = text->ptr; line != NULL; number++) {
        char *next = strchr(line, '\n');
        struct tt_str trimmed =
            tt_str_trim(next != NULL ? tt_str(line, (size_t)(next - line)) : tt_str_c(line));
        if (trimmed.len > 0 && trimmed.ptr[0] != '#') {
            char *begin = line + (trimmed.ptr - line);
            begin[trimmed.len] = '\0';
            int r = read_line(set, begin, &seen, err);
            if (r != TT_OK) {
                return TT_WRAP(err, r, "line %u", number);
            }
        }
        line = next != NULL ? next + 1 : NULL;
    }
    return TT_OK;
}

static int read_file(const struct tt_option_set *set, struct tt_option_file *file,
                     struct tt_err *err)
{
    int r = tt_file_read(file->path, TT_OPTION_FILE_SIZE_MAX, &file->text, err);
    if (r == TT_OK && file->text.len > 0 && memchr(file->text.ptr, '\0', file->text.len) != NULL) {
        r = TT_FAIL(err, TT_EBADREQUEST, "not a text file");
    }
    if (r == TT_OK && file->text.len > 0) {
        r = read_lines(set, &file->text, err);
    }
    return r != TT_OK ? TT_WRAP(err, r, "--config %s", file->path) : TT_OK;
}

static int parse_options_only(const struct tt_option_set *set, int argc, char **argv,
                              struct tt_err *err)
{
    const char *words[DAEMON_WORDS_MAX];
    size_t word_count = 0;
    if (argc > DAEMON_WORDS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "too many arguments");
    }
    for (size_t i = 0; i < set->count; i++) {
        /* Parsing twice would duplicate its values. */
        TT_ASSERT(set->options[i].kind != TT_OPTION_LIST);
    }
    int r = tt_options_parse(set, argc, argv, words, &word_count, err);
    return r == TT_OK && word_count > 0
               ? TT_FAIL(err, TT_EBADREQUEST, "\"%s\" is not an option", words[0])
               : r;
}

int tt_options_parse_daemon(const struct tt_option_set *set, size_t command_only, int argc,
                            char **argv, struct tt_option_file *file, struct tt_err *err)
{
    TT_ASSERT(command_only <= set->count);
    int r = parse_options_only(set, argc, argv, err);
    if (r != TT_OK || file->path == NULL) {
        return r;
    }
    /* Parse the command line again after the file, so that it takes precedence. */
    const struct tt_option_set allowed = {set->options, set->count - command_only};
    r = read_file(&allowed, file, err);
    return r == TT_OK ? parse_options_only(set, argc, argv, err) : r;
}

void tt_options_help(const struct tt_option_set *set, struct tt_buf *buf)
{
    for (size_t i = 0; i < set->count; i++) {
        const struct tt_option *option = &set->options[i];
        if (option->kind == TT_OPTION_ALIAS) {
            continue;
        }
        char head[80];
        (void)snprintf(head, sizeof head, "--%s%s%s", option->name,
                       option->metavar != NULL ? " " : "",
                       option->metavar != NULL ? option->metavar : "");
        /* printf pads by bytes, but a terminal shows characters. */
        int width = 30 + (int)(strlen(head) - tt_utf8_count(tt_str_c(head)));
        if (option->letter != 0) {
            tt_buf_printf(buf, "  -%c, %-*s %s\n", option->letter, width, head, option->help);
        } else {
            tt_buf_printf(buf, "      %-*s %s\n", width, head, option->help);
        }
    }
}
