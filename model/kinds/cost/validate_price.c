/* Validation of PriceBooks and Budgets. */
#include "model/cost/price.h"
#include "model/kinds/cost/hooks.h"

static void validate_book(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    struct tt_str currency = tt_json_mut_get_str(val, "currency");
    bool is_valid = currency.len == 3;
    for (size_t i = 0; i < currency.len; i++) {
        is_valid &= currency.ptr[i] >= 'A' && currency.ptr[i] <= 'Z';
    }
    if (!is_valid) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "currency",
                   "must be an ISO 4217 code, such as USD or EUR");
    }
}

/* Rejects a unit that does not measure the SKU, because such a price would never match. */
static void check_unit(struct rule_check *ctx, yyjson_mut_val *val,
                       const struct tt_field_path *path)
{
    struct tt_str unit = tt_json_mut_get_str(val, "unit"), sku = tt_json_mut_get_str(val, "sku");
    bool is_cluster = tt_str_eq_c(tt_json_mut_get_str(val, "provider"), TT_PRICE_CLUSTER);
    bool is_per_core = tt_str_eq_c(unit, "CoreHour"),
         is_per_gib = tt_str_starts(unit, TT_STR("GiB"));
    if (is_cluster && tt_str_eq_c(sku, "cpu")) {
        if (!is_per_core) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "unit", "must be CoreHour for the SKU cpu");
        }
    } else if (tt_str_eq_c(sku, "storage") || tt_str_starts(sku, TT_STR("storage/")) ||
               (is_cluster && tt_str_eq_c(sku, "memory"))) {
        if (!is_per_gib) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "unit",
                       "must be GiBHour or GiBMonth for memory and storage");
        }
    } else if (is_per_core || is_per_gib) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "unit",
                   "must be Hour or Month, except for storage and for the SKUs cpu and memory of "
                   "the provider " TT_PRICE_CLUSTER);
    }
}

static void validate_price(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    int64_t amount;
    yyjson_mut_val *price = tt_json_mut_get(val, "price");
    if (price != NULL && !tt_money_of_mut(price, &amount)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "price", "must be between 0 and 1000000000");
    }
    uint64_t start_ms;
    struct tt_str start = tt_json_mut_get_str(val, "startDate");
    if (start.len > 0 && !tt_price_date_parse(start, &start_ms)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "startDate", "must be a date such as 2027-01-31");
    }
    check_unit(ctx, val, path);
}

static void validate_budget(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    enum { TARGETS_MAX = 32 };
    int64_t amount;
    yyjson_mut_val *number = tt_json_mut_get(val, "amount");
    if (number != NULL && (!tt_money_of_mut(number, &amount) || amount == 0)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "amount",
                   "must be greater than 0 and at most 1000000000");
    }
    if (yyjson_mut_arr_size(tt_json_mut_get(val, "targets")) > TARGETS_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, "targets", "Too many: must have at most %d items",
                   TARGETS_MAX);
    }
}

const struct tt_rule kinds_validate_price[] = {
    {"budget", NULL, validate_budget, NULL},
    {"price", NULL, validate_price, NULL},
    {"priceBook", NULL, validate_book, NULL},
    {.name = NULL},
};
