/* tuttictl cluster add, promote, remove, transfer-leader and snapshot.
 *
 * The change is sent to the leader, which responds once it is committed. The command then reads the
 * members again to report the new fault tolerance. A leader that is to be removed transfers
 * leadership first, and the request is repeated on its successor, because a server does not learn
 * the outcome of its own removal. If a response is lost, the change may still be applied, and the
 * error directs the user to check. */
#include <stdio.h>
#include <time.h>

#include "base/host_port.h"
#include "base/json.h"
#include "ctl/cluster/leader.h"
#include "ctl/common/output.h"
#include "lib/json/json.h"

enum {
    WAIT_S_DEFAULT = 60,
    SNAPSHOT_WAIT_S = 300, /* snapshots are throttled to about one minute per gigabyte */
    BODY_SIZE_MAX = 4096,
    PATH_SIZE_MAX = 256,
    POLLS_MAX = 50, /* status polls until the change is visible */
    POLL_INTERVAL_MS = 100,
    LEADER_RETRIES_MAX = 20, /* attempts to find a newly elected leader */
};

struct change {
    struct ctl_common common;
    const char *verb;         /* last path segment: "members", "promote", ... */
    const char *name;         /* member name or ID, or NULL */
    const char *peer_address; /* only for `cluster add` */
    uint64_t wait_s;          /* server-side timeout; the client waits 5 s longer */
    char leader[128];         /* the leader before the change */
};

static void write_body(const struct change *change, struct tt_buf *buf)
{
    struct tt_json_writer w;
    uint64_t id = 0;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    if (change->name != NULL && tt_str_to_u64(tt_str_c(change->name), &id)) {
        tt_json_u64(&w, "id", id);
    } else if (change->name != NULL) {
        tt_json_c(&w, "name", change->name);
    }
    if (change->peer_address != NULL) {
        tt_json_c(&w, "peerAddress", change->peer_address);
    }
    tt_json_object_end(&w);
}

static int send_change(struct ctl_session *session, const struct change *change, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf body;
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_buf_init(&path, PATH_SIZE_MAX);
    write_body(change, &body);
    tt_buf_printf(&path, "/tutti/v1/cluster/%s?timeout=%llus", change->verb,
                  (unsigned long long)change->wait_s);
    const struct ctl_request request = {.method = "POST",
                                        .path = tt_buf_view(&path),
                                        .body = tt_buf_view(&body),
                                        .timeout_ms = (change->wait_s + 5) * 1000};
    int r = ctl_send_json(session, &request, &response, err);
    if (r == TT_ETIMEOUT || r == TT_ECLOSED) {
        return TT_WRAP(err, r,
                       "the change may still be applied; check with \"tuttictl cluster status\"");
    }
    return r;
}

/* ---- reading the result ---- */

struct membership {
    struct ctl_response response; /* backing storage of the fields below */
    size_t voters;
    struct tt_str leader; /* leader's name; empty if unknown */
    yyjson_val *member;   /* the changed member; NULL if absent */
};

static int read_membership(struct ctl_session *session, const char *name, struct membership *ret,
                           struct tt_err *err)
{
    ret->voters = 0;
    ret->member = NULL;
    int r = ctl_get(session, TT_STR("/tutti/v1/cluster"), &ret->response, err);
    yyjson_val *root = r == TT_OK ? yyjson_doc_get_root(ret->response.doc) : NULL;
    ret->leader = tt_json_get_str(root, "leader");
    yyjson_arr_iter iter = yyjson_arr_iter_with(yyjson_obj_get(root, "members"));
    yyjson_val *member;
    while ((member = yyjson_arr_iter_next(&iter)) != NULL) {
        uint64_t id = 0;
        ret->voters += tt_str_eq_c(tt_json_get_str(member, "role"), "voter");
        bool by_id = name != NULL && tt_str_to_u64(tt_str_c(name), &id) &&
                     tt_json_get_i64(member, "id", 0) == (int64_t)id;
        if (by_id || (name != NULL && tt_str_eq_c(tt_json_get_str(member, "name"), name))) {
            ret->member = member;
        }
    }
    return r;
}

static void print_fault_tolerance(const struct membership *membership)
{
    size_t tolerated = membership->voters > 0 ? (membership->voters - 1) / 2 : 0;
    ctl_print("%zu voters; the cluster tolerates the loss of %zu\n", membership->voters, tolerated);
}

/* Reports whether the status reflects the change. Servers refresh their status ten times a
 * second. */
static bool is_change_visible(const struct change *change, const struct membership *membership)
{
    struct tt_str role = tt_json_get_str(membership->member, "role");
    if (strcmp(change->verb, "members") == 0) {
        return membership->member != NULL;
    }
    if (strcmp(change->verb, "remove") == 0) {
        return membership->member == NULL;
    }
    if (strcmp(change->verb, "promote") == 0) {
        return tt_str_eq_c(role, "voter");
    }
    if (strcmp(change->verb, "transfer") == 0) {
        struct tt_str name = tt_json_get_str(membership->member, "name");
        return membership->leader.len > 0 &&
               (change->name == NULL ? !tt_str_eq_c(membership->leader, change->leader)
                                     : tt_str_eq(name, membership->leader));
    }
    return true;
}

static void sleep_poll_interval(void)
{
    const struct timespec pause = {.tv_sec = 0, .tv_nsec = POLL_INTERVAL_MS * 1000000L};
    (void)nanosleep(&pause, NULL); /* an interruption only shortens the delay */
}

/* Reports whether the change removes the member named by `field` ("leader" or "self") or `id_field`
 * of the status. */
static bool removes_member(const struct change *change, yyjson_val *status, const char *field,
                           const char *id_field)
{
    uint64_t id = 0;
    if (strcmp(change->verb, "remove") != 0) {
        return false;
    }
    return tt_str_eq_c(tt_json_get_str(status, field), change->name) ||
           (tt_str_to_u64(tt_str_c(change->name), &id) && id > 0 &&
            tt_json_get_i64(status, id_field, 0) == (int64_t)id);
}

/* Sends the change to the leader and stores the resulting membership in *ret. Sets *ret_was_leader
 * if the change removes the leader. With `need_successor`, fails with TT_ENOTLEADER instead of
 * sending the request to the member being removed. */
static int try_change(struct change *change, bool need_successor, struct membership *ret,
                      bool *ret_was_leader, struct tt_err *err)
{
    TT_AUTO(ctl_session) session = NULL;
    int r = ctl_leader_open(&change->common, &session, &ret->response, err);
    *ret_was_leader = false;
    if (r == TT_OK) {
        yyjson_val *status = yyjson_doc_get_root(ret->response.doc);
        struct tt_str leader = tt_json_get_str(status, "leader");
        (void)snprintf(change->leader, sizeof change->leader, "%.*s", TT_STR_ARG(leader));
        *ret_was_leader = removes_member(change, status, "leader", "leaderId");
        if (need_successor &&
            (*ret_was_leader || removes_member(change, status, "self", "selfId"))) {
            return TT_FAIL(err, TT_ENOTLEADER, "no other server has become the leader");
        }
        r = send_change(session, change, err);
    }
    for (int i = 0; r == TT_OK && i < POLLS_MAX; i++) {
        r = read_membership(session, change->name, ret, err);
        if (r != TT_OK || is_change_visible(change, ret)) {
            break;
        }
        sleep_poll_interval();
    }
    return r;
}

/* Reports whether a transfer without a response took effect. A leader whose disk hangs stalls when
 * it stores the new term, before it responds. */
static bool has_transferred(const struct change *change, struct membership *ret)
{
    TT_AUTO(ctl_session) session = NULL;
    ctl_response_fini(&ret->response);
    return strcmp(change->verb, "transfer") == 0 && change->leader[0] != '\0' &&
           ctl_leader_open(&change->common, &session, &ret->response, NULL) == TT_OK &&
           read_membership(session, change->name, ret, NULL) == TT_OK &&
           is_change_visible(change, ret);
}

/* Applies the change. A leader that is to be removed transfers leadership if it can and rejects the
 * request, which is then retried until the servers report the successor. */
static int apply_change(struct change *change, struct membership *ret, struct tt_err *err)
{
    bool was_leader = false;
    int r = try_change(change, false, ret, &was_leader, err);
    if (r == TT_ETIMEOUT && has_transferred(change, ret)) {
        tt_err_init(err);
        return TT_OK;
    }
    if (!was_leader || (r != TT_ECONFLICT && r != TT_ENOTLEADER)) {
        return r;
    }
    for (int i = 0; i < LEADER_RETRIES_MAX; i++) {
        struct tt_err retry_err;
        tt_err_init(&retry_err);
        ctl_response_fini(&ret->response);
        int result = try_change(change, true, ret, &was_leader, &retry_err);
        if (result != TT_ENOTLEADER) {
            *err = retry_err;
            return result;
        }
        sleep_poll_interval();
    }
    return r; /* still the leader; its own error explains why */
}

/* ---- commands ---- */

/* Applies the change and calls `report` with the resulting cluster state. */
static int run(const struct ctl_args *args,
               void (*report)(const struct change *change, const struct membership *membership),
               struct tt_err *err)
{
    struct change *change = args->state;
    struct membership membership = {.voters = 0};
    change->common = args->common;
    change->name = args->words[0];
    int r = apply_change(change, &membership, err);
    if (r == TT_OK) {
        report(change, &membership);
    }
    ctl_response_fini(&membership.response);
    return r;
}

static int prepare_add(const struct ctl_args *args, struct tt_err *err)
{
    const struct change *change = args->state;
    if (change->peer_address == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--peer-address HOST:PORT is required");
    }
    return tt_host_port_check(change->peer_address, err);
}

static void report_add(const struct change *change, const struct membership *membership)
{
    ctl_print("%s added as a non-voting member with id %lld\n"
              "next: on its host, with an empty data directory, run\n"
              "  tuttid server --name %s --data-dir DIR --peer-listen %s \\\n    --join "
              "https://HOST:PORT --cert … --key … --ca …\n"
              "then: tuttictl cluster promote %s\n",
              change->name, (long long)tt_json_get_i64(membership->member, "id", 0), change->name,
              change->peer_address, change->name);
}

static int run_add(const struct ctl_args *args, struct tt_err *err)
{
    return run(args, report_add, err);
}

static void report_promote(const struct change *change, const struct membership *membership)
{
    ctl_print("%s promoted to voter\n", change->name);
    print_fault_tolerance(membership);
}

static int run_promote(const struct ctl_args *args, struct tt_err *err)
{
    return run(args, report_promote, err);
}

static void report_remove(const struct change *change, const struct membership *membership)
{
    ctl_print("%s removed from the cluster and its certificate revoked; stop it and delete its "
              "data directory\n",
              change->name);
    print_fault_tolerance(membership);
}

static int run_remove(const struct ctl_args *args, struct tt_err *err)
{
    return run(args, report_remove, err);
}

static void report_transfer(const struct change *change, const struct membership *membership)
{
    (void)change;
    if (membership->leader.len > 0) {
        ctl_print("leadership transferred to %.*s\n", TT_STR_ARG(membership->leader));
    } else {
        ctl_print("leadership transferred\n");
    }
}

static int run_transfer(const struct ctl_args *args, struct tt_err *err)
{
    return run(args, report_transfer, err);
}

static void report_snapshot(const struct change *change, const struct membership *membership)
{
    (void)change;
    ctl_print("snapshot created on %.*s\n",
              TT_STR_ARG(tt_json_get_str(yyjson_doc_get_root(membership->response.doc), "self")));
}

static int run_snapshot(const struct ctl_args *args, struct tt_err *err)
{
    return run(args, report_snapshot, err);
}

static const struct ctl_option add_options[] = {
    CTL_OPTION(struct change, peer_address, "peer-address", 0, "HOST:PORT",
               "Peer address of the new server (its --peer-listen)"),
    CTL_OPTION(struct change, wait_s, "timeout", 0, "SECONDS",
               "Time to wait for the change (default: 60)"),
    {.name = NULL},
};

static const struct ctl_option change_options[] = {
    CTL_OPTION(struct change, wait_s, "timeout", 0, "SECONDS",
               "Time to wait for the change (default: 60)"),
    {.name = NULL},
};

static const struct ctl_option snapshot_options[] = {
    CTL_OPTION(struct change, wait_s, "timeout", 0, "SECONDS",
               "Time to wait for the snapshot (default: 300)"),
    {.name = NULL},
};

const struct ctl_command ctl_member_commands[] = {
    {
        .name = "cluster add",
        .usage = "NAME --peer-address HOST:PORT",
        .summary = "Add a server as a non-voting member.",
        .help = "The member does not count towards the quorum until it is promoted.\n\n"
                "Examples:\n"
                "  tuttictl cluster add s4 --peer-address 10.0.0.4:7443",
        .options = add_options,
        .state = CTL_STATE(struct change, .verb = "members", .wait_s = WAIT_S_DEFAULT),
        .args_min = 1,
        .args_max = 1,
        .has_connection_options = true,
        .prepare = prepare_add,
        .run = run_add,
    },
    {
        .name = "cluster promote",
        .usage = "NAME|ID",
        .summary = "Promote a member to a voter after it has caught up.",
        .help = "Examples:\n"
                "  tuttictl cluster promote s4",
        .options = change_options,
        .state = CTL_STATE(struct change, .verb = "promote", .wait_s = WAIT_S_DEFAULT),
        .args_min = 1,
        .args_max = 1,
        .has_connection_options = true,
        .run = run_promote,
    },
    {
        .name = "cluster remove",
        .usage = "NAME|ID",
        .summary = "Remove a member, unless the cluster would lose its quorum.",
        .help = "Examples:\n"
                "  tuttictl cluster remove s2",
        .options = change_options,
        .state = CTL_STATE(struct change, .verb = "remove", .wait_s = WAIT_S_DEFAULT),
        .args_min = 1,
        .args_max = 1,
        .has_connection_options = true,
        .run = run_remove,
    },
    {
        .name = "cluster transfer-leader",
        .alias = "cluster transfer",
        .usage = "[NAME|ID]",
        .summary = "Transfer leadership to another voter.",
        .help = "Examples:\n"
                "  tuttictl cluster transfer-leader\n"
                "  tuttictl cluster transfer-leader s3",
        .options = change_options,
        .state = CTL_STATE(struct change, .verb = "transfer", .wait_s = WAIT_S_DEFAULT),
        .args_max = 1,
        .has_connection_options = true,
        .run = run_transfer,
    },
    {
        .name = "cluster snapshot",
        .usage = "",
        .summary = "Take a snapshot on the leader to compact its log.",
        .help = "Examples:\n"
                "  tuttictl cluster snapshot",
        .options = snapshot_options,
        .state = CTL_STATE(struct change, .verb = "snapshot", .wait_s = SNAPSHOT_WAIT_S),
        .has_connection_options = true,
        .run = run_snapshot,
    },
    {.name = NULL},
};
