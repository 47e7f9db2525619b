#include "ctl/stack/plan.h"

#include "base/elide.h"
#include "base/json.h"
#include "ctl/common/output.h"
#include "lib/json/json.h"

#include <inttypes.h>

enum { BODY_SIZE_MAX = 8 << 20, PATH_SIZE_MAX = 64, VALUE_SHOWN_MAX = 200 };

/* Replaces the "objects[N]" that starts an error message with that object's file and line. */
static int locate_error(const struct ctl_manifest *manifest, int code, struct tt_err *err)
{
    TT_AUTO_FREE char *text = tt_err_text(err);
    struct tt_str rest = tt_str_c(text), digits;
    uint64_t index = 0;
    if (!tt_str_starts(rest, TT_STR("objects["))) {
        return code;
    }
    rest = tt_str_skip(rest, strlen("objects["));
    if (!tt_str_cut(&rest, ']', &digits) || !tt_str_to_u64(digits, &index) ||
        index >= manifest->count) {
        return code;
    }
    const struct ctl_object *object = &manifest->items[index];
    return TT_FAIL(err, code, "%s:%u%.*s", object->source, ctl_object_line(object, TT_STR("kind")),
                   TT_STR_ARG(rest));
}

int ctl_plan_fetch(struct ctl_session *session, const struct ctl_plan_request *request,
                   struct ctl_response *ret, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer w;
    size_t count = request->manifest != NULL ? request->manifest->count : 0;
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "namespace",
                request->ns.len > 0 ? request->ns : ctl_session_namespace(session));
    tt_json_bool(&w, "whole", request->is_whole);
    if (request->is_destroy) {
        tt_json_bool(&w, "destroy", true);
    }
    if (request->skips_previews) {
        tt_json_bool(&w, "preview", false);
    }
    if (request->replaces) {
        tt_json_bool(&w, "replace", true);
    }
    tt_json_array(&w, "stacks");
    for (size_t i = 0; i < request->stack_count; i++) {
        tt_json_str(&w, NULL, request->stacks[i]);
    }
    tt_json_array_end(&w);
    tt_json_array(&w, "objects");
    for (size_t i = 0; i < count; i++) {
        TT_AUTO_BUF struct tt_buf object;
        tt_buf_init(&object, BODY_SIZE_MAX);
        tt_json_mut_write(&object, request->manifest->items[i].root);
        tt_json_raw(&w, NULL, tt_buf_view(&object));
        body.failed |= object.failed;
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    if (!tt_buf_ok(&body)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the manifests exceed %d MiB: plan them in smaller sets",
                       BODY_SIZE_MAX >> 20);
    }
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, PATH_SIZE_MAX);
    tt_buf_printf(&path, "/tutti/v1/plan?timeout=%" PRIu64 "ms", ctl_session_timeout_ms(session));
    const struct ctl_request post = {
        .method = "POST", .path = tt_buf_view(&path), .body = tt_buf_view(&body)};
    int r = ctl_send_json(session, &post, ret, err);
    return r != TT_OK && count > 0 ? locate_error(request->manifest, r, err) : r;
}

/* ---- output ---- */

/* Listed in the order of the summary line. */
static const struct {
    const char *action;  /* name in the server's response */
    const char *mark;    /* symbol before each change */
    const char *count;   /* text after the count */
    bool is_destructive; /* repeated in the list of destroyed objects */
} actions[] = {
    {"create", "+", "to add", false},       {"update", "~", "to change", false},
    {"replace", "-/+", "to replace", true}, {"delete", "-", "to destroy", true},
    {"release", "  ×", "to forget", false}, {"refuse", "!", "impossible", false},
    {"unchanged", " ", "unchanged", false},
};
enum { ACTION_COUNT = sizeof actions / sizeof actions[0] };

static int64_t count_of(yyjson_val *plan, const char *action)
{
    return tt_json_get_i64(yyjson_obj_get(plan, "summary"), action, 0);
}

bool ctl_plan_has_changes(yyjson_val *plan)
{
    int64_t count = 0;
    for (size_t i = 0; i < ACTION_COUNT; i++) {
        count +=
            strcmp(actions[i].action, "unchanged") != 0 ? count_of(plan, actions[i].action) : 0;
    }
    return count > 0;
}

int ctl_plan_exit_code(yyjson_val *plan)
{
    return count_of(plan, "refuse") > 0 ? CTL_IMPOSSIBLE
           : ctl_plan_has_changes(plan) ? CTL_CHANGES
                                        : TT_OK;
}

static void show_counts(yyjson_val *plan, struct tt_buf *text)
{
    bool is_first = true;
    tt_buf_c(text, ctl_plan_has_changes(plan) ? "Plan: " : "No changes: ");
    for (size_t i = 0; i < ACTION_COUNT; i++) {
        int64_t count = count_of(plan, actions[i].action);
        if (count > 0) {
            tt_buf_printf(text, "%s%lld %s", is_first ? "" : ", ", (long long)count,
                          actions[i].count);
            is_first = false;
        }
    }
    tt_buf_c(text, is_first ? "no resources.\n" : ".\n");
}

static size_t action_of(yyjson_val *change)
{
    size_t i = 0;
    while (i + 1 < ACTION_COUNT &&
           !tt_str_eq_c(tt_json_get_str(change, "action"), actions[i].action)) {
        i++;
    }
    return i;
}

bool ctl_plan_is_destructive(yyjson_val *change)
{
    return actions[action_of(change)].is_destructive;
}

void ctl_plan_show_object(yyjson_val *change, struct tt_buf *text)
{
    struct tt_str ns = tt_json_get_str(change, "namespace");
    (void)ctl_write_printable(text, tt_json_get_str(change, "kind"));
    tt_buf_char(text, ' ');
    if (ns.len > 0) {
        (void)ctl_write_printable(text, ns);
        tt_buf_char(text, '/');
    }
    (void)ctl_write_printable(text, tt_json_get_str(change, "name"));
}

static void show_value(yyjson_val *val, struct tt_buf *text)
{
    TT_AUTO_BUF struct tt_buf value;
    tt_buf_init(&value, BODY_SIZE_MAX);
    tt_json_write(&value, val);
    struct tt_str shown = tt_buf_view(&value);
    (void)ctl_write_printable(text, tt_str_head(shown, VALUE_SHOWN_MAX));
    tt_buf_c(text, shown.len > VALUE_SHOWN_MAX ? "…" : "");
}

void ctl_plan_show_field(yyjson_val *field, struct tt_buf *text)
{
    yyjson_val *before = yyjson_obj_get(field, "before"), *after = yyjson_obj_get(field, "after");
    struct tt_str unknown = tt_json_get_str(field, "unknown");
    tt_buf_c(text, "      ");
    (void)ctl_write_printable(text, tt_json_get_str(field, "path"));
    tt_buf_c(text, ": ");
    if (yyjson_is_true(yyjson_obj_get(field, "isSecret"))) {
        tt_buf_c(text, "(sensitive value)\n");
        return;
    }
    if (before != NULL) {
        show_value(before, text);
        tt_buf_c(text, " → ");
    }
    if (unknown.len > 0) {
        tt_buf_c(text, "(known after apply: ");
        (void)ctl_write_printable(text, unknown);
        tt_buf_c(text, ")");
    } else if (after != NULL) {
        show_value(after, text);
    } else {
        tt_buf_c(text, "(none)");
    }
    tt_buf_char(text, '\n');
}

void ctl_plan_show_action(yyjson_val *change, struct tt_buf *text)
{
    struct tt_str reason = tt_json_get_str(change, "why");
    struct tt_str resource = tt_json_get_str(change, "resource");
    /* Created before the old object is destroyed. */
    struct tt_str successor = tt_json_get_str(change, "successor");
    size_t action = action_of(change);
    tt_buf_printf(text, "%s%3s ", resource.len > 0 ? "  " : "",
                  successor.len > 0 ? "+/-" : actions[action].mark);
    if (resource.len > 0) {
        (void)ctl_write_printable(text, resource);
        tt_buf_c(text, ": ");
    }
    ctl_plan_show_object(change, text);
    if (successor.len > 0) {
        tt_buf_c(text, " → ");
        (void)ctl_write_printable(text, successor);
    }
    if (reason.len > 0) {
        tt_buf_c(text, strcmp(actions[action].action, "replace") == 0 ? ", replacement forced by "
                                                                      : ": ");
        (void)ctl_write_printable(text, reason);
    }
    tt_buf_char(text, '\n');
}

static void show_change(yyjson_val *change, struct tt_buf *text)
{
    int64_t more = tt_json_get_i64(change, "moreFields", 0);
    yyjson_val *field;
    size_t i, n;
    ctl_plan_show_action(change, text);
    yyjson_arr_foreach(yyjson_obj_get(change, "fields"), i, n, field)
    {
        ctl_plan_show_field(field, text);
    }
    if (more > 0) {
        tt_buf_printf(text, "      and %lld more fields\n", (long long)more);
    }
}

static void show_destroyed(yyjson_val *plan, struct tt_buf *text)
{
    yyjson_val *change;
    size_t i, n;
    bool is_first = true;
    yyjson_arr_foreach(yyjson_obj_get(plan, "changes"), i, n, change)
    {
        if (ctl_plan_is_destructive(change)) {
            tt_buf_c(text, is_first ? "\nThe following objects will be destroyed:\n" : "");
            tt_buf_c(text, "  ");
            ctl_plan_show_object(change, text);
            tt_buf_char(text, '\n');
            is_first = false;
        }
    }
}

/* Appends an amount with two decimals, or "unpriced" if it is absent. */
static void show_money(yyjson_val *amount, bool has_sign, struct tt_buf *text)
{
    if (amount == NULL) {
        tt_buf_c(text, "unpriced");
    } else {
        tt_buf_printf(text, has_sign ? "%+.2f" : "%.2f", ctl_number(amount));
    }
}

void ctl_plan_show_cost(yyjson_val *cost, struct tt_buf *text)
{
    yyjson_val *change;
    size_t i, n, unpriced_count = 0;
    if (cost == NULL) {
        return;
    }
    yyjson_arr_foreach(yyjson_obj_get(cost, "changes"), i, n, change)
    {
        yyjson_val *before = tt_json_get(change, "before"), *after = tt_json_get(change, "after");
        tt_buf_printf(text, "  %.*s ", TT_STR_ARG(tt_json_get_str(change, "kind")));
        (void)ctl_write_printable(text, tt_json_get_str(change, "name"));
        tt_buf_c(text, ": ");
        show_money(before, false, text);
        tt_buf_c(text, " -> ");
        show_money(after, false, text);
        tt_buf_char(text, '\n');
        unpriced_count += before == NULL || after == NULL;
    }
    tt_buf_c(text, "  Change: ");
    show_money(tt_json_get(cost, "monthlyChange"), true, text);
    tt_buf_printf(text, " %.*s per month", TT_STR_ARG(tt_json_get_str(cost, "currency")));
    tt_buf_printf(text, unpriced_count > 0 ? ", without %zu unpriced\n" : "\n", unpriced_count);
}

void ctl_plan_show_violations(yyjson_val *violations, struct tt_buf *text)
{
    yyjson_val *violation;
    size_t i, n;
    yyjson_arr_foreach(violations, i, n, violation)
    {
        struct tt_str action = tt_json_get_str(violation, "action");
        tt_buf_printf(text, "  %s: ",
                      tt_str_eq_c(action, "Deny")   ? "Denied"
                      : tt_str_eq_c(action, "Warn") ? "Warning"
                                                    : "Needs approval");
        (void)ctl_write_printable(text, tt_json_get_str(violation, "policy"));
        tt_buf_c(text, " (Stack ");
        (void)ctl_write_printable(text, tt_json_get_str(violation, "stack"));
        tt_buf_c(text, "): ");
        (void)ctl_write_printable(text, tt_json_get_str(violation, "message"));
        tt_buf_char(text, '\n');
    }
}

void ctl_plan_show(yyjson_val *plan, struct tt_buf *text)
{
    yyjson_val *change;
    size_t i, n;
    struct tt_str stack = TT_STR("");
    show_counts(plan, text);
    yyjson_arr_foreach(yyjson_obj_get(plan, "changes"), i, n, change)
    {
        struct tt_str owner = tt_json_get_str(change, "stack");
        if (!tt_str_eq(owner, stack) && owner.len > 0) {
            tt_buf_c(text, "\nStack ");
            (void)ctl_write_printable(text, owner);
            tt_buf_c(text, "\n");
        } else if (i == 0) {
            tt_buf_char(text, '\n');
        }
        stack = owner;
        show_change(change, text);
    }
    show_destroyed(plan, text);
    yyjson_val *cost = tt_json_get(plan, "cost"), *violations = tt_json_get(plan, "violations");
    tt_buf_c(text, cost != NULL ? "\nMonthly cost\n" : "");
    ctl_plan_show_cost(cost, text);
    tt_buf_c(text, yyjson_arr_size(violations) > 0 ? "\nPlan policies\n" : "");
    ctl_plan_show_violations(violations, text);
}
