/* Runs a declared command: parses its options, checks the argument count, calls `prepare`, opens
 * the session, calls `run`, and then frees the session and the state. */
#include "ctl/common/command.h"

#include <stdarg.h>
#include <stdio.h>

#include "ctl/common/session.h"

enum { OPTIONS_MAX = 32 };

static const struct ctl_option connection_options[] = {
    CTL_OPTION(struct ctl_common, kubeconfig, "kubeconfig", 0, "FILE",
               "Path to the kubeconfig file (default: $KUBECONFIG, or ~/.kube/config)"),
    CTL_OPTION(struct ctl_common, context, "context", 0, "NAME",
               "Kubeconfig context to use (default: the current context)"),
    CTL_OPTION(struct ctl_common, namespace, "namespace", 'n', "NAME",
               "Namespace of the request (default: the context's namespace)"),
    CTL_OPTION(struct ctl_common, site, "site", 0, "NAME",
               "Send the request to this site through the hub"),
    CTL_OPTION(struct ctl_common, timeout_s, "request-timeout", 0, "SECONDS",
               "Timeout of a single request (default: 30)"),
    {.name = NULL},
};

void ctl_print(const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    (void)vprintf(fmt, args); /* a closed pipe ends the process by SIGPIPE */
    va_end(args);
}

static void print_help(const struct ctl_command *command, const struct tt_option_set *set)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 64 << 10);
    tt_buf_printf(&text, "Usage: tuttictl %s %s\n\n%s\n", command->name, command->usage,
                  command->summary);
    if (set->count > 0) {
        tt_buf_c(&text, "\nOptions:\n");
        tt_options_help(set, &text);
    }
    ctl_print("%s\n%s\n", text.ptr, command->help);
}

/* Appends the options to `table` with their targets in `state`. Returns the new count. */
static size_t bind_options(const struct ctl_option *options, void *state, struct tt_option *table,
                           size_t count)
{
    for (const struct ctl_option *o = options; o != NULL && o->name != NULL; o++) {
        TT_ASSERT(state != NULL && count < OPTIONS_MAX);
        table[count++] = (struct tt_option){
            o->name, o->letter, o->kind, (char *)state + o->offset, o->metavar, o->help};
    }
    return count;
}

static int check_word_count(const struct ctl_args *args, struct tt_err *err)
{
    const struct ctl_command *command = args->command;
    if (args->word_count < command->args_min) {
        return TT_FAIL(err, TT_EBADREQUEST, "missing argument; usage: tuttictl %s %s",
                       command->name, command->usage);
    }
    if (args->word_count > command->args_max) {
        return TT_FAIL(err, TT_EBADREQUEST, "unexpected argument \"%s\"; usage: tuttictl %s %s",
                       args->words[command->args_max], command->name, command->usage);
    }
    return TT_OK;
}

/* Fills `args` from its argv. With --help, prints the help and sets *ret_help instead. */
static int parse(struct ctl_args *args, bool *ret_help, struct tt_err *err)
{
    const struct ctl_command *command = args->command;
    if (args->argc > CTL_WORDS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "more than %d arguments", CTL_WORDS_MAX);
    }
    struct tt_option table[OPTIONS_MAX + 1];
    size_t count = bind_options(command->options, args->state, table, 0);
    if (command->needs_session || command->has_connection_options) {
        count = bind_options(connection_options, &args->common, table, count);
    }
    table[count] = (struct tt_option){
        .name = "help", .letter = 'h', .kind = TT_OPTION_FLAG, .target = ret_help};
    const struct tt_option_set set = {table, count + 1};
    int r = tt_options_parse(&set, args->argc, args->argv, args->words, &args->word_count, err);
    if (*ret_help) {
        print_help(command, &(const struct tt_option_set){table, count});
        return TT_OK;
    }
    if (r != TT_OK) {
        return r;
    }
    return check_word_count(args, err);
}

static int parse_and_run(struct ctl_args *args, struct tt_err *err)
{
    const struct ctl_command *command = args->command;
    bool help = false;
    int r = command->has_raw_arguments ? TT_OK : parse(args, &help, err);
    if (r != TT_OK || help) {
        return r;
    }
    if (command->prepare != NULL) {
        r = command->prepare(args, err);
        if (r != TT_OK) {
            return r;
        }
    }
    if (command->needs_session) {
        r = ctl_session_open(&args->common, &args->session, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return command->run(args, err);
}

int ctl_command_run(const struct ctl_command *command, int argc, char **argv, struct tt_err *err)
{
    struct ctl_args args = {.command = command, .argc = argc, .argv = argv};
    if (command->state.size > 0) {
        args.state = tt_xcalloc(1, command->state.size);
        if (command->state.initial != NULL) {
            memcpy(args.state, command->state.initial, command->state.size);
        }
    }
    int r = parse_and_run(&args, err);
    ctl_session_free(args.session);
    tt_free(args.state);
    return r < 0 && command->has_detailed_exit_code ? TT_EINTERNAL : r;
}
