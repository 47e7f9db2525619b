/* Rejects a new PriceBook that would change the cluster's currency, which is that of the first
 * PriceBook by name. The ledger and Budgets store amounts without a currency, and all existing
 * PriceBooks would be ignored. Concurrent creations are not checked against each other. */
#include "api/admission/plugin.h"

enum { FOUND = 1 };

static int find_first(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    (void)err;
    *(const struct tt_item **)ctx = item;
    return FOUND;
}

static int price_book_validate(const struct tt_admission *admission, const struct tt_object *book,
                               struct tt_err *err)
{
    const struct tt_object_ref books = {.group = book->kind->group, .resource = book->kind->plural};
    const struct tt_object_ref ref = admission_ref(book);
    const struct tt_item *first = NULL;
    yyjson_doc *doc = NULL;
    int r = admission_each(admission, &books, find_first, &first, err);
    if (r != FOUND) {
        return r;
    }
    if (tt_str_cmp(admission_key(admission, &ref), first->key) >= 0) {
        return TT_OK;
    }
    r = tt_json_read(admission->arena, first->value.bytes, &doc, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "read the first PriceBook");
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    struct tt_str current = tt_json_get_str(root, "spec.currency");
    struct tt_str currency = tt_json_mut_get_str(book->root, "spec.currency");
    if (tt_str_eq(currency, current)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "the PriceBook would change the cluster's currency from %.*s to %.*s; convert "
                   "its prices, or first change or delete the PriceBook \"%.*s\"",
                   TT_STR_ARG(current), TT_STR_ARG(currency),
                   TT_STR_ARG(tt_json_get_str(root, "metadata.name")));
}

const struct tt_admission_plugin admission_price_book_plugin = {
    .name = "PriceBookCurrency",
    .resources = {ADMISSION_RESOURCE("cost.tutti.dev", "pricebooks")},
    .validate = price_book_validate,
};
