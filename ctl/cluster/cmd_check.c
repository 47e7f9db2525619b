/* tuttictl cluster check: reports through its exit code whether every server is healthy, or whether
 * one server can be stopped. Rolling upgrades wait for this check between servers.
 *
 * The command reads the members from the leader and then probes the readiness of each voter's API.
 * A server can be stopped if all other voters are healthy and form a quorum without it, so at most
 * one server is down at a time. With --wait, the check is retried until it passes. A failed check
 * returns TT_EUNAVAILABLE and lists every problem. */
#include <inttypes.h>
#include <time.h>

#include "base/clock.h"
#include "ctl/cluster/leader.h"
#include "ctl/common/output.h"
#include "lib/json/json.h"

enum {
    /* Lag in entries above which a voter is still catching up. This is about as much as is
     * replicated between two checks at full load. */
    LAG_MAX = 5000,
    PROBE_TIMEOUT_S = 3,
    RETRY_MS = 250,
    TEXT_MAX = 1500,
};

struct check {
    struct ctl_common common;
    const char *without; /* the server to be stopped, or NULL */
    uint64_t wait_s;     /* how long to retry */
};
/* The state of one check attempt. */
struct check_attempt {
    const struct check *check;
    yyjson_val *status; /* cluster status from the leader */
    uint64_t voters;
    uint64_t healthy;       /* healthy voters, excluding check->without */
    bool is_member;         /* check->without is a member */
    struct tt_buf problems; /* messages separated by "; " */
};

static void TT_PRINTF(2, 3)
add_problem(struct check_attempt *attempt, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    tt_buf_c(&attempt->problems, attempt->problems.len > 0 ? "; " : "");
    tt_buf_vprintf(&attempt->problems, fmt, args);
    va_end(args);
}

/* Requests `path` from the server at `address`, and reports whether that succeeded. */
static bool probe(const struct check *check, struct tt_str address, const char *path,
                  struct ctl_response *response)
{
    TT_AUTO(ctl_session) session = NULL;
    struct ctl_common quick = check->common;
    quick.timeout_s = PROBE_TIMEOUT_S;
    const struct ctl_request request = {.method = "GET", .path = tt_str_c(path), .accept = "*/*"};
    return ctl_session_open_at(&quick, address, &session, NULL) == TT_OK &&
           ctl_send(session, &request, response, NULL) == TT_OK;
}

static bool is_api_ready(const struct check *check, struct tt_str address)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    return probe(check, address, "/readyz", &response);
}

static bool has_wrong_key(const struct check *check, struct tt_str address)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    return probe(check, address, "/metrics", &response) &&
           tt_str_find_str(tt_buf_view(&response.body),
                           TT_STR("\ntutti_encryption_key_mismatch 1\n")) >= 0;
}

static void check_voter(struct check_attempt *attempt, yyjson_val *member)
{
    struct tt_str name = tt_json_get_str(member, "name");
    struct tt_str address = tt_json_get_str(member, "apiAddress");
    int64_t lag = tt_json_get_i64(attempt->status, "commitIndex", 0) -
                  tt_json_get_i64(member, "lastIndex", 0);
    if (!yyjson_get_bool(yyjson_obj_get(member, "reachable"))) {
        add_problem(attempt, "%.*s is not reachable from the leader", TT_STR_ARG(name));
    } else if (lag > LAG_MAX) {
        add_problem(attempt, "%.*s is %" PRId64 " entries behind", TT_STR_ARG(name), lag);
    } else if (!is_api_ready(attempt->check, address)) {
        add_problem(attempt, "the API of %.*s (%.*s) is not ready, or not reachable from this host",
                    TT_STR_ARG(name), TT_STR_ARG(address));
    } else if (attempt->check->without == NULL && has_wrong_key(attempt->check, address)) {
        /* --without ignores the key, because correcting it requires a restart. */
        add_problem(
            attempt,
            "%.*s has the wrong encryption key (docs/ops/joining.md, \"A wrong or lost key\")",
            TT_STR_ARG(name));
    } else {
        attempt->healthy++;
    }
}

static void check_voters(struct check_attempt *attempt)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(yyjson_obj_get(attempt->status, "members"));
    yyjson_val *member;
    while ((member = yyjson_arr_iter_next(&iter)) != NULL) {
        bool is_voter = tt_str_eq_c(tt_json_get_str(member, "role"), "voter");
        bool is_leaving = attempt->check->without != NULL &&
                          tt_str_eq_c(tt_json_get_str(member, "name"), attempt->check->without);
        attempt->is_member = attempt->is_member || is_leaving;
        attempt->voters += is_voter;
        if (is_voter && !is_leaving) {
            check_voter(attempt, member);
        }
    }
}

static int report_result(struct check_attempt *attempt, struct tt_err *err)
{
    const char *without = attempt->check->without;
    if (without != NULL && !attempt->is_member) {
        return TT_FAIL(err, TT_ENOTFOUND, "member %s not found", without);
    }
    if (without != NULL && attempt->problems.len == 0 &&
        attempt->healthy < attempt->voters / 2 + 1) {
        add_problem(attempt, "stopping %s would lose quorum: the cluster has %" PRIu64 " voters",
                    without, attempt->voters);
    }
    if (attempt->problems.len > 0) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "%.*s", TT_STR_ARG(tt_buf_view(&attempt->problems)));
    }
    struct tt_str leader = tt_json_get_str(attempt->status, "leader");
    if (without != NULL) {
        ctl_print("%s can be stopped: all other voters are healthy; %.*s leads the cluster\n",
                  without, TT_STR_ARG(leader));
    } else {
        ctl_print("all %" PRIu64 " voters are healthy; %.*s leads the cluster\n", attempt->voters,
                  TT_STR_ARG(leader));
    }
    return TT_OK;
}

static int check_once(const struct check *check, struct tt_err *err)
{
    TT_AUTO(ctl_session) session = NULL;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = ctl_leader_open(&check->common, &session, &response, err);
    if (r != TT_OK) {
        return r;
    }
    struct check_attempt attempt = {.check = check, .status = yyjson_doc_get_root(response.doc)};
    struct tt_str leader = tt_json_get_str(attempt.status, "leader");
    if (leader.len == 0) {
        return TT_FAIL(
            err, TT_EUNAVAILABLE,
            "no leader: a quorum of voters must be running and able to reach each other");
    }
    if (!tt_str_eq(leader, tt_json_get_str(attempt.status, "self"))) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the leader %.*s does not respond to this client",
                       TT_STR_ARG(leader));
    }
    tt_buf_init(&attempt.problems, TEXT_MAX);
    check_voters(&attempt);
    r = report_result(&attempt, err);
    tt_buf_fini(&attempt.problems);
    return r;
}

/* Reports whether a retry may succeed. An unknown name or a rejected certificate is permanent. */
static bool is_retryable(int code)
{
    return code == TT_EUNAVAILABLE || code == TT_ETIMEOUT || code == TT_ECLOSED ||
           code == TT_ENOTLEADER || code == TT_EBUSY;
}

static int run_check(const struct ctl_args *args, struct tt_err *err)
{
    struct check *check = args->state;
    check->common = args->common;
    uint64_t end_ms = tt_clock_ms(tt_clock_real()) + check->wait_s * 1000;

    for (;;) {
        const struct timespec pause = {.tv_nsec = RETRY_MS * 1000000L};
        tt_err_init(err);
        int r = check_once(check, err);
        if (!is_retryable(r) || tt_clock_ms(tt_clock_real()) >= end_ms) {
            return r;
        }
        (void)nanosleep(&pause, NULL); /* an interruption only shortens the delay */
    }
}

static const struct ctl_option check_options[] = {
    CTL_OPTION(struct check, without, "without", 0, "NAME",
               "Check that this server can be stopped for a restart or maintenance"),
    CTL_OPTION(struct check, wait_s, "wait", 0, "SECONDS",
               "Retry the check for up to this long (default: 0)"),
    {.name = NULL},
};

const struct ctl_command ctl_check_commands[] = {
    {
        .name = "cluster check",
        .usage = "[--without NAME] [--wait SECONDS]",
        .summary = "Check that all servers are healthy, or that one can be stopped.",
        .help = "Exit codes: 0 the check passed; 7 the check failed, and the reason is printed; 5\n"
                "the member does not exist.\n\n"
                "Examples:\n"
                "  tuttictl cluster check --without s2 && ssh s2 systemctl restart tuttid-server\n"
                "  tuttictl cluster check --wait 60",
        .options = check_options,
        .state = CTL_ZERO_STATE(struct check),
        .has_connection_options = true,
        .run = run_check,
    },
    {.name = NULL},
};
