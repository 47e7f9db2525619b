/* tuttictl doctor checks every server and node, and suggests a next command for each problem.
 * tuttictl cluster finalize-upgrade allows the cluster to write data that only its current release
 * can read.
 *
 * doctor collects the leader's status, each member's metrics and the nodes; doctor.c evaluates
 * them. If no server responds, the command fails and the connection error is the diagnosis. */
#include <inttypes.h>

#include "base/clock.h"
#include "ctl/cluster/doctor.h"
#include "ctl/cluster/leader.h"
#include "ctl/common/output.h"
#include "lib/json/json.h"

enum { SCRAPE_TIMEOUT_S = 3, TEXT_MAX = 1 << 20 };

/* The /metrics responses, in member order. */
struct scrape {
    struct ctl_response *responses; /* owned; backing storage of `metrics` */
    struct tt_str *metrics;         /* owned */
    size_t count;                   /* length of both arrays */
};

static void scrape_free(struct scrape *scrape)
{
    for (size_t i = 0; i < scrape->count; i++) {
        ctl_response_fini(&scrape->responses[i]);
    }
    tt_free(scrape->responses);
    tt_free(scrape->metrics);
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
    yyjson_arr_foreach(members, i, n, member)
    {
        TT_AUTO(ctl_session) session = NULL;
        const struct ctl_request request = {
            .method = "GET", .path = TT_STR("/metrics"), .accept = "text/plain"};
        struct tt_str address = tt_json_get_str(member, "apiAddress");
        if (address.len > 0 && ctl_session_open_at(&quick, address, &session, NULL) == TT_OK &&
            ctl_send(session, &request, &scrape->responses[i], NULL) == TT_OK) {
            scrape->metrics[i] = tt_buf_view(&scrape->responses[i].body);
        }
    }
}

/* Prints the findings. Returns CTL_CHANGES if there are any. */
static int print_findings(struct ctl_session *session, struct ctl_doctor_input *input,
                          struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response nodes = {0};
    CTL_AUTO_RESPONSE struct ctl_response quarantines = {0};
    TT_AUTO_BUF struct tt_buf text;
    int r = TT_OK;
    tt_buf_init(&text, TEXT_MAX);
    if (tt_json_get_str(input->status, "leader").len > 0) {
        r = ctl_get(session, TT_STR("/api/v1/nodes"), &nodes, err);
        input->nodes = yyjson_obj_get(yyjson_doc_get_root(nodes.doc), "items");
        /* Servers of the previous release do not have this resource. */
        if (ctl_get(session, TT_STR("/apis/infra.tutti.dev/v1/quarantines"), &quarantines, NULL) ==
            TT_OK) {
            input->quarantines = yyjson_obj_get(yyjson_doc_get_root(quarantines.doc), "items");
        }
    }
    uint32_t count = ctl_doctor_write(input, &text);
    ctl_print_buf(&text);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "cannot list the nodes");
    }
    if (count == 0) {
        ctl_print("no problems found with the servers and nodes\n");
    }
    return count == 0 ? TT_OK : CTL_CHANGES;
}

static int diagnose(const struct ctl_common *common, struct tt_err *err)
{
    TT_AUTO(ctl_session) session = NULL;
    CTL_AUTO_RESPONSE struct ctl_response status = {0};
    CTL_AUTO_RESPONSE struct ctl_response leases = {0};
    struct scrape scrape = {0};
    uint64_t started_ms = tt_clock_ms(tt_clock_real());
    int r = ctl_leader_open(common, &session, &status, err);
    if (r == TT_EUNAVAILABLE || r == TT_ECLOSED || r == TT_ETIMEOUT) {
        return TT_WRAP(err, r,
                       "no server in the kubeconfig responds; on a server host, run \"journalctl "
                       "-u tuttid-server -n 50\"");
    }
    if (r != TT_OK) {
        return r; /* missing kubeconfig or invalid credentials; the error has a hint */
    }
    struct ctl_doctor_input input = {.status = yyjson_doc_get_root(status.doc),
                                     .now_s = tt_clock_wall_ms(tt_clock_real()) / 1000};
    if (tt_json_get_str(input.status, "leader").len > 0 &&
        ctl_get(session, TT_STR("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"),
                &leases, NULL) == TT_OK) {
        input.leases = yyjson_obj_get(yyjson_doc_get_root(leases.doc), "items");
        input.leases_age_s = (tt_clock_ms(tt_clock_real()) - started_ms) / 1000;
    }
    scrape_members(common, yyjson_obj_get(input.status, "members"), &scrape);
    input.metrics = scrape.metrics;
    r = print_findings(session, &input, err);
    scrape_free(&scrape);
    return r;
}

static int run_doctor(const struct ctl_args *args, struct tt_err *err)
{
    return diagnose(&args->common, err);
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

const struct ctl_command ctl_doctor_commands[] = {
    {
        .name = "doctor",
        .usage = "",
        .summary = "Diagnose servers, controllers and nodes, and suggest the next command.",
        .help = "Exit codes: 0 no problems; 2 problems were found. See docs/ops/monitoring.md for\n"
                "the checks.\n\n"
                "Examples:\n"
                "  tuttictl doctor",
        .has_connection_options = true,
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
