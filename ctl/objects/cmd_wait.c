/* tuttictl wait: blocks until objects meet a condition.
 *
 * Each object is watched, so the command returns as soon as the condition is met. On a terminal,
 * the current state is printed every 2 s. */
#include <stdio.h>

#include "base/clock.h"
#include "ctl/common/jsonpath.h"
#include "ctl/common/output.h"
#include "ctl/common/watch.h"
#include "lib/json/json.h"

enum { SLICE_MS = 2000, TIMEOUT_S_DEFAULT = 30, STATE_SIZE = 128 };

enum goal { GOAL_DELETE, GOAL_CREATE, GOAL_CONDITION, GOAL_JSONPATH };

struct waiting {
    struct ctl_selection selection;  /* -l only */
    const char *goal_text;           /* --for */
    const char *timeout_text;        /* --timeout; NULL: 30 s */
    bool all;                        /* --all */
    enum goal goal;                  /* parsed from goal_text, as are the next three */
    struct tt_str subject;           /* condition type, or JSONPath */
    struct tt_str value;             /* expected value; optional for a JSONPath */
    bool has_value;                  /* "=VALUE" or "=STATUS" was given */
    struct ctl_session *session;     /* borrowed */
    struct ctl_resources *resources; /* owned; NULL until loaded */
    struct ctl_targets targets;      /* parsed from the arguments */
    uint64_t deadline_ms;            /* monotonic; shared by all objects */
    bool has_existed;                /* the current object existed at some point */
    bool is_absent;                  /* the last check found no object */
    char state[STATE_SIZE];          /* current state, for messages */
};

static void set_state(struct waiting *waiting, struct tt_str text)
{
    TT_AUTO_BUF struct tt_buf shown;
    tt_buf_init(&shown, STATE_SIZE);
    (void)ctl_write_printable(&shown, tt_utf8_head(text, 100));
    (void)snprintf(waiting->state, sizeof waiting->state, "%.*s", TT_STR_ARG(tt_buf_view(&shown)));
}

static bool check_condition(struct waiting *waiting, yyjson_val *object)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(tt_json_get(object, "status.conditions"));
    yyjson_val *condition;
    set_state(waiting, TT_STR("not reported"));
    while ((condition = yyjson_arr_iter_next(&iter)) != NULL) {
        if (!tt_str_eq_nocase(tt_json_get_str(condition, "type"), waiting->subject)) {
            continue;
        }
        struct tt_str status = tt_json_get_str(condition, "status");
        int64_t generation = tt_json_get_i64(object, "metadata.generation", 0);
        int64_t object_observed = tt_json_get_i64(object, "status.observedGeneration", generation);
        int64_t observed = tt_json_get_i64(condition, "observedGeneration", object_observed);
        set_state(waiting, status);
        return observed >= generation && tt_str_eq_nocase(status, waiting->value);
    }
    return false;
}

static bool check_path(struct waiting *waiting, yyjson_val *object)
{
    bool exists = false;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    /* The path was validated when it was parsed. */
    TT_IGNORE(ctl_jsonpath(object, waiting->subject, &text, &exists, NULL));
    set_state(waiting, exists ? tt_buf_view(&text) : TT_STR("not set"));
    return exists && (!waiting->has_value || tt_str_eq(tt_buf_view(&text), waiting->value));
}

static bool check(void *ctx, yyjson_val *object)
{
    struct waiting *waiting = ctx;
    waiting->has_existed = waiting->has_existed || object != NULL;
    waiting->is_absent = object == NULL;
    if (object == NULL) {
        set_state(waiting, TT_STR("not found"));
        /* A missing object ends the wait, because it can no longer meet the condition. */
        return waiting->goal != GOAL_CREATE;
    }
    switch (waiting->goal) {
    case GOAL_CREATE:
        set_state(waiting, TT_STR("there"));
        return true;
    case GOAL_CONDITION:
        return check_condition(waiting, object);
    case GOAL_JSONPATH:
        return check_path(waiting, object);
    case GOAL_DELETE:
    default:
        set_state(waiting, TT_STR("still exists"));
        return false;
    }
}

/* ---- one object ---- */

static int fail_timeout(const struct waiting *waiting, const char *label, struct tt_err *err)
{
    tt_err_init(err);
    return TT_FAIL(
        err, TT_ETIMEOUT,
        "%s: timed out waiting for %s (current state: %s); run \"tuttictl why %s -n %.*s\"", label,
        waiting->goal_text, waiting->state, label,
        TT_STR_ARG(ctl_session_namespace(waiting->session)));
}

static int follow_with_progress(struct waiting *waiting, const struct ctl_target *target,
                                const char *label, struct tt_err *err)
{
    struct ctl_follow follow = {
        .ns = ctl_target_namespace(waiting->session, &waiting->selection, target->resource),
        .check = check,
        .ctx = waiting};
    uint64_t began_ms = tt_clock_ms(tt_clock_real());
    for (;;) {
        uint64_t now_ms = tt_clock_ms(tt_clock_real());
        follow.deadline_ms = waiting->deadline_ms;
        if (ctl_is_interactive() && follow.deadline_ms > now_ms + SLICE_MS) {
            follow.deadline_ms = now_ms + SLICE_MS;
        }
        struct tt_err cause;
        tt_err_init(&cause);
        int r = ctl_follow(waiting->session, target, &follow, &cause);
        now_ms = tt_clock_ms(tt_clock_real());
        if (r != TT_ETIMEOUT) {
            *err = cause;
            return r;
        }
        if (now_ms >= waiting->deadline_ms) {
            return fail_timeout(waiting, label, err);
        }
        (void)fprintf(stderr, "%s: waiting for %s (current state: %s, %llu s elapsed)\n", label,
                      waiting->goal_text, waiting->state,
                      (unsigned long long)((now_ms - began_ms) / 1000));
    }
}

static int wait_for(struct waiting *waiting, const struct ctl_target *target, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf label;
    tt_buf_init(&label, CTL_PATH_SIZE_MAX);
    ctl_resource_label(target->resource, target->name, &label);
    waiting->has_existed = false;
    waiting->is_absent = false;
    waiting->state[0] = '\0';
    int r = follow_with_progress(waiting, target, label.ptr, err);
    if (r != TT_OK) {
        return r;
    }
    if (waiting->is_absent && waiting->goal != GOAL_DELETE) {
        return TT_FAIL(err, TT_ENOTFOUND, "%s %s", label.ptr,
                       waiting->has_existed ? "was deleted" : "not found");
    }
    ctl_print("%s %s\n", label.ptr,
              waiting->goal == GOAL_DELETE   ? "deleted"
              : waiting->goal == GOAL_CREATE ? "created"
                                             : "condition met");
    return TT_OK;
}

/* Waits for each object that currently matches the selection. */
static int wait_for_listed(struct waiting *waiting, const struct ctl_target *target,
                           struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_collection_path(waiting->session, &waiting->selection, target, &path);
    int r = ctl_get(waiting->session, tt_buf_view(&path), &response, err);
    yyjson_val *items =
        r == TT_OK ? yyjson_obj_get(yyjson_doc_get_root(response.doc), "items") : NULL;
    if (r == TT_OK && yyjson_arr_size(items) == 0 && waiting->goal != GOAL_DELETE) {
        return TT_FAIL(err, TT_ENOTFOUND, "no matching resources found");
    }
    yyjson_arr_iter iter = yyjson_arr_iter_with(items);
    yyjson_val *item;
    while (r == TT_OK && (item = yyjson_arr_iter_next(&iter)) != NULL) {
        const struct ctl_target one = {target->resource, tt_json_get_str(item, "metadata.name")};
        r = wait_for(waiting, &one, err);
    }
    return r;
}

/* ---- the command ---- */

/* Parses --for: delete, create, condition=TYPE[=STATUS] or jsonpath=PATH[=VALUE]. */
static int parse_goal(struct waiting *waiting, struct tt_err *err)
{
    struct tt_str rest = tt_str_c(waiting->goal_text);
    struct tt_str word = rest;
    if (tt_str_eq_c(rest, "delete") || tt_str_eq_c(rest, "create")) {
        waiting->goal = rest.ptr[0] == 'd' ? GOAL_DELETE : GOAL_CREATE;
        return TT_OK;
    }
    bool has_more = tt_str_find(rest, '=') >= 0 && tt_str_cut(&rest, '=', &word);
    bool is_path = tt_str_eq_c(word, "jsonpath");
    if (!has_more || rest.len == 0 || (!is_path && !tt_str_eq_c(word, "condition"))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "invalid --for value \"%s\": must be condition=TYPE[=STATUS], "
                       "jsonpath={.path}[=VALUE], delete or create",
                       waiting->goal_text);
    }
    waiting->goal = is_path ? GOAL_JSONPATH : GOAL_CONDITION;
    ptrdiff_t brace = is_path ? tt_str_find(rest, '}') : -1;
    size_t from = brace >= 0 ? (size_t)brace : 0;
    ptrdiff_t equals = tt_str_find(tt_str_skip(rest, from), '=');
    waiting->has_value = equals >= 0;
    waiting->subject = equals >= 0 ? tt_str_head(rest, from + (size_t)equals) : rest;
    waiting->value = equals >= 0 ? tt_str_skip(rest, from + (size_t)equals + 1) : TT_STR("True");
    bool unused;
    return is_path ? ctl_jsonpath(NULL, waiting->subject, NULL, &unused, err) : TT_OK;
}

static int prepare_wait(const struct ctl_args *args, struct tt_err *err)
{
    struct waiting *waiting = args->state;
    if (waiting->goal_text == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--for is required");
    }
    int r = parse_goal(waiting, err);
    return r == TT_OK ? ctl_deadline_parse(waiting->timeout_text, TIMEOUT_S_DEFAULT,
                                           &waiting->deadline_ms, err)
                      : r;
}

static int wait_for_all(struct waiting *waiting, const struct ctl_args *args, struct tt_err *err)
{
    int r = ctl_resources_load(waiting->session, &waiting->resources, err);
    if (r == TT_OK) {
        r = ctl_targets_parse(waiting->resources, args->words, args->word_count, &waiting->targets,
                              err);
    }
    if (r == TT_OK) {
        r = ctl_targets_require(&waiting->targets, &waiting->selection, waiting->all, err);
    }
    for (size_t i = 0; r == TT_OK && i < waiting->targets.count; i++) {
        const struct ctl_target *target = &waiting->targets.items[i];
        r = target->name.len > 0 ? wait_for(waiting, target, err)
                                 : wait_for_listed(waiting, target, err);
    }
    return r;
}

static int run_wait(const struct ctl_args *args, struct tt_err *err)
{
    struct waiting *waiting = args->state;
    waiting->session = args->session;
    int r = wait_for_all(waiting, args, err);
    ctl_resources_free(waiting->resources);
    return r;
}

static const struct ctl_option wait_options[] = {
    CTL_OPTION(struct waiting, goal_text, "for", 0, "CONDITION",
               "Condition to wait for: condition=TYPE[=STATUS], jsonpath={.path}[=VALUE], delete "
               "or create"),
    CTL_OPTION(struct waiting, timeout_text, "timeout", 0, "DURATION",
               "Time to wait, such as 30s or 5m (default: 30s)"),
    CTL_OPTION(struct waiting, selection.labels, "selector", 'l', "SELECTOR",
               "Filter by label selector, such as a=b,c!=d"),
    CTL_OPTION(struct waiting, all, "all", 0, NULL,
               "Select all objects of the type in the namespace"),
    {.name = NULL},
};

const struct ctl_command ctl_wait_commands[] = {
    {
        .name = "wait",
        .usage = "TYPE/NAME… --for=CONDITION [OPTIONS]",
        .summary = "Wait for a condition on one or many resources.",
        .help = "Exits with code 7 on timeout.\n\n"
                "Examples:\n"
                "  tuttictl wait deploy/web --for=condition=Available --timeout=2m\n"
                "  tuttictl wait pod/web-1 --for=jsonpath='{.status.phase}'=Running\n"
                "  tuttictl wait pods -l app=web --for=delete",
        .options = wait_options,
        .state = CTL_ZERO_STATE(struct waiting),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .prepare = prepare_wait,
        .run = run_wait,
    },
    {.name = NULL},
};
