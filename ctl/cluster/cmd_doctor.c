/* tuttictl doctor checks every server and node, and suggests a next command for each problem.
 * tuttictl cluster finalize-upgrade allows the cluster to write data that only its current release
 * can read.
 *
 * doctor prints the leader's diagnosis. If there is no leader, or it cannot provide one, doctor
 * collects the members' metrics itself and evaluates them with the same function. If no server
 * responds, the command fails and the connection error is the diagnosis. Only the client knows the
 * kubeconfig, so it also checks that all servers listed there belong to one cluster. */
#include <inttypes.h>

#include "base/clock.h"
#include "base/elide.h"
#include "ctl/cluster/diagnosis.h"
#include "ctl/cluster/leader.h"
#include "ctl/common/output.h"
#include "lib/json/json.h"
#include "model/view/doctor/doctor.h"

enum { SCRAPE_TIMEOUT_S = 3, PROBE_TIMEOUT_S = 2, TEXT_MAX = 1 << 20 };

struct doctor {
    const char *output; /* -o; NULL: text */
    enum ctl_format format;
};
/* The /metrics responses, in member order. */
struct scrape {
    struct ctl_response *responses; /* owned; backing storage of `metrics` */
    struct tt_str *metrics;         /* owned */
    char **tls_errors;              /* owned, with its elements */
    size_t count;                   /* length of each array */
};

static void scrape_free(struct scrape *scrape)
{
    for (size_t i = 0; i < scrape->count; i++) {
        ctl_response_fini(&scrape->responses[i]);
        tt_free(scrape->tls_errors[i]);
    }
    tt_free(scrape->responses);
    tt_free(scrape->metrics);
    tt_free(scrape->tls_errors);
}

static void scrape_members(const struct ctl_common *common, yyjson_val *members,
                           struct scrape *scrape)
{
    struct ctl_common quick = *common;
    yyjson_val *member;
    size_t i, n;
    quick.timeout_s = SCRAPE_TIMEOUT_S;
    scrape->count = yyjson_arr_size(members);
    scrape->responses = tt_xcalloc(scrape->count + 1, sizeof *scrape->responses);
    scrape->metrics = tt_xcalloc(scrape->count + 1, sizeof *scrape->metrics);
    scrape->tls_errors = tt_xcalloc(scrape->count + 1, sizeof *scrape->tls_errors);
    yyjson_arr_foreach(members, i, n, member)
    {
        TT_AUTO(ctl_session) session = NULL;
        const struct ctl_request request = {
            .method = "GET", .path = TT_STR("/metrics"), .accept = "text/plain"};
        struct tt_str address = tt_json_get_str(member, "apiAddress");
        struct tt_err err;
        tt_err_init(&err);
        if (address.len > 0 && ctl_session_open_at(&quick, address, &session, NULL) == TT_OK &&
            ctl_send(session, &request, &scrape->responses[i], &err) == TT_OK) {
            scrape->metrics[i] = tt_buf_view(&scrape->responses[i].body);
        } else if (err.code == TT_ETLS) {
            scrape->tls_errors[i] = tt_xstrdup(tt_err_cause(&err));
        }
    }
}

/* Appends each entry's message after `prefix`, and its next step. Returns the number of entries. */
static size_t format_entries(yyjson_val *entries, const char *prefix, struct tt_buf *text)
{
    yyjson_val *entry;
    size_t i, count;
    yyjson_arr_foreach(entries, i, count, entry)
    {
        tt_buf_c(text, prefix);
        (void)ctl_write_printable(text, tt_json_get_str(entry, "message"));
        tt_buf_c(text, "\n  next: ");
        (void)ctl_write_printable(text, tt_json_get_str(entry, "next"));
        tt_buf_char(text, '\n');
    }
    return count;
}

size_t ctl_diagnosis_format(yyjson_val *diagnosis, struct tt_buf *text)
{
    return format_entries(yyjson_obj_get(diagnosis, "findings"), "", text);
}

/* Prints the diagnosis. Returns CTL_CHANGES if it has findings. */
static int print_diagnosis(enum ctl_format format, yyjson_val *diagnosis, struct tt_err *err)
{
    struct tt_str incomplete = tt_json_get_str(diagnosis, "incomplete");
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_MAX);
    size_t count = ctl_diagnosis_format(diagnosis, &text);
    if (count == 0 && incomplete.len == 0) {
        tt_buf_c(&text, "no problems found with the servers and nodes\n");
    }
    (void)format_entries(yyjson_obj_get(diagnosis, "recommendations"), "recommendation: ", &text);
    if (format == CTL_FORMAT_TABLE) {
        ctl_print_buf(&text);
    } else {
        ctl_print_value(format, diagnosis);
    }
    if (incomplete.len > 0) {
        return TT_FAIL(err, TT_EINTERNAL, "the nodes were not checked: %.*s",
                       TT_STR_ARG(incomplete));
    }
    return count == 0 ? TT_OK : CTL_CHANGES;
}

/* Returns a message if the server at `endpoint` responds with another cluster ID than `status` has,
 * and otherwise NULL. The caller frees it. */
static char *compare_cluster_id(const struct ctl_common *common, const struct tt_endpoint *endpoint,
                                yyjson_val *status)
{
    TT_AUTO(ctl_session) session = NULL;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_FREE char *address = ctl_endpoint_address(endpoint);
    struct ctl_common quick = *common;
    quick.timeout_s = PROBE_TIMEOUT_S;
    if (ctl_session_open_at(&quick, tt_str_c(address), &session, NULL) != TT_OK ||
        ctl_get(session, TT_STR("/tutti/v1/cluster"), &response, NULL) != TT_OK) {
        return NULL;
    }
    yyjson_val *other = yyjson_doc_get_root(response.doc);
    struct tt_str id = tt_json_get_str(status, "clusterId");
    struct tt_str other_id = tt_json_get_str(other, "clusterId");
    if (tt_str_eq(id, other_id)) {
        return NULL;
    }
    return tt_xasprintf(
        "the servers belong to different clusters: %.*s (%s) to %.*s, and %.*s to %.*s",
        TT_STR_ARG(tt_json_get_str(other, "self")), address, TT_STR_ARG(other_id),
        TT_STR_ARG(tt_json_get_str(status, "self")), TT_STR_ARG(id));
}

/* Prints the diagnosis, starting with a finding for each server in the kubeconfig that belongs to
 * another cluster than `status`. */
static int report(const struct ctl_args *args, yyjson_val *status, yyjson_doc *diagnosis,
                  struct tt_err *err)
{
    const struct doctor *doctor = args->state;
    TT_AUTO(ctl_session) session = NULL; /* the leader's session has only one endpoint */
    int r = ctl_session_open(&args->common, &session, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_kubeconfig *config = ctl_session_kubeconfig(session);
    yyjson_mut_doc *doc = yyjson_doc_mut_copy(diagnosis, NULL);
    yyjson_mut_val *findings = yyjson_mut_obj_get(yyjson_mut_doc_get_root(doc), "findings");
    for (uint32_t i = config->endpoint_count; i > 0; i--) {
        TT_AUTO_FREE char *message =
            compare_cluster_id(&args->common, &config->endpoint[i - 1], status);
        if (message != NULL) {
            yyjson_mut_val *finding = yyjson_mut_obj(doc);
            yyjson_mut_obj_add_str(doc, finding, "state", "failed");
            yyjson_mut_obj_add_strcpy(doc, finding, "message", message);
            yyjson_mut_obj_add_str(doc, finding, "next",
                                   "stop the servers that a recovery or restore has replaced: "
                                   "docs/ops/recovery.md, \"Fencing the old servers\"");
            yyjson_mut_arr_prepend(findings, finding);
        }
    }
    yyjson_doc *merged = yyjson_mut_doc_imut_copy(doc, NULL);
    r = merged != NULL ? print_diagnosis(doctor->format, yyjson_doc_get_root(merged), err)
                       : TT_FAIL(err, TT_ETOOLARGE, "the diagnosis is too large");
    yyjson_doc_free(merged);
    yyjson_mut_doc_free(doc);
    return r;
}

/* Checks only the servers, from this host. `failure` is why the leader provided no diagnosis, or
 * NULL if there is no leader. */
static int diagnose_here(const struct ctl_args *args, yyjson_val *status,
                         const struct tt_err *failure, struct tt_err *err)
{
    TT_AUTO_FREE char *incomplete = failure != NULL ? tt_err_text(failure) : NULL;
    TT_AUTO_BUF struct tt_buf json;
    struct scrape scrape = {0};
    tt_buf_init(&json, TEXT_MAX);
    scrape_members(&args->common, yyjson_obj_get(status, "members"), &scrape);
    const struct tt_doctor_input input = {.status = status,
                                          .metrics = scrape.metrics,
                                          .tls_errors = scrape.tls_errors,
                                          .now_s = tt_clock_wall_ms(tt_clock_real()) / 1000,
                                          .incomplete = incomplete};
    tt_doctor_write(&input, &json);
    scrape_free(&scrape);
    yyjson_doc *doc = yyjson_read(json.ptr, json.len, 0);
    int r = doc != NULL ? report(args, status, doc, err)
                        : TT_FAIL(err, TT_ETOOLARGE, "the diagnosis is too large");
    yyjson_doc_free(doc);
    return r;
}

static int run_doctor(const struct ctl_args *args, struct tt_err *err)
{
    struct doctor *doctor = args->state;
    TT_AUTO(ctl_session) session = NULL;
    CTL_AUTO_RESPONSE struct ctl_response status = {0};
    CTL_AUTO_RESPONSE struct ctl_response diagnosis = {0};
    struct tt_err failure;
    int r = ctl_format_parse_data(doctor->output, &doctor->format, err);
    if (r != TT_OK) {
        return r;
    }
    r = ctl_leader_open(&args->common, &session, &status, err);
    if (r == TT_EUNAVAILABLE || r == TT_ECLOSED || r == TT_ETIMEOUT) {
        return TT_WRAP(err, r,
                       "no server in the kubeconfig responds; on a server host, run \"journalctl "
                       "-u tuttid-server -n 50\"");
    }
    if (r != TT_OK) {
        return r; /* missing kubeconfig or invalid credentials; the error has a hint */
    }
    yyjson_val *root = yyjson_doc_get_root(status.doc);
    if (tt_json_get_str(root, "leader").len == 0) {
        return diagnose_here(args, root, NULL, err);
    }
    tt_err_init(&failure);
    r = ctl_get(session, TT_STR("/tutti/v1/doctor"), &diagnosis, &failure);
    if (r == TT_EFORBIDDEN) {
        *err = failure;
        return r;
    }
    return r == TT_OK ? report(args, root, diagnosis.doc, err)
                      : diagnose_here(args, root, &failure, err);
}

static int run_finalize_upgrade(const struct ctl_args *args, struct tt_err *err)
{
    TT_AUTO(ctl_session) session = NULL;
    CTL_AUTO_RESPONSE struct ctl_response status = {0};
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    const struct ctl_request request = {.method = "POST",
                                        .path = TT_STR("/tutti/v1/cluster/raise")};

    int r = ctl_leader_open(&args->common, &session, &status, err);
    if (r == TT_OK) {
        r = ctl_send_json(session, &request, &response, err);
    }
    if (r != TT_OK) {
        return r;
    }
    int64_t before = tt_json_get_i64(yyjson_doc_get_root(response.doc), "before", 0);
    int64_t level = tt_json_get_i64(yyjson_doc_get_root(response.doc), "featureLevel", 0);
    ctl_print(level > before ? "the cluster now uses feature level %" PRId64
                               "; versions that do not support it cannot join or rejoin\n"
                             : "the cluster already uses feature level %" PRId64
                               ", the highest that all servers support\n",
              level);
    return TT_OK;
}

static const struct ctl_option doctor_options[] = {
    CTL_OPTION(struct doctor, output, "output", 'o', "FORMAT", "Output format: json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_doctor_commands[] = {
    {
        .name = "doctor",
        .usage = "[OPTIONS]",
        .summary = "Diagnose servers, controllers and nodes, and suggest the next command.",
        .help = "Exit codes: 0 no problems; 2 problems were found. See docs/ops/monitoring.md for\n"
                "the checks.\n\n"
                "Examples:\n"
                "  tuttictl doctor",
        .has_connection_options = true,
        .options = doctor_options,
        .state = CTL_ZERO_STATE(struct doctor),
        .run = run_doctor,
    },
    {
        .name = "cluster finalize-upgrade",
        .alias = "cluster raise",
        .usage = "",
        .summary = "Enable the features of the installed version.",
        .help = "After an upgrade, the servers keep writing data that the previous version can\n"
                "read, so that you can roll back. This command ends that period: afterwards, a\n"
                "rollback requires restoring a backup.\n\n"
                "Examples:\n"
                "  tuttictl cluster finalize-upgrade",
        .has_connection_options = true,
        .run = run_finalize_upgrade,
    },
    {.name = NULL},
};
