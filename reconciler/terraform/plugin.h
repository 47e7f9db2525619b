/* One running provider: a child process that speaks Terraform's plugin protocol over gRPC.
 *
 *   tf_plugin_new → checksum → process → handshake → `opened`: its client can be used
 *   whatever happens, or tf_plugin_stop → `ended`, once: the plugin is gone when it returns
 *
 * The socket lies in the process's own directory, which nobody but the server's user can enter; so
 * it is spoken to in the clear (docs/adr/0180-connect-to-terraform-providers-over-private-socket-without-tls.md).
 * Ownership: the config's texts are copied, the rest is kept. Thread: the loop's. Errors: told by
 * `ended`; TT_ECONFLICT for another checksum. */
#ifndef RECONCILER_TERRAFORM_PLUGIN_H
#define RECONCILER_TERRAFORM_PLUGIN_H

#include "lib/http/client.h"
#include "reconciler/provider/process.h"

struct tf_plugin;
struct tf_plugin_config {
    struct tt_loop *loop;                               /* keeps */
    struct tt_process_runner *runner;                   /* keeps */
    const char *path;                                   /* of the program: installed.h */
    struct tt_str sha256;                               /* that it must have, in hex */
    void (*opened)(void *ctx);                          /* it answers */
    void (*ended)(void *ctx, const struct tt_err *err); /* err NULL: it was stopped */
    void *ctx;                                          /* keeps */
};
struct tf_plugin *tf_plugin_new(const struct tf_plugin_config *config);
void tf_plugin_stop(struct tf_plugin *plugin); /* idempotent */

/* Once it has opened. */
struct tt_http_client *tf_plugin_client(struct tf_plugin *plugin);
unsigned tf_plugin_protocol(const struct tf_plugin *plugin); /* 5 or 6 */

/* "1|6|unix|/path/of/socket|grpc|…", without its end of line. The path is borrowed. */
int tf_handshake_read(struct tt_str line, unsigned *ret_protocol, struct tt_str *ret_path,
                      struct tt_err *err) TT_MUST_USE;

#endif
