/* The tuttid entry point. `tuttid server` runs a server, `tuttid agent` a node agent, `tuttid
 * site` a site agent, and `tuttid dev` a development cluster. */
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#ifdef TT_MIMALLOC
#include <mimalloc.h>
#endif

#include "base/large.h"
#include "base/log.h"
#include "lib/tls/seal.h"
#include "reconciler/provider/guard.h"
#include "server/offline.h"
#include "server/reclaim.h"
#include "server/server.h"

enum { EXIT_USAGE = 2, PURGE_DELAY_MS = 1000, PATH_SIZE = 4096 };

/* Sets how long the allocator retains freed memory. Such memory is usually reused soon, and
 * returning it to the kernel costs a page fault per page, plus one on the host of a virtual
 * machine. Memory freed during startup is not reused, so startup passes 0. */
static void set_purge_delay(long delay_ms)
{
#ifndef TT_MIMALLOC
    (void)delay_ms;
#elif MI_MALLOC_VERSION >= 210
    mi_option_set(mi_option_purge_delay, delay_ms);
#else
    mi_option_set(mi_option_decommit_delay, delay_ms);
#endif
}

/* Enables the shared region for large blocks. Sanitizer builds skip it, because sanitizers check
 * only the heap. */
static void share_large_blocks(void)
{
#ifdef TT_MIMALLOC
    tt_large_start();
#endif
}

/* Prints the text that `write` produces, and returns exit code 0. */
static int print(FILE *out, void (*write)(struct tt_buf *buf))
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 64 << 10);
    write(&buf);
    (void)fwrite(buf.ptr, 1, buf.len, out);
    return 0;
}

static void usage(struct tt_buf *buf)
{
    tt_buf_c(buf, "tuttid runs the components of a tutti cluster.\n\n"
                  "  tuttid dev        Run a complete single-machine cluster for development.\n"
                  "  tuttid server …   Run a server: a Raft member, the API and the controllers.\n"
                  "  tuttid agent …    Run a node agent, which runs the pods bound to its node.\n"
                  "  tuttid site …     Run a site agent, which connects this cluster to a hub.\n"
                  "  tuttid restore …  Restore a backup as the first server of a new cluster.\n"
                  "  tuttid recover …  Recover from quorum loss with one server.\n"
                  "  tuttid version    Print the version.\n\n"
                  "Use \"tuttid COMMAND --help\" for the options of a command.\n"
                  "Use tuttictl to manage a cluster.\n");
}

static int report(const char *command, const struct tt_err *err)
{
    char text[2048];
    (void)tt_err_format(err, text, sizeof text);
    (void)fprintf(stderr, "tuttid %s: %s\n", command, text);
    return tt_err_exit_code(err->code);
}

static int run_server(int argc, char **argv)
{
    struct server_options options = {.name = NULL};
    struct tt_err err;
    tt_err_init(&err);
    int r = server_options_parse(argc, argv, &options, &err);
    if (r != TT_OK || options.help) {
        server_options_fini(&options);
        return r != TT_OK ? report("server", &err) : print(stdout, server_options_help);
    }
    tt_log_setup(STDERR_FILENO, options.level, options.name);
    share_large_blocks();
    struct server *server = NULL;
    r = tt_process_harden(&err);
    if (r == TT_OK) {
        r = server_new(&options, &server, &err);
    }
    set_purge_delay(PURGE_DELAY_MS);
    server_release_memory();
    if (r == TT_OK) {
        r = server_run(server, &err);
    }
    if (r != TT_OK) {
        TT_LOG(TT_LOG_ERROR, "server", "server failed", TT_F_ERR(&err));
        _exit(report("server", &err));
    }
    server_free(server);
    TT_LOG(TT_LOG_INFO, "server", "stopped");
    server_options_fini(&options);
    return 0;
}

/* Replaces this process with tutti-node from the same directory. Node and site agents do not need
 * the server's libraries, which would account for a third of their memory. */
static int run_node(char **argv)
{
    static const char name[] = "tutti-node";
    char path[PATH_SIZE];
    struct tt_err err;
    tt_err_init(&err);
    ssize_t size = readlink("/proc/self/exe", path, sizeof path - sizeof name);
    path[size > 0 ? size : 0] = '\0';
    char *slash = strrchr(path, '/');
    memcpy(slash != NULL ? slash + 1 : path, name, sizeof name);
    (void)execv(path, argv);
    (void)TT_FAIL_ERRNO(&err, errno, "run %s", path);
    return report(argv[1], &err);
}

static int run_offline(const char *command, int (*run)(int, char **, struct tt_err *), int argc,
                       char **argv)
{
    struct tt_err err;
    tt_err_init(&err);
    tt_log_setup(STDERR_FILENO, TT_LOG_WARN, command);
    return run(argc, argv, &err) != TT_OK ? report(command, &err) : 0;
}

int main(int argc, char **argv)
{
    struct tt_str command = tt_str_c(argc > 1 ? argv[1] : "help");
    if (tt_str_eq(command, TT_STR("guard"))) {
        return tt_guard_run(argc - 2, argv + 2); /* internal; started by servers */
    }
    set_purge_delay(0);
    if (tt_str_eq(command, TT_STR("server"))) {
        return run_server(argc - 2, argv + 2);
    }
    if (tt_str_eq(command, TT_STR("agent")) || tt_str_eq(command, TT_STR("site")) ||
        tt_str_eq(command, TT_STR("dev"))) {
        return run_node(argv);
    }
    if (tt_str_eq(command, TT_STR("restore"))) {
        return run_offline("restore", offline_restore, argc - 2, argv + 2);
    }
    if (tt_str_eq(command, TT_STR("recover"))) {
        return run_offline("recover", offline_recover, argc - 2, argv + 2);
    }
    if (tt_str_eq(command, TT_STR("version")) || tt_str_eq(command, TT_STR("--version"))) {
        (void)printf("tuttid %s\n", TT_VERSION_TEXT);
        return 0;
    }
    if (tt_str_eq(command, TT_STR("help")) || tt_str_eq(command, TT_STR("--help"))) {
        return print(stdout, usage);
    }
    (void)fprintf(stderr, "tuttid: unknown command \"%s\"\n\n", argv[1]);
    (void)print(stderr, usage);
    return EXIT_USAGE;
}
