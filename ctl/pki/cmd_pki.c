/* tuttictl pki init and issue: manage the cluster's CA and issue certificates, using local files.
 *
 * A PKI directory holds ca.crt, ca.key, seal.key (the root key that encrypts Secrets), seal.salt
 * (for a passphrase instead of that key), and NAME.crt and NAME.key for each certificate issued
 * there. No server is needed, but `pki issue` reads the current revision from one if it can
 * (issue_revision.h). */
#include <stdio.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/mem.h"
#include "ctl/common/command.h"
#include "ctl/pki/issue_revision.h"
#include "ctl/pki/pki_files.h"
#include "lib/tls/pki.h"
#include "lib/tls/seal.h"
#include "model/kinds/core/server_hosts.h"

enum {
    PATH_SIZE = 1024,
    NAME_RESERVE = 160,
    CA_DAYS_DEFAULT = 3650,
    CA_DAYS_MAX = 36500,
    USER_DAYS_DEFAULT = 365,
    HOURS_MAX = CA_DAYS_MAX * 24,
};

struct paths {
    char ca_cert[PATH_SIZE];   /* DIR/ca.crt */
    char ca_key[PATH_SIZE];    /* DIR/ca.key */
    char seal_key[PATH_SIZE];  /* DIR/seal.key */
    char seal_salt[PATH_SIZE]; /* DIR/seal.salt, the longest path */
};

static int fill_paths(const char *dir, struct paths *paths, struct tt_err *err)
{
    int longest = snprintf(paths->seal_salt, PATH_SIZE, "%s/seal.salt", dir);
    (void)snprintf(paths->seal_key, PATH_SIZE, "%s/seal.key", dir);
    (void)snprintf(paths->ca_cert, PATH_SIZE, "%s/ca.crt", dir);
    (void)snprintf(paths->ca_key, PATH_SIZE, "%s/ca.key", dir);
    if (longest < 0 || longest >= PATH_SIZE - NAME_RESERVE) {
        return TT_FAIL(err, TT_EBADREQUEST, "--dir: the path is too long");
    }
    return TT_OK;
}

static uint64_t now_ms(void)
{
    return tt_clock_wall_ms(tt_clock_real());
}

static int create_ca(const struct paths *paths, const char *cluster, uint64_t days,
                     struct tt_err *err)
{
    if (tt_path_exists(paths->ca_cert) || tt_path_exists(paths->ca_key)) {
        return TT_FAIL(err, TT_EEXISTS,
                       "%s already exists: a new CA would invalidate every certificate that it "
                       "issued; to replace it, delete it manually",
                       paths->ca_cert);
    }
    TT_AUTO(tt_pki_ca) ca = NULL;
    int r = tt_pki_ca_new(cluster, now_ms(), days * 86400u, &ca, err);
    return r != TT_OK ? r : tt_pki_ca_save(ca, paths->ca_cert, paths->ca_key, err);
}

struct init_options {
    const char *dir;
    const char *cluster;
    uint64_t days;
};

static int run_init(const struct ctl_args *args, struct tt_err *err)
{
    const struct init_options *options = args->state;
    struct paths paths = {.ca_cert = ""};
    if (options->days == 0 || options->days > CA_DAYS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "--days must be between 1 and %d", CA_DAYS_MAX);
    }
    int r = fill_paths(options->dir, &paths, err);
    if (r == TT_OK) {
        r = tt_dir_create(options->dir, 0700, err);
    }
    if (r == TT_OK) {
        r = create_ca(&paths, options->cluster, options->days, err);
    }
    if (r == TT_OK && !tt_path_exists(paths.seal_key)) {
        r = tt_seal_root_create(paths.seal_key, err);
    }
    if (r == TT_OK && !tt_path_exists(paths.seal_salt)) {
        r = tt_seal_salt_create(paths.seal_salt, err);
    }
    if (r == TT_OK) {
        ctl_print("created the CA of cluster %s in %s (keep ca.key and seal.key safe)\n"
                  "next: tuttictl pki issue --dir %s server NAME\n",
                  options->cluster, paths.ca_cert, options->dir);
    }
    return r;
}

static bool parse_role(const char *text, enum tt_role *ret_role)
{
    const enum tt_role roles[] = {TT_IDENTITY_SERVER, TT_IDENTITY_AGENT, TT_IDENTITY_USER};
    for (size_t i = 0; i < sizeof roles / sizeof roles[0]; i++) {
        if (strcmp(text, tt_role_name(roles[i])) == 0) {
            *ret_role = roles[i];
            return true;
        }
    }
    return false;
}

/* The options of `pki issue`. */
struct issue {
    const char *dir;        /* the PKI directory, which holds the CA */
    const char *out;        /* NULL: the PKI directory */
    const char *hosts;      /* comma-separated; NULL for users */
    const char *groups;     /* a user's groups, comma-separated, or NULL */
    uint64_t hours;         /* validity, 1 to HOURS_MAX; UINT64_MAX: not given */
    const char *kubeconfig; /* NULL: the default one, if it trusts this CA */
    const char *as_of;      /* NULL: query the cluster */
    enum tt_role role;      /* server, agent or user */
    const char *name;       /* name of the identity and its files */
};

/* Determines the revision to record in the certificate. An unreachable cluster causes only a
 * warning, because the revision matters only for an identity that was revoked. */
static int find_revision(const struct issue *issue, const struct tt_pki_ca *ca,
                         struct ctl_issue_revision *ret, struct tt_err *err)
{
    struct tt_err cause;
    char text[512];
    tt_err_init(&cause);
    if (issue->as_of != NULL) {
        return ctl_issue_revision_parse(tt_str_c(issue->as_of), ret, err);
    }
    if (ctl_issue_revision_query(issue->kubeconfig, ca, ret, &cause) != TT_OK) {
        (void)tt_err_format(&cause, text, sizeof text);
        (void)fprintf(
            stderr,
            "Warning: cannot query the cluster (%s). If %s/%s was ever revoked, this certificate "
            "is not valid: issue it again when the cluster is reachable, or use --as-of\n",
            text, tt_role_name(issue->role), issue->name);
    }
    return TT_OK;
}

static int issue(const struct issue *issue, struct tt_err *err)
{
    struct paths paths = {.ca_cert = ""};
    char cert[PATH_SIZE];
    char key[PATH_SIZE];
    const char *out = issue->out != NULL ? issue->out : issue->dir;
    int r = fill_paths(issue->dir, &paths, err);
    int size = snprintf(cert, sizeof cert, "%s/%s.crt", out, issue->name);
    (void)snprintf(key, sizeof key, "%s/%s.key", out, issue->name);
    if (r == TT_OK && (size < 0 || (size_t)size >= sizeof cert)) {
        r = TT_FAIL(err, TT_EBADREQUEST, "--out: the path is too long");
    }
    TT_AUTO(tt_pki_ca) ca = NULL;
    if (r == TT_OK) {
        r = tt_pki_ca_load(paths.ca_cert, paths.ca_key, &ca, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "cannot load a CA from %s (create one with \"tuttictl pki init\")",
                       issue->dir);
    }
    struct ctl_issue_revision as_of;
    r = find_revision(issue, ca, &as_of, err);
    if (r != TT_OK) {
        return r;
    }
    char hosts[TT_SERVER_HOSTS_SIZE];
    if (issue->role == TT_IDENTITY_SERVER) {
        r = tt_server_hosts(issue->hosts, hosts, err);
    }
    const struct tt_pki_subject subject = {
        .role = issue->role,
        .name = issue->name,
        .hosts = issue->role == TT_IDENTITY_SERVER ? hosts : issue->hosts,
        .groups = issue->groups,
        .validity_s = issue->hours * 3600u,
        .store_id = as_of.store_id,
        .revision = as_of.revision};
    if (r == TT_OK) {
        r = tt_dir_create(out, 0700, err);
    }
    if (r == TT_OK) {
        r = ctl_pki_may_write(out, issue->role, issue->name, err);
    }
    if (r == TT_OK) {
        r = tt_pki_issue_files(ca, &subject, as_of.wall_ms, cert, key, err);
    }
    if (r == TT_OK) {
        ctl_print("%s\n", cert);
    }
    return r;
}

static int run_issue(const struct ctl_args *args, struct tt_err *err)
{
    struct issue *options = args->state;
    if (!parse_role(args->words[0], &options->role)) {
        return TT_FAIL(err, TT_EBADREQUEST, "the role must be server, agent or user");
    }
    options->name = args->words[1];
    if (options->hours == UINT64_MAX) {
        options->hours = options->role == TT_IDENTITY_USER ? USER_DAYS_DEFAULT * 24 : 24;
    }
    if (options->hours == 0 || options->hours > HOURS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "--hours must be between 1 and %d", HOURS_MAX);
    }
    if (options->hosts == NULL && options->role != TT_IDENTITY_USER) {
        options->hosts = "localhost,127.0.0.1";
    }
    return issue(options, err);
}

static const struct ctl_option init_options[] = {
    CTL_OPTION(struct init_options, dir, "dir", 'd', "DIR", "PKI directory (default: pki)"),
    CTL_OPTION(struct init_options, cluster, "cluster", 0, "NAME",
               "Trust domain of the cluster (default: tutti)"),
    CTL_OPTION(struct init_options, days, "days", 0, "DAYS",
               "Validity period of the CA certificate (default: 3650)"),
    {.name = NULL},
};

static const struct ctl_option issue_options[] = {
    CTL_OPTION(struct issue, dir, "dir", 'd', "DIR", "PKI directory (default: pki)"),
    CTL_OPTION(struct issue, out, "out", 'o', "DIR",
               "Output directory (default: the PKI directory)"),
    CTL_OPTION(struct issue, hosts, "hosts", 0, "LIST",
               "DNS names and IP addresses of a server or agent (default: localhost,127.0.0.1)"),
    CTL_OPTION(struct issue, groups, "groups", 0, "LIST",
               "Comma-separated groups of a user; tutti:admins has all permissions"),
    CTL_OPTION(struct issue, hours, "hours", 0, "HOURS",
               "Validity period (default: 24, or 8760 for users)"),
    CTL_OPTION(struct issue, kubeconfig, "kubeconfig", 0, "FILE",
               "Kubeconfig used to read the cluster's current revision (default: $KUBECONFIG, or "
               "~/.kube/config)"),
    CTL_OPTION(struct issue, as_of, "as-of", 0, "STORE-ID/REVISION",
               "Revision printed by \"pki revoke\", for use when the cluster is unreachable"),
    {.name = NULL},
};

const struct ctl_command ctl_pki_commands[] = {
    {
        .name = "pki init",
        .usage = "[--dir DIR] [--cluster NAME]",
        .summary = "Create a CA and the encryption key for Secrets.",
        .help = "Examples:\n"
                "  tuttictl pki init --dir pki --cluster prod",
        .options = init_options,
        .state = CTL_STATE(struct init_options, .dir = "pki", .cluster = "tutti",
                           .days = CA_DAYS_DEFAULT),
        .run = run_init,
    },
    {
        .name = "pki issue",
        .usage = "server|agent|user NAME [OPTIONS]",
        .summary = "Issue a certificate and key as NAME.crt and NAME.key.",
        .help = "Examples:\n"
                "  tuttictl pki issue server s1 --hosts 10.0.0.1,localhost\n"
                "  tuttictl pki issue user alice --groups tutti:admins",
        .options = issue_options,
        .state = CTL_STATE(struct issue, .dir = "pki", .hours = UINT64_MAX),
        .args_min = 2,
        .args_max = 2,
        .run = run_issue,
    },
    {.name = NULL},
};
