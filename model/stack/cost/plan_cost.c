/* Prices the stored and the desired form of each object that a plan changes. */
#include "model/stack/cost/plan_cost.h"

#include "lib/json/build.h"
#include "model/cost/price.h"

enum { ARENA_CHUNK = 16 << 10, ARENA_MAX = 64 << 20 };

/* Returns the number of replicas of `object`, or -1 if it is not known in advance. */
static int64_t replicas_of(const struct tt_plan_source *source, yyjson_val *object)
{
    struct tt_str kind = tt_json_get_str(object, "kind");
    if (tt_str_eq_c(tt_json_get_str(object, "apiVersion"), "batch/v1")) {
        return -1;
    }
    if (tt_str_eq_c(kind, "DaemonSet")) {
        return (int64_t)tt_version_count_range(source->version, TT_STR("o/core/nodes/"),
                                               TT_STR("o/core/nodes0"));
    }
    if (tt_json_get(object, "spec.replicas") != NULL) {
        return tt_json_get_i64(object, "spec.replicas", -1);
    }
    return !tt_str_eq_c(tt_json_get_str(object, "spec.powerState"), "Stopped");
}

/* Stores the monthly cost of the object with the JSON text `text`, which is empty for none. */
static enum tt_priced price(const struct tt_plan_source *source, struct tt_arena *arena,
                            struct tt_str text, int64_t *ret_cost)
{
    yyjson_doc *doc;
    int64_t rate;
    *ret_cost = 0;
    if (text.len == 0 || tt_json_read(arena, text, &doc, NULL) != TT_OK) {
        return text.len == 0 ? TT_NOT_BILLABLE : TT_UNPRICED;
    }
    yyjson_val *object = yyjson_doc_get_root(doc);
    enum tt_priced priced = tt_price_object(source->prices, object, source->now_ms, &rate);
    int64_t replicas = replicas_of(source, object);
    if (priced == TT_NOT_BILLABLE) {
        return priced;
    }
    *ret_cost = tt_money_scale(tt_money_scale(rate, replicas, 1), TT_HOURS_PER_MONTH, 1);
    return replicas < 0 ? TT_UNPRICED : replicas == 0 ? TT_PRICED : priced;
}

static bool put_money(yyjson_mut_doc *doc, yyjson_mut_val *object, const char *name, int64_t amount)
{
    char text[TT_MONEY_TEXT_SIZE];
    return tt_json_put(doc, object, tt_str_c(name),
                       yyjson_mut_rawcpy(doc, tt_money_format(amount, 9, text)));
}

static struct tt_str stored_text(const struct tt_plan_source *source,
                                 const struct tt_plan_line *line, struct tt_arena *arena)
{
    TT_AUTO_BUF struct tt_buf key;
    struct tt_str text = TT_STR("");
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    const struct tt_item *item =
        line->action != TT_ACTION_CREATE && tt_key_object(&key, line->ref, NULL) == TT_OK
            ? tt_version_get(source->version, tt_buf_view(&key))
            : NULL;
    return item != NULL && source->text(source->ctx, item, arena, &text) ? text : TT_STR("");
}

/* Skips Stacks and Secrets unread: they cost nothing, and are large or confidential. */
static bool may_change_cost(const struct tt_plan_line *line)
{
    return (line->desired != NULL || line->action == TT_ACTION_DELETE) &&
           !tt_str_eq_c(line->ref->resource, TT_STACK_PLURAL) &&
           !tt_str_eq_c(line->ref->resource, "secrets");
}

bool plan_cost_add(struct tt_plan_output *output, const struct tt_plan_line *line)
{
    const struct tt_plan_source *source = output->source;
    if (source->prices == NULL || !may_change_cost(line)) {
        return true;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    TT_AUTO_BUF struct tt_buf desired;
    tt_buf_init(&desired, TT_JSON_SIZE_MAX);
    if (line->desired != NULL) {
        tt_json_mut_write(&desired, line->desired);
    }
    int64_t before, after;
    bool has_before =
        price(source, arena, stored_text(source, line, arena), &before) != TT_UNPRICED;
    bool has_after = price(source, arena, tt_buf_view(&desired), &after) != TT_UNPRICED;
    if (has_before && has_after && before == after) {
        return true;
    }
    if (has_before && has_after) {
        output->monthly_change = tt_money_add(output->monthly_change, after - before);
    }
    yyjson_mut_doc *doc = output->doc;
    yyjson_mut_val *change =
        TT_JSON_BUILD(doc, "{kind: %, namespace: %?, name: %}", TT_IN(line->kind),
                      TT_IN(line->ref->ns), TT_IN(line->ref->name));
    output->costs = output->costs != NULL ? output->costs : yyjson_mut_arr(doc);
    return (!has_before || put_money(doc, change, "before", before)) &&
           (!has_after || put_money(doc, change, "after", after)) &&
           yyjson_mut_arr_append(output->costs, change);
}

yyjson_mut_val *plan_cost_since(const struct tt_plan_output *output, int64_t before)
{
    yyjson_mut_val *holder = yyjson_mut_obj(output->doc);
    return put_money(output->doc, holder, "change", tt_money_add(output->monthly_change, -before))
               ? yyjson_mut_obj_get(holder, "change")
               : NULL;
}

bool plan_cost_finish(const struct tt_plan_output *output, yyjson_mut_val *plan)
{
    if (output->costs == NULL) {
        return true;
    }
    yyjson_mut_val *cost =
        TT_JSON_BUILD(output->doc, "{currency: %, changes: %}",
                      TT_IN(tt_prices_currency(output->source->prices)), TT_IN(output->costs));
    return put_money(output->doc, cost, "monthlyChange", output->monthly_change) &&
           tt_json_put(output->doc, plan, TT_STR("cost"), cost);
}
