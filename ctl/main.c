/* The tuttictl entry point: finds the command in the tables, runs it and reports its error once.
 * Connection options, such as the context and the namespace, may also precede the command. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/elide.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/version.h"
#include "ctl/commands.h"
#include "ctl/common/output.h"
#include "ctl/common/program.h"

#define HELP_HINT "Use \"tuttictl COMMAND --help\" for the options and examples of a command.\n"

static void usage(void)
{
    ctl_program_print(stdout, "tuttictl controls a tutti cluster.\n");
    ctl_commands_print(stdout);
    ctl_program_print(stdout,
                      "\n" HELP_HINT "Exit codes are listed in docs/reference/exit-codes.md.\n");
}

/* Handles a command group without a valid subcommand: "pki", "pki --help" or "pki nonsense". */
static int run_family(int argc, char **argv, struct tt_err *err)
{
    bool is_help = argc < 2 || strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0;
    if (!is_help) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "unknown command \"%s %s\"; run \"tuttictl %s --help\" for usage", argv[0],
                       argv[1], argv[0]);
    }
    ctl_program_print(stdout, "Usage: tuttictl %s COMMAND …\n\n", argv[0]);
    (void)ctl_commands_family(argv[0], stdout);
    ctl_program_print(stdout, "\n" HELP_HINT);
    return ctl_output_end(err);
}

/* Returns the number of arguments taken by the options before the command, or an error. For "-n
 * shop --context=a get pods", the result is 3. */
static int count_leading_options(int argc, char **argv, struct tt_err *err)
{
    int count = 0;
    while (count < argc && argv[count][0] == '-') {
        const struct ctl_option *option = ctl_connection_options;
        const char *value = NULL;
        while (option->name != NULL && !ctl_option_match(option, argv[count], &value)) {
            option++;
        }
        if (option->name == NULL) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "unknown option \"%s\": only connection options may precede the command",
                           argv[count]);
        }
        count += value != NULL || option->kind == TT_OPTION_FLAG ? 1 : 2;
    }
    return count;
}

static int run_command(const struct ctl_command *command, int argc, char **argv, struct tt_err *err)
{
    int r = ctl_command_run(command, argc, argv, err);
    int end = r >= 0 ? ctl_output_end(err) : TT_OK;
    return end != TT_OK ? end : r;
}

/* Runs the command in `argv`, which excludes the executable's name. The first `leading_count`
 * arguments are options that precede the command. */
static int run(int argc, char **argv, int leading_count, struct tt_err *err)
{
    int used = 0;
    const struct ctl_command *command =
        ctl_commands_find(argc - leading_count, argv + leading_count, &used);
    if (command == NULL && leading_count < argc &&
        ctl_commands_family(argv[leading_count], NULL) > 0) {
        return run_family(argc - leading_count, argv + leading_count, err);
    }
    if (command == NULL) {
        bool is_missing = leading_count >= argc;
        return TT_FAIL(err, TT_EBADREQUEST, "%s \"%s\"; run \"tuttictl --help\" for usage",
                       is_missing ? "missing command after" : "unknown command",
                       is_missing ? argv[argc - 1] : argv[leading_count]);
    }
    /* Move the leading options after the command's name. */
    char **words = tt_xcalloc((size_t)argc, sizeof words[0]);
    int rest = argc - leading_count - used;
    memcpy(words, argv, (size_t)leading_count * sizeof words[0]);
    memcpy(words + leading_count, argv + leading_count + used, (size_t)rest * sizeof words[0]);
    int r = run_command(command, leading_count + rest, words, err);
    tt_free(words);
    if (r < 0) {
        TT_AUTO_FREE char *text = ctl_error_text(err);
        ctl_program_print(stderr, "tuttictl %s: %s\n", command->name, text);
        err->code = TT_OK; /* already reported */
    }
    return r;
}

int main(int argc, char **argv)
{
    tt_log_setup(STDERR_FILENO, TT_LOG_ERROR, "tuttictl");
    if (ctl_program_is_completer() || (argc > 1 && strcmp(argv[1], "__complete") == 0)) {
        int skipped = ctl_program_is_completer() ? 1 : 2;
        ctl_commands_complete(argc - skipped, argv + skipped);
        return 0;
    }
    if (argc == 2 && strcmp(argv[1], "--version") == 0) {
        ctl_print("tuttictl %s\n", TT_VERSION_TEXT);
        return 0;
    }
    if (argc < 2 || strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0 ||
        strcmp(argv[1], "help") == 0) {
        usage();
        return 0;
    }
    struct tt_err err;
    tt_err_init(&err);
    int r = count_leading_options(argc - 1, argv + 1, &err);
    if (r >= 0) {
        r = run(argc - 1, argv + 1, r, &err);
    }
    if (r != TT_OK && err.code != TT_OK) {
        ctl_program_print(stderr, "%s: %s\n", ctl_program_name(), tt_err_cause(&err));
    }
    return r > 0 ? r : tt_err_exit_code(r);
}
