/* Entry point of tutti-node, the executable that `tuttid agent`, `site` and `dev` exec. */
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/agent.h"
#include "agent/dev/dev.h"
#include "agent/host/locks.h"
#include "agent/site/site_agent.h"
#include "agent/volumes/files.h"
#include "base/log.h"
#include "base/os.h"
#include "lib/tls/seal.h"

enum { EXIT_USAGE = 2, HELP_MAX = 64 << 10, MAPPED_SIZE_MIN = 64 << 10 };
enum { LOCK_WAIT_MS = 2000 }; /* for a killed agent to exit */

/* Prints the output of `write` to stdout and returns the exit code. */
static int print(void (*write)(struct tt_buf *buf))
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, HELP_MAX);
    write(&buf);
    (void)fwrite(buf.ptr, 1, buf.len, stdout);
    return 0;
}

static int report(const char *what, const struct tt_err *err)
{
    char text[2048];
    (void)tt_err_format(err, text, sizeof text);
    (void)fprintf(stderr, "tuttid %s: %s\n", what, text);
    return tt_err_exit_code(err->code);
}

static int run_agent(int argc, char **argv)
{
    struct agent_options *options = TT_NEW(struct agent_options);
    struct agent *agent = NULL;
    struct tt_err err;
    tt_err_init(&err);
    (void)signal(SIGHUP, SIG_IGN); /* until the loop handles it; the start can take minutes */
    files_size_pool();
    (void)tt_raise_descriptor_limit(); /* the shares of namespaces exceed the usual 1,024 */
    int r = agent_options_parse(argc, argv, options, &err);
    if (r == TT_OK && options->help) {
        agent_options_free(options);
        return print(agent_options_help);
    }
    if (r == TT_OK) {
        tt_log_setup(STDERR_FILENO, options->level, options->name);
        r = tt_process_harden(&err);
    }
    if (r == TT_OK) {
        const struct locks_config locks = {options->root, options->runtime_endpoint,
                                           options->listen_host, options->listen_port};
        r = locks_acquire(&locks, LOCK_WAIT_MS, &err);
    }
    if (r == TT_OK) {
        r = agent_new(options, &agent, &err);
    }
    if (r == TT_OK) {
        r = agent_run(agent, &err);
    }
    agent_free(agent);
    agent_options_free(options);
    return r != TT_OK ? report("agent", &err) : 0;
}

static int run_site(int argc, char **argv)
{
    struct site_options *options = TT_NEW(struct site_options);
    struct site_agent *site_agent = NULL;
    struct tt_err err;
    tt_err_init(&err);
    int r = site_options_parse(argc, argv, options, &err);
    if (r == TT_OK && options->help) {
        site_options_free(options);
        return print(site_options_help);
    }
    if (r == TT_OK) {
        tt_log_setup(STDERR_FILENO, options->level, options->hub.name);
        r = tt_process_harden(&err);
    }
    if (r == TT_OK) {
        r = site_agent_new(options, &site_agent, &err);
    }
    if (r == TT_OK) {
        r = site_agent_run(site_agent, &err);
    }
    site_agent_free(site_agent);
    site_options_free(options);
    return r != TT_OK ? report("site", &err) : 0;
}

static int run_dev(int argc, char **argv)
{
    struct tt_err err;
    tt_err_init(&err);
    return dev_run(argc, argv, &err) != TT_OK ? report("dev", &err) : 0;
}

/* Tunes malloc for a mostly idle process: one arena, and large buffers are unmapped when freed. */
static void tune_malloc(void)
{
    (void)mallopt(M_ARENA_MAX, 1); /* best effort, as is the next call */
    (void)mallopt(M_MMAP_THRESHOLD, MAPPED_SIZE_MIN);
}

int main(int argc, char **argv)
{
    tune_malloc();
    struct tt_str command = tt_str_c(argc > 1 ? argv[1] : "");
    if (tt_str_eq_c(command, "agent")) {
        return run_agent(argc - 2, argv + 2);
    }
    if (tt_str_eq_c(command, "site")) {
        return run_site(argc - 2, argv + 2);
    }
    if (tt_str_eq_c(command, "dev")) {
        return run_dev(argc - 2, argv + 2);
    }
    (void)fprintf(stderr, "tutti-node: run `tuttid agent` or `tuttid site` instead\n");
    return EXIT_USAGE;
}
