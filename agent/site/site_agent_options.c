/* Parses the command line of `tuttid site`. The help text documents every default. */
#include "agent/site/site_agent_options.h"

#include <stdio.h>

enum { OPTION_COUNT = 15, COMMAND_ONLY = 2 };

static void fill_table(struct site_options *o, struct tt_option table[OPTION_COUNT])
{
    const struct tt_option options[OPTION_COUNT] = {
        {"name", 'n', TT_OPTION_STRING, &o->hub.name, "NAME",
         "Name under which this site joined the hub (required)"},
        {"hub", 0, TT_OPTION_STRING, &o->hub.servers, "URL,…",
         "Comma-separated URLs of the hub's servers (required)"},
        TT_OPTION_ALIAS_OF("home", "hub"),
        {"hub-pki", 0, TT_OPTION_STRING, &o->hub.pki, "DIR",
         "Directory with the hub certificate: NAME.crt, NAME.key and ca.crt (required)"},
        TT_OPTION_ALIAS_OF("home-pki", "hub-pki"),
        {"hub-secret", 0, TT_OPTION_STRING, &o->hub_secret, "NAMESPACE/NAME",
         "Secret in this cluster that stores the files of --hub-pki, for an agent without a "
         "persistent disk"},
        {"kubeconfig", 0, TT_OPTION_STRING, &o->kubeconfig, "FILE",
         "Kubeconfig of this cluster, which may be a tutti or a Kubernetes cluster"},
        {"context", 0, TT_OPTION_STRING, &o->context, "NAME",
         "Context of --kubeconfig (default: its current context)"},
        {"in-cluster", 0, TT_OPTION_FLAG, &o->in_cluster, NULL,
         "Access this cluster as the ServiceAccount of the agent's pod"},
        {"server", 's', TT_OPTION_STRING, &o->local.servers, "URL,…",
         "Comma-separated URLs of the servers of this tutti cluster"},
        {"user", 'u', TT_OPTION_STRING, &o->local.name, "NAME",
         "User in the certificate for --server (default: site)"},
        {"pki", 0, TT_OPTION_STRING, &o->local.pki, "DIR",
         "Directory with USER.crt, USER.key and ca.crt for --server"},
        {"log-level", 0, TT_OPTION_STRING, &o->log_level, "LEVEL",
         "Log level: debug, info, warn or error (default: info)"},
        {"config", 0, TT_OPTION_STRING, &o->config.path, "FILE",
         "Configuration file with \"name = value\" lines; command-line options take precedence"},
        {"help", 'h', TT_OPTION_FLAG, &o->help, NULL, "Show this help"},
    };
    memcpy(table, options, sizeof options);
}

void site_options_help(struct tt_buf *buf)
{
    struct site_options none = {.log_level = NULL};
    struct tt_option table[OPTION_COUNT];
    fill_table(&none, table);
    tt_buf_c(buf, "Usage: tuttid site [OPTIONS]\n\n"
                  "Run the site agent, which reports this cluster's status to a hub and applies\n"
                  "the objects that the hub places here. All connections are outbound.\n\n");
    const struct tt_option_set set = {table, OPTION_COUNT};
    tt_options_help(&set, buf);
    tt_buf_c(
        buf,
        "\nExactly one of --kubeconfig, --in-cluster and --server is required. The permissions\n"
        "of that identity limit what the hub can do here. \"tuttictl site join\" creates the\n"
        "identity and writes a file for --config.\n"
        "The certificates in --hub-pki and --pki are renewed before they expire.\n"
        "While the hub is unreachable, this cluster keeps running unchanged.\n");
}

static int check_side(struct site_side *side, enum tt_role role, const char *option,
                      struct tt_err *err)
{
    int r = agent_servers_parse(side->servers, option, side->endpoint, &side->endpoint_count, err);
    if (r != TT_OK) {
        return r;
    }
    if (side->endpoint_count == 0 || side->pki == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s and its certificate directory are required: see tuttid site --help",
                       option);
    }
    int size =
        snprintf(side->cert_path, sizeof side->cert_path, "%s/%s.crt", side->pki, side->name);
    if (size < 0 || (size_t)size >= sizeof side->cert_path) {
        return TT_FAIL(err, TT_EBADREQUEST, "the path of %s.crt is too long", side->name);
    }
    /* Same length as cert_path, so it fits. */
    (void)snprintf(side->key_path, sizeof side->key_path, "%s/%s.key", side->pki, side->name);
    size = snprintf(side->ca_path, sizeof side->ca_path, "%s/ca.crt", side->pki);
    side->files = (struct identity_files){.role = role,
                                          .name = side->name,
                                          .cert_path = side->cert_path,
                                          .key_path = side->key_path,
                                          .ca_path = side->ca_path};
    return size > 0 && (size_t)size < sizeof side->ca_path
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "the path of ca.crt is too long");
}

static int check_local(struct site_options *o, struct tt_err *err)
{
    bool has_server = o->local.servers != NULL;
    if ((o->kubeconfig != NULL) + o->in_cluster + has_server != 1) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "exactly one of --kubeconfig, --in-cluster and --server is required: see "
                       "tuttid site --help");
    }
    if (o->context != NULL && o->kubeconfig == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--context requires --kubeconfig");
    }
    if (o->local.pki != NULL && !has_server) {
        return TT_FAIL(err, TT_EBADREQUEST, "--pki requires --server");
    }
    if (o->hub_secret != NULL && (has_server || strchr(o->hub_secret, '/') == NULL)) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "--hub-secret must be NAMESPACE/NAME, and requires --in-cluster or --kubeconfig");
    }
    return has_server ? check_side(&o->local, TT_IDENTITY_USER, "--server", err) : TT_OK;
}

int site_options_parse(int argc, char **argv, struct site_options *ret, struct tt_err *err)
{
    struct site_options *o = ret;
    *o = (struct site_options){.local = {.name = "site"}, .log_level = "info"};
    struct tt_option table[OPTION_COUNT];
    fill_table(o, table);
    const struct tt_option_set set = {table, OPTION_COUNT};
    int r = tt_options_parse_daemon(&set, COMMAND_ONLY, argc, argv, &o->config, err);
    if (r != TT_OK || o->help) {
        return r;
    }
    if (o->hub.name == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--name is required: see tuttid site --help");
    }
    if (!tt_log_level_parse(tt_str_c(o->log_level), &o->level)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--log-level must be debug, info, warn or error");
    }
    r = check_side(&o->hub, TT_IDENTITY_SITE, "--hub", err);
    return r == TT_OK ? check_local(o, err) : r;
}

void site_options_free(struct site_options *options)
{
    tt_buf_fini(&options->config.text);
    tt_free(options);
}
