/* Runs a declared command: parses its options, checks the argument count, calls `prepare`, opens
 * the session, calls `run`, and then frees the session and the state. */
#include "ctl/common/command.h"

#include <stdarg.h>
#include <stdio.h>

#include "api/client/credentials.h"
#include "ctl/common/output.h"
#include "ctl/common/program.h"
#include "ctl/common/session.h"

enum { OPTIONS_MAX = 48, LISTED_CONNECTION_OPTIONS = 5 /* in the help of each command */ };

const struct ctl_option ctl_connection_options[] = {
    CTL_OPTION(struct ctl_common, kubeconfig.path, "kubeconfig", 0, "FILE",
               "Path to the kubeconfig file (default: $KUBECONFIG, or ~/.kube/config)"),
    CTL_OPTION(struct ctl_common, kubeconfig.context, "context", 0, "NAME",
               "Kubeconfig context to use (default: the current context)"),
    CTL_OPTION(struct ctl_common, namespace, "namespace", 'n', "NAME",
               "Namespace of the request (default: the context's namespace)"),
    CTL_OPTION(struct ctl_common, site, "site", 0, "NAME",
               "Send the request to this site through the hub"),
    CTL_OPTION(struct ctl_common, timeout_s, "request-timeout", 0, "SECONDS",
               "Timeout of a single request (default: 30)"),
    CTL_OPTION(struct ctl_common, kubeconfig.cluster, "cluster", 0, "NAME",
               "Kubeconfig cluster to use (default: the context's cluster)"),
    CTL_OPTION(struct ctl_common, kubeconfig.user, "user", 0, "NAME",
               "Kubeconfig user to use (default: the context's user)"),
    CTL_OPTION(struct ctl_common, kubeconfig.server, "server", 's', "URL",
               "Address of the server, instead of the cluster's"),
    CTL_OPTION(struct ctl_common, kubeconfig.ca_file, "certificate-authority", 0, "FILE",
               "CA certificate with which to verify the server"),
    CTL_OPTION(struct ctl_common, kubeconfig.server_name, "tls-server-name", 0, "NAME",
               "Name to expect in the server's certificate (default: its host)"),
    CTL_OPTION(struct ctl_common, kubeconfig.is_insecure, "insecure-skip-tls-verify", 0, NULL,
               "Do not verify the server, which exposes the credentials to interception"),
    CTL_OPTION(struct ctl_common, kubeconfig.token, "token", 0, "TOKEN",
               "Bearer token, instead of the user's credentials"),
    CTL_OPTION(struct ctl_common, kubeconfig.cert_file, "client-certificate", 0, "FILE",
               "Client certificate, instead of the user's credentials"),
    CTL_OPTION(struct ctl_common, kubeconfig.key_file, "client-key", 0, "FILE",
               "Private key of the client certificate"),
    CTL_OPTION(struct ctl_common, kubeconfig.as, "as", 0, "USER", "User to impersonate"),
    CTL_OPTION(struct ctl_common, kubeconfig.as_groups, "as-group", 0, "GROUP",
               "Group to impersonate (repeatable)"),
    CTL_OPTION(struct ctl_common, kubeconfig.as_uid, "as-uid", 0, "UID", "UID to impersonate"),
    {.name = NULL},
};

void ctl_print(const char *fmt, ...)
{
    TT_AUTO_BUF struct tt_buf text;
    va_list args;
    tt_buf_init(&text, SIZE_MAX);
    va_start(args, fmt);
    tt_buf_vprintf(&text, fmt, args);
    va_end(args);
    ctl_print_buf(&text); /* a closed pipe ends the process by SIGPIPE */
}

const char *ctl_plain_name(const char *word, const char *singular)
{
    size_t size = strcspn(word, "./");
    const char *slash = strchr(word, '/');
    size -= size > 0 && word[size - 1] == 's';
    return slash != NULL && slash[1] != '\0' &&
                   tt_str_eq_nocase(tt_str(word, size), tt_str_c(singular))
               ? slash + 1
               : word;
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
    if (command->needs_session || command->has_connection_options) {
        tt_buf_c(&text, "Run \"tuttictl options\" for more connection options.\n");
    }
    ctl_program_print(stdout, "%s\n%s\n", text.ptr, command->help);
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

void ctl_connection_options_print(void)
{
    struct ctl_common unused;
    struct tt_option table[OPTIONS_MAX];
    const struct tt_option_set set = {table,
                                      bind_options(ctl_connection_options, &unused, table, 0)};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 64 << 10);
    tt_options_help(&set, &text);
    ctl_print("Options of every command that connects to a cluster:\n%s", text.ptr);
}

bool ctl_option_match(const struct ctl_option *option, const char *word, const char **ret_value)
{
    size_t size = strlen(option->name);
    const char *rest = NULL;
    if (strncmp(word, "--", 2) == 0 && strncmp(word + 2, option->name, size) == 0) {
        rest = word[2 + size] == '\0' || word[2 + size] == '=' ? word + 2 + size : NULL;
    } else if (word[0] == '-' && option->letter != 0 && word[1] == option->letter) {
        rest = word + 2;
    }
    *ret_value = rest == NULL || rest[0] == '\0' ? NULL : rest + (rest[0] == '=');
    return rest != NULL;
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

/* Gives a --dry-run without a mode the mode "client", as kubectl does. */
static void default_dry_run(struct ctl_args *args)
{
    static const char *const modes[] = {"none", "client", "server"};
    for (int i = 0; i < args->argc && strcmp(args->argv[i], "--") != 0; i++) {
        bool is_bare = strcmp(args->argv[i], "--dry-run") == 0;
        for (size_t m = 0; m < sizeof modes / sizeof modes[0] && i + 1 < args->argc; m++) {
            is_bare = is_bare && strcmp(args->argv[i + 1], modes[m]) != 0;
        }
        if (is_bare) {
            args->argv[i] = (char *)(uintptr_t) "--dry-run=client"; /* never written to */
        }
    }
}

/* Rejects an empty namespace or name, which is usually an unset shell variable. In an API path, it
 * would select all namespaces or all objects. */
static int check_not_empty(const struct ctl_args *args, struct tt_err *err)
{
    if (args->common.namespace != NULL && args->common.namespace[0] == '\0') {
        return TT_FAIL(err, TT_EBADREQUEST, "--namespace must not be empty");
    }
    return args->word_count > 0 && args->words[0][0] == '\0'
               ? TT_FAIL(err, TT_EBADREQUEST, "the first argument is empty; usage: tuttictl %s %s",
                         args->command->name, args->command->usage)
               : TT_OK;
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
    size_t listed_count = count;
    if (command->needs_session || command->has_connection_options) {
        count = bind_options(ctl_connection_options, &args->common, table, count);
        listed_count += LISTED_CONNECTION_OPTIONS;
    }
    table[count] = (struct tt_option){
        .name = "help", .letter = 'h', .kind = TT_OPTION_FLAG, .target = ret_help};
    const struct tt_option_set set = {table, count + 1};
    default_dry_run(args);
    int r = tt_options_parse(&set, args->argc, args->argv, args->words, &args->word_count, err);
    if (*ret_help) {
        print_help(command, &(const struct tt_option_set){table, listed_count});
        return TT_OK;
    }
    if (r == TT_OK) {
        r = check_not_empty(args, err);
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
    struct tt_credentials *credentials = NULL;
    struct ctl_args args = {
        .command = command, .common.credentials = &credentials, .argc = argc, .argv = argv};
    if (command->state.size > 0) {
        args.state = tt_xcalloc(1, command->state.size);
        if (command->state.initial != NULL) {
            memcpy(args.state, command->state.initial, command->state.size);
        }
    }
    int r = parse_and_run(&args, err);
    ctl_session_free(args.session);
    tt_credentials_unref(credentials);
    tt_free(args.state);
    return r < 0 && command->has_detailed_exit_code ? TT_EINTERNAL : r;
}
