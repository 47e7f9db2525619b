/* Kubernetes' CEL libraries for resource quantities and for named string formats. */
#include "lib/cel/library.h"
#include "model/crd/format.h"
#include "model/schema/cel.h"
#include "model/schema/format.h"
#include "model/schema/quantity.h"

enum { PARSE_COST = 5, NAME_SIZE_MAX = 256 };

/* ---- quantities ---- */

/* Returns the quantity that a value of type TT_CEL_QUANTITY or TT_CEL_INT holds. */
static struct tt_quantity quantity_of(const struct tt_cel_value *value)
{
    struct tt_quantity quantity = {.nano = value->i * TT_QUANTITY_ONE};
    if (value->type == TT_CEL_QUANTITY) {
        memcpy(&quantity.nano, value->text.ptr, sizeof quantity.nano);
    }
    return quantity;
}

static int make_quantity(struct cel_run *run, tt_i128 nano, struct tt_cel_value *ret)
{
    int r = cel_text_copy(run, tt_str((const char *)&nano, sizeof nano), ret);
    ret->type = TT_CEL_QUANTITY;
    return r;
}

/* Implements quantity and, with variant 1, isQuantity. */
static int fn_quantity(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_quantity quantity;
    int r = cel_spend(call->run, PARSE_COST + call->args[0].text.len / 4);
    *ret = cel_bool(r == TT_OK && tt_quantity_parse(call->args[0].text, &quantity));
    if (r || call->variant == 1) {
        return r;
    }
    return ret->truth ? make_quantity(call->run, quantity.nano, ret)
                      : cel_fail(call->run, "cannot convert the string to a quantity");
}

/* Implements asInteger and, with variant 1, isInteger. */
static int fn_integer(const struct cel_call *call, struct tt_cel_value *ret)
{
    tt_i128 nano = quantity_of(call->args).nano;
    int64_t whole = (int64_t)(nano / TT_QUANTITY_ONE);
    bool is_integer = whole * TT_QUANTITY_ONE == nano;
    *ret = call->variant == 1 ? cel_bool(is_integer) : cel_int(whole);
    return is_integer || call->variant == 1
               ? TT_OK
               : cel_fail(call->run, "cannot convert value to integer");
}

static int fn_float(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = (struct tt_cel_value){.type = TT_CEL_DOUBLE,
                                 .d = (double)quantity_of(call->args).nano / 1e9};
    return TT_OK;
}

/* Implements sign and compareTo, or tests whether the result of compareTo is the variant. */
static int fn_compare(const struct cel_call *call, struct tt_cel_value *ret)
{
    tt_i128 a = quantity_of(call->args).nano,
            b = call->count > 1 ? quantity_of(&call->args[1]).nano : 0;
    int order = (a > b) - (a < b);
    *ret = call->variant == 0 ? cel_int(order) : cel_bool(order == call->variant);
    return TT_OK;
}

/* The variant is the sign of the second operand. */
static int fn_add(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_quantity a = quantity_of(&call->args[0]), b = quantity_of(&call->args[1]);
    bool fits = call->variant > 0 ? tt_quantity_add(&a, &b) : tt_quantity_sub(&a, &b);
    return fits ? make_quantity(call->run, a.nano, ret) : cel_fail(call->run, "quantity overflow");
}

/* ---- formats ---- */

static const char *check_uri(struct tt_str text)
{
    return cel_is_url(text) ? NULL : "invalid URI";
}

static const struct {
    const char *name;
    const char *(*check)(struct tt_str text); /* NULL: the OpenAPI format of this name */
    bool is_prefix;                           /* may end with a dash */
} formats[] = {
    {"dns1123Label", format_dns1123_label, false},
    {"dns1123Subdomain", format_dns1123_subdomain, false},
    {"dns1035Label", format_dns1035_label, false},
    {"qualifiedName", format_qualified_name, false},
    {"dns1123LabelPrefix", format_dns1123_label, true},
    {"dns1123SubdomainPrefix", format_dns1123_subdomain, true},
    {"dns1035LabelPrefix", format_dns1035_label, true},
    {"labelValue", format_label_value, false},
    {"uri", check_uri, false},
    {"uuid", NULL, false},
    {"byte", NULL, false},
    {"date", NULL, false},
    {"datetime", NULL, false},
};

/* The variant is an index into `formats`. */
static int fn_format(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = (struct tt_cel_value){.type = TT_CEL_FORMAT, .i = call->variant};
    return TT_OK;
}

static int fn_named(const struct cel_call *call, struct tt_cel_value *ret)
{
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        if (tt_str_eq_c(call->args[0].text, formats[i].name)) {
            return cel_optional(call->run, &(struct tt_cel_value){.type = TT_CEL_FORMAT, .u = i},
                                ret);
        }
    }
    return cel_optional(call->run, NULL, ret);
}

static int fn_validate(const struct cel_call *call, struct tt_cel_value *ret)
{
    size_t index = call->args[0].u;
    struct tt_str text = call->args[1].text;
    struct cel_list messages = {0};
    char name[NAME_SIZE_MAX];
    if (formats[index].is_prefix && text.len > 1 && text.len <= sizeof name &&
        text.ptr[text.len - 1] == '-') {
        memcpy(name, text.ptr, text.len);
        name[text.len - 1] = 'a';
        text.ptr = name;
    }
    int r = cel_spend(call->run, PARSE_COST + text.len / 4);
    const char *message = formats[index].check != NULL ? formats[index].check(text)
                          : schema_format_check(tt_str_c(formats[index].name), text)
                              ? NULL
                              : "does not match the format";
    if (r == TT_OK && message != NULL) {
        r = cel_list_add(call->run, &messages, tt_cel_text(tt_str_c(message)));
    }
    *ret = cel_list_value(&messages, TT_CEL_LIST);
    return r ? r : cel_optional(call->run, message != NULL ? ret : NULL, ret);
}

static const struct cel_function functions[] = {
    {"quantity", "s:Q", fn_quantity, 0, CEL_COST_TEXT},
    {"isQuantity", "s:b", fn_quantity, 1, CEL_COST_TEXT},
    {"asInteger", ".Q:i", fn_integer, 0, CEL_COST_FIXED},
    {"isInteger", ".Q:b", fn_integer, 1, CEL_COST_FIXED},
    {"asApproximateFloat", ".Q:d", fn_float, 0, CEL_COST_FIXED},
    {"sign", ".Q:i", fn_compare, 0, CEL_COST_FIXED},
    {"sign", "Q:i", fn_compare, 0, CEL_COST_FIXED},
    {"compareTo", ".QQ:i", fn_compare, 0, CEL_COST_FIXED},
    {"isGreaterThan", ".QQ:b", fn_compare, 1, CEL_COST_FIXED},
    {"isLessThan", ".QQ:b", fn_compare, -1, CEL_COST_FIXED},
    {"add", ".QQ:Q", fn_add, 1, CEL_COST_FIXED},
    {"add", ".Qi:Q", fn_add, 1, CEL_COST_FIXED},
    {"sub", ".QQ:Q", fn_add, -1, CEL_COST_FIXED},
    {"sub", ".Qi:Q", fn_add, -1, CEL_COST_FIXED},
    {"format.named", "s:?F", fn_named, 0, CEL_COST_FIXED},
    {"validate", ".Fs:?[s", fn_validate, 0, CEL_COST_AFFIX},
    {"format.dns1123Label", ":F", fn_format, 0, CEL_COST_FIXED},
    {"format.dns1123Subdomain", ":F", fn_format, 1, CEL_COST_FIXED},
    {"format.dns1035Label", ":F", fn_format, 2, CEL_COST_FIXED},
    {"format.qualifiedName", ":F", fn_format, 3, CEL_COST_FIXED},
    {"format.dns1123LabelPrefix", ":F", fn_format, 4, CEL_COST_FIXED},
    {"format.dns1123SubdomainPrefix", ":F", fn_format, 5, CEL_COST_FIXED},
    {"format.dns1035LabelPrefix", ":F", fn_format, 6, CEL_COST_FIXED},
    {"format.labelValue", ":F", fn_format, 7, CEL_COST_FIXED},
    {"format.uri", ":F", fn_format, 8, CEL_COST_FIXED},
    {"format.uuid", ":F", fn_format, 9, CEL_COST_FIXED},
    {"format.byte", ":F", fn_format, 10, CEL_COST_FIXED},
    {"format.date", ":F", fn_format, 11, CEL_COST_FIXED},
    {"format.datetime", ":F", fn_format, 12, CEL_COST_FIXED},
    {.name = NULL},
};

int tt_schema_cel_compile(struct tt_arena *arena, struct tt_str text,
                          const struct tt_cel_names *names, struct tt_cel **ret_cel,
                          struct tt_err *err)
{
    return cel_compile_with(arena, text, names, functions, ret_cel, err);
}
