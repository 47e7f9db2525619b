/* tuttictl rollback: restores an earlier spec of a Stack that became fully ready.
 *
 * The cluster stores such specs as StackRevisions. The chosen one is written to the Stack, on
 * condition that its resourceVersion is unchanged, and is then reconciled like any other update. A
 * conflict with a status update is retried. If the spec was changed meanwhile, the command fails,
 * because "the previous revision" is then another one. */
#include "ctl/common/output.h"
#include "ctl/stack/stored.h"
#include "model/kinds/infra/takeover.h"
#include "model/object/placeholder.h"

enum { TRIES_MAX = 10, BODY_SIZE_MAX = 8 << 20, ARENA_CHUNK = 64 << 10, ARENA_MAX = 64 << 20 };

struct rollback {
    uint64_t to_generation;        /* --to-revision; 0: the previous generation */
    const char *reviewed_uid;      /* --take-over; may be NULL */
    struct tt_str name;            /* Stack name */
    struct ctl_session *session;   /* borrowed */
    struct ctl_response stack;     /* owned; the current Stack */
    struct ctl_response revisions; /* owned; all revisions in the namespace */
};

static int get(struct rollback *rollback, const char *plural, struct tt_str name,
               struct ctl_response *ret, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    ctl_infra_path(&path, ctl_session_namespace(rollback->session), plural, name);
    return ctl_get(rollback->session, tt_buf_view(&path), ret, err);
}

/* Returns the requested revision or, by default, the newest earlier one whose spec differs from the
 * current spec. Returns NULL if there is none. */
static yyjson_val *choose_revision(const struct rollback *rollback)
{
    yyjson_val *stack = yyjson_doc_get_root(rollback->stack.doc), *best = NULL, *item;
    yyjson_val *items = yyjson_obj_get(yyjson_doc_get_root(rollback->revisions.doc), "items");
    int64_t current = tt_json_get_i64(stack, "metadata.generation", 0), newest = 0;
    size_t i, n;
    yyjson_arr_foreach(items, i, n, item)
    {
        int64_t generation = tt_json_get_i64(item, "generation", 0);
        /* Another user's deleted Stack of the same name may have left revisions. */
        yyjson_val *owner = yyjson_arr_get_first(tt_json_get(item, "metadata.ownerReferences"));
        bool is_same_stack =
            tt_str_eq(tt_json_get_str(owner, "uid"), tt_json_get_str(stack, "metadata.uid"));
        bool is_earlier = generation < current && !yyjson_equals(yyjson_obj_get(item, "spec"),
                                                                 yyjson_obj_get(stack, "spec"));
        bool matches = rollback->to_generation > 0 ? generation == (int64_t)rollback->to_generation
                                                   : is_earlier;
        if (is_same_stack && matches && generation > newest) {
            best = item;
            newest = generation;
        }
    }
    return best;
}

/* Fails if the previous revision may be one that the server cannot decrypt, that is, if such a
 * revision is newer than `chosen`. */
static int check_skipped(const struct rollback *rollback, yyjson_val *chosen, struct tt_err *err)
{
    yyjson_val *items = yyjson_obj_get(yyjson_doc_get_root(rollback->revisions.doc), "items"),
               *item;
    size_t i, n;
    yyjson_arr_foreach(items, i, n, item)
    {
        struct tt_str name = tt_json_get_str(item, "metadata.name");
        size_t dash = rollback->name.len;
        uint64_t generation;
        if (tt_is_placeholder(item) && name.len > dash && name.ptr[dash] == '-' &&
            tt_str_starts(name, rollback->name) &&
            tt_str_to_u64(tt_str_skip(name, dash + 1), &generation) &&
            generation > (uint64_t)tt_json_get_i64(chosen, "generation", 0)) {
            return TT_FAIL(
                err, TT_ECONFLICT,
                "the revision %.*s cannot be decrypted; choose another with --to-revision",
                TT_STR_ARG(name));
        }
    }
    return TT_OK;
}

/* Requests a takeover, or else names the revision so that the server compares its identity. Returns
 * false if the arena is full. */
static bool annotate(const struct rollback *rollback, struct tt_arena *arena, yyjson_mut_doc *doc,
                     yyjson_val *revision)
{
    const char *path = "metadata.annotations";
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    bool takes_over = rollback->reviewed_uid != NULL;
    const char *key = takes_over ? TT_REAUTHORIZE_ANNOTATION : TT_RESTORE_ANNOTATION;
    const char *value =
        takes_over ? tt_takeover_token(arena, root)
                   : tt_arena_printf(arena, "%.*s/%lld",
                                     TT_STR_ARG(tt_json_get_str(revision, "metadata.uid")),
                                     (long long)tt_json_get_i64(revision, "generation", 0));
    return value != NULL &&
           (tt_json_mut_get(root, path) != NULL ||
            tt_json_set(doc, root, path, yyjson_mut_obj(doc))) &&
           tt_json_put_str(doc, tt_json_mut_get(root, path), tt_str_c(key), tt_str_c(value));
}

static int restore_spec(struct rollback *rollback, yyjson_val *revision, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    TT_AUTO_BUF struct tt_buf path = {0};
    TT_AUTO_BUF struct tt_buf body = {0};
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    yyjson_mut_doc *doc = NULL;
    int r = tt_json_mutable(arena, yyjson_doc_get_root(rollback->stack.doc), &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    yyjson_mut_val *spec = yyjson_val_mut_copy(doc, yyjson_obj_get(revision, "spec"));
    ctl_infra_path(&path, ctl_session_namespace(rollback->session), "stacks", rollback->name);
    tt_buf_init(&body, BODY_SIZE_MAX);
    if (!tt_json_put(doc, root, TT_STR("spec"), spec) ||
        !annotate(rollback, arena, doc, revision)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the Stack is too large");
    }
    tt_json_mut_write(&body, root);
    const struct ctl_request request = {
        .method = "PUT", .path = tt_buf_view(&path), .body = tt_buf_view(&body)};
    return ctl_send_json(rollback->session, &request, &response, err);
}

static int64_t generation_of(const struct rollback *rollback)
{
    return tt_json_get_i64(yyjson_doc_get_root(rollback->stack.doc), "metadata.generation", 0);
}

static int restore_with_retries(struct rollback *rollback, yyjson_val *revision, struct tt_err *err)
{
    int64_t generation = generation_of(rollback);
    int r = restore_spec(rollback, revision, err);
    for (int i = 1; r == TT_ECONFLICT && i < TRIES_MAX; i++) {
        tt_err_init(err);
        r = get(rollback, "stacks", rollback->name, &rollback->stack, err);
        if (r != TT_OK) {
            return r;
        }
        if (generation_of(rollback) != generation) {
            return TT_FAIL(err, TT_ECONFLICT,
                           "another client changed the spec of %.*s: review it and roll back again",
                           TT_STR_ARG(rollback->name));
        }
        r = restore_spec(rollback, revision, err);
    }
    return r;
}

static int roll_back(struct rollback *rollback, struct tt_err *err)
{
    int r = get(rollback, "stacks", rollback->name, &rollback->stack, err);
    if (r == TT_OK) {
        r = get(rollback, "stackrevisions", TT_STR(""), &rollback->revisions, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *revision = choose_revision(rollback);
    r = rollback->to_generation == 0 ? check_skipped(rollback, revision, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    if (revision == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "%.*s has no matching ready revision; run \"tuttictl get stackrevisions\"",
                       TT_STR_ARG(rollback->name));
    }
    if (rollback->reviewed_uid != NULL &&
        !tt_str_eq_c(tt_json_get_str(revision, "metadata.uid"), rollback->reviewed_uid)) {
        return TT_FAIL(err, TT_ECONFLICT, "--take-over: revision %lld has another UID",
                       (long long)tt_json_get_i64(revision, "generation", 0));
    }
    r = restore_with_retries(rollback, revision, err);
    if (r == TT_OK) {
        ctl_print("stack/%.*s rolled back to generation %lld\n", TT_STR_ARG(rollback->name),
                  (long long)tt_json_get_i64(revision, "generation", 0));
    }
    return r;
}

static int run_rollback(const struct ctl_args *args, struct tt_err *err)
{
    struct rollback *rollback = args->state;
    rollback->session = args->session;
    rollback->name = tt_str_c(ctl_plain_name(args->words[0], "stack"));
    int r = roll_back(rollback, err);
    ctl_response_fini(&rollback->revisions);
    ctl_response_fini(&rollback->stack);
    return r;
}

static const struct ctl_option rollback_options[] = {
    CTL_OPTION(struct rollback, to_generation, "to-revision", 0, "GENERATION",
               "Generation of the revision to restore (default: the previous one)"),
    CTL_OPTION_ALIAS("to", 0, "to-revision"),
    CTL_OPTION(struct rollback, reviewed_uid, "take-over", 0, "UID",
               "Run the revision, which must have this UID, with your permissions"),
    {.name = NULL},
};

const struct ctl_command ctl_rollback_commands[] = {
    {
        .name = "rollback",
        .alias = "undo",
        .usage = "STACK [OPTIONS]",
        .summary = "Roll a Stack back to its previous ready revision.",
        .help =
            "Restores the most recent earlier spec that became fully ready. A second rollback\n"
            "reverts the first. To preview the change, use \"tuttictl get stackrevisions\" and\n"
            "\"tuttictl diff\".\n\n"
            "Examples:\n"
            "  tuttictl rollback shop\n"
            "  tuttictl rollback shop --to-revision 4",
        .options = rollback_options,
        .state = CTL_ZERO_STATE(struct rollback),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_rollback,
    },
    {.name = NULL},
};
