/* Parses the command line of `tuttid server`. The help text states every default. */
#include "server/server_options.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "api/admission/capacity.h"
#include "base/host_port.h"
#include "store/store.h"

enum { OPTION_COUNT = 52, COMMAND_ONLY = 2, RANGE_BITS_MIN = 8, RANGE_BITS_MAX = 24 };
enum { BACKUP_OPTION_COUNT = 8, PROVIDER_OPTION_COUNT = 7 }; /* included in OPTION_COUNT */
enum { AUDIT_OPTION_COUNT = 3, AUDIT_DAYS_MAX = 36500, CONSOLE_OPTION_COUNT = 4 };
enum {
    INSERTED_COUNT =
        BACKUP_OPTION_COUNT + PROVIDER_OPTION_COUNT + AUDIT_OPTION_COUNT + CONSOLE_OPTION_COUNT
};

/* Inserts the backup options before the command-only ones, which must remain last. */
static void insert_backup_rows(struct backup_options *o, struct tt_option table[OPTION_COUNT])
{
    const struct tt_option options[BACKUP_OPTION_COUNT] = {
        {"backup-dir", 0, TT_OPTION_STRING, &o->dir, "DIR",
         "Directory for scheduled backups; see docs/ops/backup.md (default: no backups)"},
        {"backup-s3", 0, TT_OPTION_STRING, &o->s3, "URL",
         "Bucket for scheduled backups, as s3://BUCKET/FOLDER, instead of --backup-dir"},
        {"backup-schedule", 0, TT_OPTION_STRING, &o->schedule, "CRON",
         "Times of the backups, in UTC (default: \"0 */6 * * *\", every six hours)"},
        {"backup-retention", 0, TT_OPTION_U64, &o->retention, "COUNT",
         "Number of this server's backups to keep (default: 28)"},
        {"backup-s3-credentials", 0, TT_OPTION_STRING, &o->s3_credentials, "FILE",
         "AWS credentials file, whose default profile is used (required with --backup-s3)"},
        {"backup-s3-region", 0, TT_OPTION_STRING, &o->s3_region, "REGION",
         "Region of the bucket (default: us-east-1)"},
        {"backup-s3-endpoint", 0, TT_OPTION_STRING, &o->s3_endpoint, "URL",
         "URL of an S3-compatible service (default: AWS)"},
        {"backup-s3-ca", 0, TT_OPTION_STRING, &o->s3_ca, "FILE",
         "CA certificates of that service (default: those of the system)"},
    };
    struct tt_option *rows = table + OPTION_COUNT - BACKUP_OPTION_COUNT - COMMAND_ONLY;
    memmove(rows + BACKUP_OPTION_COUNT, rows, COMMAND_ONLY * sizeof *rows);
    memcpy(rows, options, sizeof options);
}

/* Inserts the provider options where the backup options will follow them. */
static void insert_provider_rows(struct server_options *o, struct tt_option table[OPTION_COUNT])
{
    const struct tt_option options[PROVIDER_OPTION_COUNT] = {
        {"providers", 0, TT_OPTION_STRING, &o->providers, "DIR",
         "Directory of provider executables that provision Servers; see "
         "docs/guides/infrastructure/servers.md (default: none)"},
        {"provider-sandbox", 0, TT_OPTION_STRING, &o->provider_sandbox, "MODE",
         "Without Landlock or seccomp notifications, required refuses to run providers and "
         "best-effort runs them with access to this server's keys (default: required)"},
        {"provider-allow", 0, TT_OPTION_STRING, &o->install.allow, "SOURCES",
         "Comma-separated sources of Terraform providers that may be installed, such as "
         "hashicorp/* (default: only the contents of filesystem mirrors)"},
        {"provider-mirror", 0, TT_OPTION_STRING, &o->install.mirrors, "LIST",
         "Where to find Terraform providers: comma-separated directories, https URLs of network "
         "mirrors, and direct for the source's registry (default: direct)"},
        {"provider-ca", 0, TT_OPTION_STRING, &o->install.ca_file, "FILE",
         "CA certificates of private provider registries and mirrors (default: the system's)"},
        {"provider-proxy", 0, TT_OPTION_STRING, &o->install.proxy, "URL",
         "HTTP proxy for downloading Terraform providers and for their requests (default: none)"},
        {"provider-no-proxy", 0, TT_OPTION_STRING, &o->install.no_proxy, "HOSTS",
         "Comma-separated hosts and domains that bypass --provider-proxy (default: none)"},
    };
    struct tt_option *rows =
        table + OPTION_COUNT - BACKUP_OPTION_COUNT - PROVIDER_OPTION_COUNT - COMMAND_ONLY;
    memmove(rows + PROVIDER_OPTION_COUNT, rows, COMMAND_ONLY * sizeof *rows);
    memcpy(rows, options, sizeof options);
}

/* Inserts the audit options before the command-only ones. */
static void insert_audit_rows(struct server_options *o, struct tt_option table[OPTION_COUNT])
{
    const struct tt_option options[AUDIT_OPTION_COUNT] = {
        {"audit-retention", 0, TT_OPTION_U64, &o->audit_retention_days, "DAYS",
         "Days to keep the audit records of users (default: 400)"},
        {"audit-system-retention", 0, TT_OPTION_U64, &o->audit_system_retention_days, "DAYS",
         "Days to keep the audit records of servers, nodes and sites (default: 7)"},
        {"audit-max-size", 0, TT_OPTION_STRING, &o->audit_max_size, "SIZE",
         "Disk space for the audit log; see docs/ops/audit-log.md (default: a quarter of the "
         "data directory's file system, at most 16Gi)"},
    };
    struct tt_option *rows = table + OPTION_COUNT - BACKUP_OPTION_COUNT - PROVIDER_OPTION_COUNT -
                             AUDIT_OPTION_COUNT - COMMAND_ONLY;
    memmove(rows + AUDIT_OPTION_COUNT, rows, COMMAND_ONLY * sizeof *rows);
    memcpy(rows, options, sizeof options);
}

/* Inserts the console options before the command-only ones. */
static void insert_console_rows(struct server_options *o, struct tt_option table[OPTION_COUNT])
{
    const struct tt_option options[CONSOLE_OPTION_COUNT] = {
        {"console-listen", 0, TT_OPTION_STRING, &o->console.listen, "HOST:PORT",
         "Listen address of the web console; see docs/ops/console.md (default: disabled)"},
        {"console-url", 0, TT_OPTION_STRING, &o->console.url, "URL",
         "Address at which browsers open the console, such as https://tutti.example.com"},
        {"console-cert", 0, TT_OPTION_STRING, &o->console.cert, "FILE",
         "Certificate chain of the console listener; reloaded when it changes"},
        {"console-key", 0, TT_OPTION_STRING, &o->console.key, "FILE", "Key of --console-cert"},
    };
    struct tt_option *rows = table + OPTION_COUNT - INSERTED_COUNT - COMMAND_ONLY;
    memmove(rows + CONSOLE_OPTION_COUNT, rows, COMMAND_ONLY * sizeof *rows);
    memcpy(rows, options, sizeof options);
}

static void fill_table(struct server_options *o, struct tt_option table[OPTION_COUNT])
{
    const struct tt_option options[] = {
        {"name", 'n', TT_OPTION_STRING, &o->name, "NAME", "Name of this server (required)"},
        {"data-dir", 'd', TT_OPTION_STRING, &o->data_dir, "DIR", "Data directory (required)"},
        {"api-listen", 0, TT_OPTION_STRING, &o->api_listen, "HOST:PORT",
         "Listen address of the API (default: 127.0.0.1:6443)"},
        {"api-advertise", 0, TT_OPTION_STRING, &o->api_advertise, "HOST:PORT",
         "API address advertised to clients (default: --api-listen)"},
        {"workflow-listen", 0, TT_OPTION_STRING, &o->workflow_listen, "HOST:PORT",
         "Listen address of the Step Functions API; see docs/guides/workflows/step-functions-api.md"
         " (default: disabled)"},
        {"extra-listen-ip", 0, TT_OPTION_STRING, &o->extra_listen_ip, "IP",
         "Second IP address on which the API and the Step Functions API listen, with the same "
         "ports (default: none)"},
        {"peer-listen", 0, TT_OPTION_STRING, &o->peer_listen, "HOST:PORT",
         "Listen address for traffic from other servers (default: 127.0.0.1:7443)"},
        {"cert", 0, TT_OPTION_STRING, &o->cert, "FILE", "Certificate of this server (required)"},
        {"key", 0, TT_OPTION_STRING, &o->key, "FILE", "Private key of this server (required)"},
        {"ca", 0, TT_OPTION_STRING, &o->ca, "FILE", "Trusted CA certificates (required)"},
        {"ca-key", 0, TT_OPTION_STRING, &o->ca_key, "FILE",
         "CA private key, which lets this server sign join and renewal requests"},
        {"encryption-key", 0, TT_OPTION_STRING, &o->encryption_key, "FILE",
         "Root key that encrypts Secrets at rest"},
        TT_OPTION_ALIAS_OF("seal-key", "encryption-key"),
        {"encryption-passphrase", 0, TT_OPTION_STRING, &o->encryption_passphrase, "FILE",
         "File with a passphrase to use if there is no --encryption-key file"},
        TT_OPTION_ALIAS_OF("seal-passphrase", "encryption-passphrase"),
        {"encryption-salt", 0, TT_OPTION_STRING, &o->encryption_salt, "FILE",
         "Salt for the passphrase, created by \"tuttictl pki init\" and identical on all servers "
         "(default: seal.salt in --data-dir)"},
        TT_OPTION_ALIAS_OF("seal-salt", "encryption-salt"),
        {"bootstrap", 0, TT_OPTION_STRING, &o->bootstrap, "LIST",
         "Initial members as NAME=HOST:PORT,… (peer addresses), identical on all servers"},
        {"join", 0, TT_OPTION_STRING, &o->join, "URLS",
         "HTTPS URLs of a running cluster, used to join it and to rediscover it later"},
        {"api-threads", 0, TT_OPTION_U64, &o->api_threads, "COUNT",
         "Number of API threads (default: one per core and 384 MiB of memory)"},
        {"initial-feature-level", 0, TT_OPTION_U64, &o->initial_level, "N",
         "Feature level of a new cluster, for rolling back to a release (default: the highest)"},
        {"store-limit", 0, TT_OPTION_STRING, &o->store_limit, "SIZE",
         "Memory for stored objects, such as 4Gi; the smallest limit of all servers applies "
         "(default: a third of the memory beyond 64Mi)"},
        {"namespace-store-limit", 0, TT_OPTION_STRING, &o->namespace_store_limit, "SIZE",
         "Default share of each namespace in --store-limit (default: a quarter, at most 128Mi, "
         "and less on a disk below 16Gi)"},
        {"pod-network-cidr", 0, TT_OPTION_STRING, &o->pod_network_cidr, "CIDR",
         "IP range for pods, identical on all servers; each node is allocated a /24 (default: "
         "10.244.0.0/16)"},
        TT_OPTION_ALIAS_OF("pod-range", "pod-network-cidr"),
        {"egress", 0, TT_OPTION_STRING, &o->egress, "HOSTS",
         "Comma-separated hosts that workflows, webhooks, GitRepositories and AWS account "
         "endpoints may call over HTTPS; accepts *.example.com, http://HOST:PORT without TLS, and "
         "ssh://HOST for Git (default: none)"},
        {"controllers", 0, TT_OPTION_STRING, &o->controllers, "LIST",
         "Controllers to run while leading: * enables all, NAME enables one, -NAME disables one, "
         "none disables all; see docs/ops/quarantine.md (default: *)"},
        {"log-level", 0, TT_OPTION_STRING, &o->log_level, "LEVEL",
         "Log level: debug, info, warn or error (default: info)"},
        {"config", 0, TT_OPTION_STRING, &o->config.path, "FILE",
         "Configuration file with \"name = value\" lines; command-line options take precedence"},
        {"help", 'h', TT_OPTION_FLAG, &o->help, NULL, "Show this help"},
    };
    _Static_assert(sizeof options == (OPTION_COUNT - INSERTED_COUNT) * sizeof *table, "count");
    memcpy(table, options, sizeof options);
    insert_console_rows(o, table);
    insert_audit_rows(o, table);
    insert_provider_rows(o, table);
    insert_backup_rows(&o->backup, table);
}

void server_options_help(struct tt_buf *buf)
{
    struct server_options none = {.name = NULL};
    struct tt_option table[OPTION_COUNT];
    fill_table(&none, table);
    tt_buf_c(buf, "Usage: tuttid server [OPTIONS]\n\n"
                  "Run a server: a Raft member, the API and the controllers.\n\n");
    const struct tt_option_set set = {table, OPTION_COUNT};
    tt_options_help(&set, buf);
    tt_buf_c(buf,
             "\nTo create a cluster, pass the same --bootstrap list to every server.\n"
             "To add a server, run \"tuttictl cluster add\", start the server with --join, and\n"
             "then run \"tuttictl cluster promote\". With both options, a server with an empty\n"
             "data directory bootstraps the cluster, and --join applies to later starts.\n"
             "Create certificates and keys with \"tuttictl pki\".\n"
             "SIGTERM shuts the server down gracefully. SIGHUP reloads the certificates.\n");
}

static bool parse_size(const char *text, uint64_t *ret_bytes)
{
    return text == NULL || tt_capacity_parse(tt_str_c(text), ret_bytes);
}

static int parse_sandbox(struct server_options *o, struct tt_err *err)
{
    o->sandbox =
        (struct tt_sandbox){.is_best_effort = strcmp(o->provider_sandbox, "best-effort") == 0,
                            .hidden = {o->data_dir, o->key, o->ca_key, o->encryption_key,
                                       o->encryption_passphrase, o->encryption_salt, o->config.path,
                                       o->backup.dir, o->backup.s3_credentials, o->console.key}};
    return o->sandbox.is_best_effort || strcmp(o->provider_sandbox, "required") == 0
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "--provider-sandbox must be required or best-effort");
}

/* Makes --providers absolute, because each provider has its own working directory. Leaves symbolic
 * links unresolved, so that an operator can replace them while the server runs. */
static int resolve_providers(struct server_options *o, struct tt_err *err)
{
    char base[PATH_MAX];
    if (tt_str_c(o->providers).len == 0) {
        o->providers = NULL; /* an empty value must not select the working directory */
    } else if (o->providers[0] != '/') {
        if (getcwd(base, sizeof base) == NULL) {
            return TT_FAIL_ERRNO(err, errno, "--providers: read the working directory");
        }
        o->providers = o->resolved_providers = tt_xasprintf("%s/%s", base, o->providers);
    }
    return TT_OK;
}

static int parse_audit(struct server_options *o, struct tt_err *err)
{
    if (!parse_size(o->audit_max_size, &o->audit_size_max)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--audit-max-size must be a size of at least 1Mi, such as 50Gi");
    }
    return o->audit_retention_days > 0 && o->audit_retention_days <= AUDIT_DAYS_MAX &&
                   o->audit_system_retention_days > 0 &&
                   o->audit_system_retention_days <= AUDIT_DAYS_MAX
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST,
                         "--audit-retention and --audit-system-retention must be 1 to %d days",
                         AUDIT_DAYS_MAX);
}

static int parse_values(struct server_options *o, struct tt_err *err)
{
    if (o->initial_level > TT_FEATURE_LEVEL_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "--initial-feature-level must be at most %d",
                       TT_FEATURE_LEVEL_MAX);
    }
    if (!parse_size(o->store_limit, &o->store_limits.total) ||
        !parse_size(o->namespace_store_limit, &o->store_limits.per_namespace)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--store-limit and --namespace-store-limit must be sizes of at least 1Mi, "
                       "such as 4Gi");
    }
    if (!tt_log_level_parse(tt_str_c(o->log_level), &o->level)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--log-level must be debug, info, warn or error");
    }
    if (!tt_cidr_parse(tt_str_c(o->pod_network_cidr), &o->pods) || o->pods.bits < RANGE_BITS_MIN ||
        o->pods.bits > RANGE_BITS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--pod-network-cidr must be a CIDR with a prefix length of /%d to /%d",
                       RANGE_BITS_MIN, RANGE_BITS_MAX);
    }
    int r = parse_sandbox(o, err);
    if (r == TT_OK) {
        r = resolve_providers(o, err);
    }
    if (r == TT_OK) {
        r = parse_audit(o, err);
    }
    if (r == TT_OK) {
        r = tt_install_options_check(&o->install, err);
    }
    return r != TT_OK ? r : backup_options_check(&o->backup, o->data_dir, err);
}

static int check_required(const struct server_options *o, struct tt_err *err)
{
    const struct {
        const char *value; /* NULL if not given */
        const char *name;  /* option name without dashes */
    } required[] = {{o->name, "name"},
                    {o->data_dir, "data-dir"},
                    {o->cert, "cert"},
                    {o->key, "key"},
                    {o->ca, "ca"}};
    for (size_t i = 0; i < sizeof required / sizeof required[0]; i++) {
        if (required[i].value == NULL) {
            return TT_FAIL(err, TT_EBADREQUEST, "--%s is required; see \"tuttid server --help\"",
                           required[i].name);
        }
    }
    if (o->encryption_salt != NULL && o->encryption_passphrase == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--encryption-salt requires --encryption-passphrase");
    }
    return TT_OK;
}

/* Parses NAME=HOST:PORT,... and assigns IDs 1, 2, 3, ... in list order, so that every server
 * derives the same IDs from the same list. */
static int parse_bootstrap(struct server_options *o, struct tt_err *err)
{
    struct tt_str list = tt_str_c(o->bootstrap);
    struct tt_str item;
    bool self = false;
    while (list.len > 0 && tt_str_cut(&list, ',', &item)) {
        struct tt_str name;
        if (o->initial_count == TT_MEMBERS_MAX) {
            return TT_FAIL(err, TT_EBADREQUEST, "--bootstrap: at most %d members are allowed",
                           TT_MEMBERS_MAX);
        }
        struct tt_member *member = &o->initial[o->initial_count++];
        if (!tt_str_cut(&item, '=', &name) || name.len == 0 || name.len >= TT_NAME_SIZE ||
            item.len == 0 || item.len >= TT_ADDRESS_SIZE) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "--bootstrap: expected NAME=HOST:PORT,NAME=HOST:PORT,…");
        }
        *member = (struct tt_member){.id = o->initial_count, .role = TT_ROLE_VOTER};
        memcpy(member->name, name.ptr, name.len);
        memcpy(member->peer_address, item.ptr, item.len);
        int r = tt_host_port_check(member->peer_address, err);
        if (r != TT_OK) {
            return TT_WRAP(err, r, "--bootstrap");
        }
        if (strcmp(member->name, o->name) == 0) {
            o->member_id = member->id;
            self = true;
        }
    }
    if (!self) {
        return TT_FAIL(err, TT_EBADREQUEST, "--bootstrap does not list this server, %s", o->name);
    }
    return TT_OK;
}

static int check(struct server_options *o, struct tt_err *err)
{
    int r = parse_values(o, err);
    if (r == TT_OK) {
        r = check_required(o, err);
    }
    if (r == TT_OK) {
        r = tt_host_port(o->api_listen, o->api_host, sizeof o->api_host, &o->api_port, err);
    }
    if (r == TT_OK) {
        r = tt_host_port(o->peer_listen, o->peer_host, sizeof o->peer_host, &o->peer_port, err);
    }
    if (r == TT_OK && o->workflow_listen != NULL) {
        r = tt_host_port(o->workflow_listen, o->workflow_host, sizeof o->workflow_host,
                         &o->workflow_port, err);
    }
    if (r == TT_OK) {
        r = console_options_check(&o->console, err);
    }
    if (r == TT_OK && o->bootstrap != NULL) {
        r = parse_bootstrap(o, err);
    }
    if (o->api_advertise == NULL) {
        o->api_advertise = o->api_listen;
    }
    return r;
}

int server_options_parse(int argc, char **argv, struct server_options *ret, struct tt_err *err)
{
    struct server_options o = {.api_listen = "127.0.0.1:6443",
                               .peer_listen = "127.0.0.1:7443",
                               .pod_network_cidr = "10.244.0.0/16",
                               .provider_sandbox = "required",
                               .controllers = "*",
                               .backup.retention = 28,
                               .audit_retention_days = 400,
                               .audit_system_retention_days = 7,
                               .log_level = "info"};
    struct tt_option table[OPTION_COUNT];
    fill_table(&o, table);
    const struct tt_option_set set = {table, OPTION_COUNT};
    int r = tt_options_parse_daemon(&set, COMMAND_ONLY, argc, argv, &o.config, err);
    if (r == TT_OK && !o.help) {
        r = check(&o, err);
    }
    *ret = o;
    return r;
}

void server_options_fini(struct server_options *options)
{
    tt_buf_fini(&options->config.text);
    tt_free(options->resolved_providers);
}
