/* tuttictl cluster status and members: show the members, the leader and replication progress.
 *
 * Only the leader knows the progress of the other members, so its status is preferred. If the
 * leader is unreachable, a follower's status is shown instead. */
#include "ctl/cluster/leader.h"
#include "ctl/common/output.h"
#include "ctl/common/table.h"

static struct tt_str text_at(yyjson_val *obj, const char *name)
{
    yyjson_val *val = yyjson_obj_get(obj, name);
    return yyjson_is_raw(val) ? tt_str(yyjson_get_raw(val), yyjson_get_len(val))
                              : tt_str(yyjson_get_str(val), yyjson_get_len(val));
}

static void print_members(yyjson_val *root)
{
    static const char *const columns[] = {"NAME",      "ID",         "ROLE", "STATE",
                                          "REACHABLE", "LAST-INDEX", "PEER", "API"};
    static const char *const fields[] = {"name", "id",        "role",        "state",
                                         "",     "lastIndex", "peerAddress", "apiAddress"};
    enum { COLUMN_COUNT = sizeof columns / sizeof columns[0] };
    TT_AUTO(ctl_table) table = ctl_table_new(COLUMN_COUNT);
    for (size_t i = 0; i < COLUMN_COUNT; i++) {
        ctl_table_c(table, columns[i]);
    }
    yyjson_arr_iter iter = yyjson_arr_iter_with(yyjson_obj_get(root, "members"));
    yyjson_val *member;
    while ((member = yyjson_arr_iter_next(&iter)) != NULL) {
        for (size_t i = 0; i < COLUMN_COUNT; i++) {
            bool reachable = yyjson_get_bool(yyjson_obj_get(member, "reachable"));
            struct tt_str text = text_at(member, fields[i]);
            if (fields[i][0] == '\0') {
                ctl_table_c(table, reachable ? "yes" : "no");
            } else {
                ctl_table_cell(table, text.len > 0 ? text : TT_STR("-"));
            }
        }
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    ctl_table_write(table, &text);
    ctl_print_buf(&text);
}

static void print_summary(yyjson_val *root)
{
    struct tt_str leader = text_at(root, "leader");
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4096);
    tt_buf_printf(&text, "cluster %.*s: leader %.*s, term %.*s, revision %.*s\n",
                  TT_STR_ARG(text_at(root, "clusterId")),
                  TT_STR_ARG(leader.len > 0 ? leader : TT_STR("none")),
                  TT_STR_ARG(text_at(root, "term")), TT_STR_ARG(text_at(root, "revision")));
    if (yyjson_is_true(yyjson_obj_get(root, "paused"))) {
        tt_buf_c(&text, "the cluster is paused after a restore: run \"tuttictl cluster plan\", "
                        "then \"tuttictl cluster resume\"\n");
    }
    struct tt_str removed = text_at(root, "removedIndex");
    if (removed.len > 0) {
        tt_buf_printf(&text,
                      "%.*s was removed from the cluster at index %.*s: stop it, or add it again "
                      "(docs/ops/joining.md); its last known state follows\n",
                      TT_STR_ARG(text_at(root, "self")), TT_STR_ARG(removed));
    } else if (leader.len == 0) {
        tt_buf_printf(&text,
                      "%.*s has no leader: a quorum of voters must be running and able to reach "
                      "each other (docs/ops/recovery.md)\n",
                      TT_STR_ARG(text_at(root, "self")));
    }
    ctl_print_buf(&text);
}

static void print_disk_warnings(yyjson_val *root)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(yyjson_obj_get(root, "members"));
    yyjson_val *member;
    while ((member = yyjson_arr_iter_next(&iter)) != NULL) {
        if (yyjson_get_bool(yyjson_obj_get(member, "diskShort"))) {
            ctl_print("the disk of %.*s is nearly full: free some space (docs/ops/recovery.md)\n",
                      TT_STR_ARG(text_at(member, "name")));
        }
    }
}

struct status_options {
    const char *output;
};

static int run_status(const struct ctl_args *args, struct tt_err *err)
{
    const struct status_options *options = args->state;
    enum ctl_format format = CTL_FORMAT_TABLE;
    int r = ctl_format_parse(options->output, &format, err);
    TT_AUTO(ctl_session) session = NULL;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    if (r == TT_OK) {
        r = ctl_leader_open(&args->common, &session, &response, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    bool members_only = strcmp(args->command->name, "cluster members") == 0;
    if (format == CTL_FORMAT_JSON || format == CTL_FORMAT_YAML) {
        ctl_print_value(format, members_only ? yyjson_obj_get(root, "members") : root);
        return TT_OK;
    }
    if (!members_only) {
        print_summary(root);
    }
    print_members(root);
    print_disk_warnings(root);
    return TT_OK;
}

static const struct ctl_option status_options[] = {
    CTL_OPTION(struct status_options, output, "output", 'o', "FORMAT",
               "Output format: json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_cluster_commands[] = {
    {
        .name = "cluster status",
        .usage = "[-o json|yaml]",
        .summary = "Show the leader, the revision and the state of each member.",
        .help = "The JSON output includes leader (a server name, or empty without a leader),\n"
                "members (name, id, role, state, reachable, lastIndex, addresses), revision, term\n"
                "and clusterId.\n\n"
                "Examples:\n"
                "  tuttictl cluster status\n"
                "  tuttictl cluster status -o json",
        .options = status_options,
        .state = CTL_ZERO_STATE(struct status_options),
        .has_connection_options = true,
        .run = run_status,
    },
    {
        .name = "cluster members",
        .usage = "[-o json|yaml]",
        .summary = "List the cluster members.",
        .help = "Examples:\n"
                "  tuttictl cluster members",
        .options = status_options,
        .state = CTL_ZERO_STATE(struct status_options),
        .has_connection_options = true,
        .run = run_status,
    },
    {.name = NULL},
};
