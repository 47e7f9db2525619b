/* Certificates are issued at every start, so a cluster starts however long it was stopped. The
 * encryption key is the only file in pki/ that cannot be replaced. */
#include "agent/dev/credentials.h"

#include <errno.h>
#include <openssl/pem.h>
#include <unistd.h>

#include "agent/dev/process.h"
#include "base/clock.h"
#include "base/file.h"
#include "lib/tls/pki.h"
#include "lib/tls/seal.h"
#include "model/kinds/core/server_hosts.h"

#define HOSTS      "localhost," DEV_LOOPBACK "," DEV_NODE_IP
#define ACCESS_KEY "aws-access-key"

enum { VALIDITY_S = 365 * 24 * 3600, KEY_FILE_MAX = 4096 };

static const char AWS_ACCOUNT[] =
    "apiVersion: v1\n"
    "kind: Namespace\n"
    "metadata:\n"
    "  name: default\n"
    "  annotations: {tutti.dev/allowed-networks: 'public,private,127.0.0.0/8,::1/128'}\n"
    "---\n"
    "apiVersion: v1\n"
    "kind: ServiceAccount\n"
    "metadata: {name: aws, namespace: default}\n"
    "---\n"
    "apiVersion: rbac.authorization.k8s.io/v1\n"
    "kind: RoleBinding\n"
    "metadata: {name: aws, namespace: default}\n"
    "roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}\n"
    "subjects: [{kind: ServiceAccount, name: aws, namespace: default}]\n"
    "---\n"
    "apiVersion: rbac.authorization.k8s.io/v1\n"
    "kind: RoleBinding\n"
    "metadata: {name: aws-worker, namespace: default}\n"
    "roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: 'tutti:worker'}\n"
    "subjects: [{kind: ServiceAccount, name: aws, namespace: default}]\n";

/* Reports whether the certificate at `path` is valid from now for at least VALIDITY_S. */
static bool is_long_lived(const char *path, uint64_t now_ms)
{
    time_t now_s = (time_t)(now_ms / 1000);
    time_t end_s = now_s + VALIDITY_S;
    BIO *file = BIO_new_file(path, "r");
    X509 *cert = file != NULL ? PEM_read_bio_X509(file, NULL, NULL, NULL) : NULL;
    bool is_valid = cert != NULL && X509_cmp_time(X509_get0_notBefore(cert), &now_s) < 0 &&
                    X509_cmp_time(X509_get0_notAfter(cert), &end_s) > 0;
    X509_free(cert);
    (void)BIO_free(file); /* only read */
    return is_valid;
}

/* Loads the CA, or creates one if it is missing, incomplete or about to expire. */
static int open_ca(const struct dev_state *state, uint64_t now_ms, struct tt_pki_ca **ret_ca,
                   struct tt_err *err)
{
    const char *cert = dev_path(state, "ca.crt");
    const char *key = dev_path(state, "pki/ca.key");
    if (is_long_lived(cert, now_ms) && tt_pki_ca_load(cert, key, ret_ca, NULL) == TT_OK) {
        return TT_OK;
    }
    int r = tt_pki_ca_new("tutti-dev", now_ms, 0, ret_ca, err);
    return r != TT_OK ? r : tt_pki_ca_save(*ret_ca, cert, key, err);
}

static int issue_certificates(const struct dev_state *state, struct tt_err *err)
{
    char server_hosts[TT_SERVER_HOSTS_SIZE];
    uint64_t now_ms = tt_clock_wall_ms(tt_clock_real());
    TT_AUTO(tt_pki_ca) ca = NULL;
    struct tt_pki_subject subjects[] = {
        {.role = TT_IDENTITY_SERVER, .name = DEV_NAME, .hosts = server_hosts},
        {.role = TT_IDENTITY_AGENT, .name = DEV_NAME, .hosts = HOSTS},
        {.role = TT_IDENTITY_USER, .name = "admin", .groups = "tutti:admins"},
    };
    int r = tt_server_hosts(HOSTS, server_hosts, err);
    if (r != TT_OK) {
        return r;
    }
    r = open_ca(state, now_ms, &ca, err);
    for (size_t i = 0; r == TT_OK && i < sizeof subjects / sizeof subjects[0]; i++) {
        const char *stem =
            dev_format(state, "%s/pki/%s", state->dir, tt_role_name(subjects[i].role));
        subjects[i].validity_s = VALIDITY_S;
        r = tt_pki_issue_files(ca, &subjects[i], now_ms, dev_format(state, "%s.crt", stem),
                               dev_format(state, "%s.key", stem), err);
    }
    return r;
}

static int create_encryption_key(const struct dev_state *state, struct tt_err *err)
{
    const char *path = dev_path(state, "pki/seal.key");
    if (tt_path_exists(path)) {
        return TT_OK;
    }
    if (tt_path_exists(dev_path(state, "server/member"))) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "the encryption key %s is missing, so the stored Secrets cannot be read; "
                       "restore it, or delete %s to start a new cluster",
                       path, state->dir);
    }
    int r = tt_dir_create(dev_path(state, "pki"), 0700, err);
    return r != TT_OK ? r : tt_seal_root_create(path, err);
}

/* Lets the user who ran sudo use the cluster without sudo. */
static int give_to_user(const char *path, struct tt_err *err)
{
    if (dev_invoking_user() != geteuid() && lchown(path, dev_invoking_user(), (gid_t)-1) != 0) {
        return TT_FAIL_ERRNO(err, errno, "change the owner of %s", path);
    }
    return TT_OK;
}

int dev_credentials_issue(const struct dev_state *state, struct tt_err *err)
{
    const char *path = dev_path(state, "admin.kubeconfig");
    int r = create_encryption_key(state, err);
    if (r != TT_OK) {
        return r;
    }
    r = issue_certificates(state, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "issue the certificates");
    }
    r = dev_command(state,
                    DEV_ARGV(dev_format(state, "%s/tuttictl", state->programs), "kubeconfig",
                             "--server", dev_address(state, DEV_LOOPBACK, DEV_PORT_API), "--ca",
                             dev_path(state, "ca.crt"), "--cert", dev_path(state, "pki/user.crt"),
                             "--key", dev_path(state, "pki/user.key"), "--embed-certs", "--output",
                             path),
                    NULL, NULL, err);
    return r != TT_OK ? TT_WRAP(err, r, "write %s", path) : give_to_user(path, err);
}

/* Sets *ret_exports to the shell commands that export the access key. Keeps the key of the previous
 * start while its Secret exists, so that open shells continue to work. */
static int get_access_key(const struct dev_state *state, const char **ret_exports,
                          struct tt_err *err)
{
    const char *path = dev_path(state, "pki/" ACCESS_KEY);
    TT_AUTO_BUF struct tt_buf saved = {0};
    if (tt_file_read(path, KEY_FILE_MAX, &saved, NULL) == TT_OK) {
        int r = dev_tuttictl(state, DEV_ARGV("get", "secret", ACCESS_KEY), NULL, NULL, NULL);
        if (r == TT_OK || r == TT_ECANCELED) {
            *ret_exports = dev_format(state, "%.*s", TT_STR_ARG(tt_buf_view(&saved)));
            return r;
        }
        (void)unlink(path); /* must not outlive its Secret if the next steps are interrupted */
    }
    int r = dev_tuttictl(state, DEV_ARGV("delete", "secret", ACCESS_KEY, "--ignore-not-found"),
                         NULL, NULL, err);
    if (r != TT_OK) {
        return r;
    }
    r = dev_tuttictl(state, DEV_ARGV("access-key", "create", "aws", "--name", ACCESS_KEY), NULL,
                     ret_exports, err);
    return r != TT_OK ? r : tt_file_write_atomic(path, tt_str_c(*ret_exports), 0600, err);
}

int dev_credentials_write_aws(const struct dev_state *state, struct tt_err *err)
{
    const char *path = dev_path(state, "aws.env");
    const char *exports = "";
    int r = dev_tuttictl(state, DEV_ARGV("apply", "-f", "-"), AWS_ACCOUNT, NULL, err);
    if (r != TT_OK) {
        return r;
    }
    r = get_access_key(state, &exports, err);
    if (r != TT_OK) {
        return r;
    }
    const char *text = dev_format(state,
                                  "%s\nunset AWS_SESSION_TOKEN\n"
                                  "export AWS_REGION=us-east-1\n"
                                  "export AWS_DEFAULT_REGION=us-east-1\n"
                                  "export AWS_CA_BUNDLE=%s\n"
                                  "export AWS_ENDPOINT_URL_SFN=https://%s\n"
                                  "export AWS_ENDPOINT_URL_EVENTBRIDGE=$AWS_ENDPOINT_URL_SFN\n"
                                  "export AWS_DISABLE_HOST_PREFIX_INJECTION=true\n",
                                  exports, dev_quote(state, dev_path(state, "ca.crt")),
                                  dev_address(state, DEV_LOOPBACK, DEV_PORT_WORKFLOW));
    r = tt_file_write_atomic(path, tt_str_c(text), 0600, err);
    return r != TT_OK ? r : give_to_user(path, err);
}
