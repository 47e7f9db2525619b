/* tuttictl site invite lets another cluster report to this hub and receive work from it. tuttictl
 * site confirm approves a change that would replace or delete many of a site's workloads.
 * tuttictl site accept lets another cluster replace that of a site.
 *
 * `site invite` creates the Site if it does not exist, and a token that is valid for one
 * certificate with that name. The site uses the token with `tuttictl site join` (ctl/site/). */
#include <stdio.h>

#include "base/json.h"
#include "ctl/common/output.h"
#include "ctl/common/program.h"
#include "ctl/common/session.h"
#include "ctl/site/site_join.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"
#include "model/schema/format.h"

enum { BODY_SIZE_MAX = 64 << 10, TTL_S_DEFAULT = 3600 };

static int write_labels(struct tt_json_writer *w, const char *labels, struct tt_err *err)
{
    struct tt_str rest = tt_str_c(labels);
    struct tt_str pair;
    tt_json_object(w, "labels");
    while (rest.len > 0 && tt_str_cut(&rest, ',', &pair)) {
        struct tt_str key;
        if (!tt_str_cut(&pair, '=', &key) || key.len == 0 || pair.ptr == NULL) {
            return TT_FAIL(err, TT_EBADREQUEST, "--labels: expected NAME=VALUE,…");
        }
        TT_AUTO_FREE char *name = tt_str_xdup(key);
        tt_json_str(w, name, pair);
    }
    tt_json_object_end(w);
    return TT_OK;
}

static int write_site(struct tt_buf *body, const char *name, const char *labels, struct tt_err *err)
{
    struct tt_json_writer w;
    tt_json_begin(&w, body);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "apiVersion", "site.tutti.dev/v1");
    tt_json_c(&w, "kind", "Site");
    tt_json_object(&w, "metadata");
    tt_json_c(&w, "name", name);
    int r = labels != NULL ? write_labels(&w, labels, err) : TT_OK;
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    return r;
}

/* Creates the Site if it does not exist. Labels are rejected for an existing Site, whose current
 * labels already determine placement. */
static int create_site(struct ctl_session *session, const char *name, const char *labels,
                       struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    TT_AUTO_BUF struct tt_buf body;
    struct tt_err cause;
    tt_err_init(&cause);
    tt_buf_init(&body, BODY_SIZE_MAX);
    int r = write_site(&body, name, labels, err);
    if (r != TT_OK) {
        return r;
    }
    const struct ctl_request request = {.method = "POST",
                                        .path = TT_STR("/apis/site.tutti.dev/v1/sites"),
                                        .body = tt_buf_view(&body)};
    r = ctl_send_json(session, &request, &response, &cause);
    if (response.status == 409 && labels == NULL) {
        (void)fprintf(stderr,
                      "the Site %s exists; a certificate that it already has stays valid until it "
                      "is revoked\n",
                      name);
        return TT_OK;
    }
    if (r != TT_OK && err != NULL) {
        *err = cause;
    }
    return response.status == 409 ? TT_WRAP(err, r, "--labels can only be set on a new Site") : r;
}

static int create_token(struct ctl_session *session, const char *name, uint64_t ttl_s,
                        struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer w;
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "role", "site");
    tt_json_c(&w, "name", name);
    tt_json_u64(&w, "ttlSeconds", ttl_s);
    tt_json_object_end(&w);
    const struct ctl_request request = {
        .method = "POST", .path = TT_STR("/tutti/v1/tokens"), .body = tt_buf_view(&body)};
    int r = ctl_send_json(session, &request, &response, err);
    if (r == TT_OK) {
        yyjson_val *root = yyjson_doc_get_root(response.doc);
        ctl_print("%.*s\n", TT_STR_ARG(tt_json_get_str(root, "token")));
        TT_AUTO_FREE char *hub = site_server_urls(ctl_session_kubeconfig(session), ",");
        ctl_program_print(stderr,
                          "single-use token, expires at %.*s\nnext: at the site, run \"tuttictl "
                          "site join --hub %s --name %s --namespaces NAME,…\" and paste it\n",
                          TT_STR_ARG(tt_json_get_str(root, "expires")), hub, name);
    }
    return r;
}

struct invite_options {
    const char *labels;
    uint64_t ttl_s;
};

static int run_invite(const struct ctl_args *args, struct tt_err *err)
{
    const struct invite_options *options = args->state;
    struct ctl_session *session = args->session;
    int r = create_site(session, args->words[0], options->labels, err);
    return r == TT_OK ? create_token(session, args->words[0], options->ttl_s, err) : r;
}

/* Sends a merge patch for the Site that the first argument names. `suffix` extends its path. */
static int patch_site(const struct ctl_args *args, const char *suffix, struct tt_str body,
                      struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, BODY_SIZE_MAX);
    tt_buf_c(&path, "/apis/site.tutti.dev/v1/sites/");
    tt_uri_encode(&path, tt_str_c(args->words[0]));
    tt_buf_c(&path, suffix);
    const struct ctl_request request = {.method = "PATCH",
                                        .path = tt_buf_view(&path),
                                        .body = body,
                                        .content_type = "application/merge-patch+json"};
    return ctl_send_json(args->session, &request, &response, err);
}

static int run_accept(const struct ctl_args *args, struct tt_err *err)
{
    const char *id = args->words[1];
    if (format_dns1123_label(tt_str_c(id)) != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "CLUSTER_ID must be the UID of the cluster's namespace kube-system");
    }
    TT_AUTO_FREE char *body =
        tt_xasprintf("{\"status\":{\"clusterId\":\"%s\",\"pendingClusterId\":null}}", id);
    int r = patch_site(args, "/status?fieldValidation=Strict", tt_str_c(body), err);
    if (r == TT_OK) {
        ctl_print("accepted the cluster %s for the Site %s\n"
                  "a running agent of another cluster keeps its access until it is stopped\n",
                  id, args->words[0]);
    }
    return r;
}

static int run_confirm(const struct ctl_args *args, struct tt_err *err)
{
    struct tt_str hash = tt_str_c(args->words[1]);
    struct tt_str ns;
    if (!tt_str_cut(&hash, '=', &ns) || ns.len == 0 || hash.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "expected NAMESPACE=HASH, as shown in the Placement's Ready condition");
    }
    TT_AUTO_BUF struct tt_buf body;
    TT_AUTO_FREE char *annotation = tt_xasprintf("confirm.site.tutti.dev/%.*s", TT_STR_ARG(ns));
    struct tt_json_writer w;
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "metadata");
    tt_json_object(&w, "annotations");
    tt_json_str(&w, annotation, hash);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    return patch_site(args, "", tt_buf_view(&body), err);
}

static const struct ctl_option invite_options[] = {
    CTL_OPTION(struct invite_options, labels, "labels", 'l', "KEY=VALUE,…",
               "Labels to set on a new Site"),
    CTL_OPTION(struct invite_options, ttl_s, "ttl", 0, "SECONDS",
               "Lifetime of the token (default: 3600)"),
    {.name = NULL},
};

const struct ctl_command ctl_site_commands[] = {
    {
        .name = "site invite",
        .usage = "NAME [--labels KEY=VALUE,…]",
        .summary = "Create a Site and print its join token.",
        .help = "The token is valid for one certificate with that name. To revoke the\n"
                "certificate, run \"tuttictl pki revoke site/NAME\".\n\n"
                "Examples:\n"
                "  tuttictl site invite shop-7 --labels region=north,kind=shop >token",
        .options = invite_options,
        .state = CTL_STATE(struct invite_options, .ttl_s = TTL_S_DEFAULT),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_invite,
    },
    {
        .name = "site accept",
        .usage = "NAME CLUSTER_ID",
        .summary = "Accept another cluster as the replacement of a site.",
        .help = "The hub records which cluster a Site represents, and rejects any other.\n"
                "The accepted cluster receives all objects of the site, including Secrets.\n\n"
                "CLUSTER_ID is the UID of the cluster's namespace kube-system. The error of\n"
                "\"site join\" or the Site's ClusterAccepted condition shows it.\n\n"
                "Examples:\n"
                "  tuttictl site accept shop-7 3f0c5a1e-7b52-4d0e-9a43-6c1d2e8f9b70",
        .args_min = 2,
        .args_max = 2,
        .needs_session = true,
        .run = run_accept,
    },
    {
        .name = "site confirm",
        .usage = "NAME NAMESPACE=HASH",
        .summary = "Confirm a change that is on hold at a site.",
        .help = "A change needs confirmation if it disrupts more than 10 workloads and more than\n"
                "a quarter of those that a namespace has at a site. A workload is disrupted if it\n"
                "is deleted or scaled to 0, its pods are replaced or, for a Stack, it loses\n"
                "resources. A change also needs confirmation if it may delete data because the\n"
                "Site's labels no longer match a Placement.\n\n"
                "The Placement's Ready condition shows the change and the command to run.\n\n"
                "Examples:\n"
                "  tuttictl site confirm shop-7 shop=5be1c0d97a3f42e688d10c5fb2947e31",
        .args_min = 2,
        .args_max = 2,
        .needs_session = true,
        .run = run_confirm,
    },
    {.name = NULL},
};
