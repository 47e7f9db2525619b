/* One running provider: a child process that speaks Terraform's plugin protocol over gRPC.
 *
 *   tf_plugin_new → checksum → process → handshake → `opened`: the client is usable
 *   any failure, or tf_plugin_stop → `ended`, once: the plugin is freed when it returns
 *
 * The socket is in the process's private directory, which only the server's user can access, so TLS
 * is not used (docs/adr/0180-connect-to-terraform-providers-over-private-socket-without-tls.md).
 *
 * Ownership: the config's strings are copied; everything else must outlive the plugin.
 * Thread: the loop's.
 * Errors: passed to `ended`; TT_ECONFLICT for a checksum mismatch. */
#ifndef RECONCILER_TERRAFORM_PLUGIN_H
#define RECONCILER_TERRAFORM_PLUGIN_H

#include "lib/http/client.h"
#include "reconciler/provider/process.h"

/* How to start a provider. */
struct tf_launch {
    const char *path;     /* the executable; see installed.h and install/installer.h */
    struct tt_str sha256; /* its required checksum, in hex */
    /* For an installed package, the path of the operator's sandbox profile, or "" if there can be
     * none. NULL: the profile is next to the executable. */
    const char *profile;
    struct tt_str env; /* additional variables, as NAME=value, each followed by a NUL */
    /* A file for the process's directory, unless it has no name. Sessions do not compare it. */
    struct tt_process_file token;
};

struct tf_plugin;
struct tf_plugin_config {
    struct tt_loop *loop;             /* must outlive the plugin */
    struct tt_process_runner *runner; /* must outlive the plugin */
    struct tf_launch launch;
    void (*opened)(void *ctx);                          /* the handshake has succeeded */
    void (*ended)(void *ctx, const struct tt_err *err); /* err is NULL after tf_plugin_stop */
    void *ctx;                                          /* must outlive the plugin */
};
/* Verifies the executable's checksum and starts it, asynchronously. Never returns NULL; failures go
 * to config->ended, after which the plugin frees itself. */
struct tf_plugin *tf_plugin_new(const struct tf_plugin_config *config);
/* Terminates the provider process, or prevents it from starting. The `ended` callback follows
 * later; until then, repeated calls are harmless. */
void tf_plugin_stop(struct tf_plugin *plugin);

/* Returns the gRPC client connected to the provider process. Valid only after the `opened`
 * callback. */
struct tt_http_client *tf_plugin_client(struct tf_plugin *plugin);
/* Returns the version of Terraform's plugin protocol that the provider uses: 5 or 6. Valid only
 * after the `opened` callback. */
unsigned tf_plugin_protocol(const struct tf_plugin *plugin);

/* Parses a Terraform plugin's handshake line, such as "1|6|unix|/path/of/socket|grpc|...", without
 * its newline. Stores the protocol version in *ret_protocol and the socket path, which borrows from
 * the line, in *ret_path. Returns TT_EPROTO unless it offers protocol 5 or 6 by gRPC on a Unix
 * socket. */
int tf_handshake_read(struct tt_str line, unsigned *ret_protocol, struct tt_str *ret_path,
                      struct tt_err *err) TT_MUST_USE;

/* Returns the line of `log` with a Go program's panic or fatal error, from that word on, or "". */
struct tt_str tf_crash_message(struct tt_str log);

#endif
