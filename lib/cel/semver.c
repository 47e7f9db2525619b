/* Kubernetes' library for semantic versions (semver.org, version 2.0.0). */
#include "lib/cel/library.h"

enum { NUMBERS = 3, PARSE_COST = 10 };

struct version {
    uint64_t numbers[NUMBERS]; /* major, minor, patch */
    struct tt_str prerelease;  /* TT_STR_NONE: a release */
};

static bool has_leading_zero(struct tt_str digits)
{
    return digits.len > 1 && digits.ptr[0] == '0';
}

/* Reports whether `rest` is TT_STR_NONE or a list of identifiers separated by dots. */
static bool are_identifiers(struct tt_str rest, bool allows_zeros)
{
    static const char allowed[] = "-0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    struct tt_str part;
    uint64_t number;
    while (tt_str_cut(&rest, '.', &part)) {
        bool is_valid = part.len > 0 &&
                        (allows_zeros || !has_leading_zero(part) || !tt_str_to_u64(part, &number));
        for (size_t i = 0; is_valid && i < part.len; i++) {
            is_valid = tt_str_find(TT_STR(allowed), part.ptr[i]) >= 0;
        }
        if (!is_valid) {
            return false;
        }
    }
    return true;
}

/* With `is_lenient`, accepts a "v" prefix, leading zeros, and a missing minor or patch number. */
static bool parse(struct tt_str text, bool is_lenient, struct version *ret)
{
    struct tt_str build = tt_str_skip(text, is_lenient && tt_str_starts(text, TT_STR("v"))), core,
                  part;
    size_t count = 0;
    *ret = (struct version){.prerelease = TT_STR_NONE};
    if (!tt_str_cut(&build, '+', &ret->prerelease) || !tt_str_cut(&ret->prerelease, '-', &core)) {
        return false;
    }
    while (tt_str_cut(&core, '.', &part)) {
        if (count == NUMBERS || !tt_str_to_u64(part, &ret->numbers[count++]) ||
            (!is_lenient && has_leading_zero(part))) {
            return false;
        }
    }
    bool is_short = is_lenient && build.ptr == NULL && ret->prerelease.ptr == NULL;
    return (count == NUMBERS || is_short) && are_identifiers(ret->prerelease, false) &&
           are_identifiers(build, true);
}

static int compare_identifiers(struct tt_str a, struct tt_str b)
{
    uint64_t x = 0, y = 0;
    bool is_x = tt_str_to_u64(a, &x), is_y = tt_str_to_u64(b, &y);
    return is_x != is_y ? is_y - is_x : is_x ? (x > y) - (x < y) : tt_str_cmp(a, b);
}

static int compare(struct version a, struct version b)
{
    struct tt_str x, y;
    int order = 0;
    for (size_t i = 0; order == 0 && i < NUMBERS; i++) {
        order = (a.numbers[i] > b.numbers[i]) - (a.numbers[i] < b.numbers[i]);
    }
    order = order ? order : (a.prerelease.ptr == NULL) - (b.prerelease.ptr == NULL);
    while (order == 0 && tt_str_cut(&a.prerelease, '.', &x)) {
        order = tt_str_cut(&b.prerelease, '.', &y) ? compare_identifiers(x, y) : 1;
    }
    return order ? (order > 0) - (order < 0) : -(b.prerelease.ptr != NULL);
}

/* Implements semver and, with variant 1, isSemver. */
static int fn_semver(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct version v;
    int r = cel_spend(call->run, PARSE_COST + call->args[0].text.len / 2);
    bool is_valid =
        r == TT_OK && parse(call->args[0].text, call->count > 1 && call->args[1].truth, &v);
    *ret = cel_bool(is_valid);
    if (r || call->variant == 1) {
        return r;
    }
    if (!is_valid) {
        return cel_fail(call->run, "cannot convert the string to a semantic version");
    }
    r = cel_printf(call->run, ret, "%llu.%llu.%llu%s%.*s", (unsigned long long)v.numbers[0],
                   (unsigned long long)v.numbers[1], (unsigned long long)v.numbers[2],
                   v.prerelease.len > 0 ? "-" : "",
                   TT_STR_ARG(v.prerelease.len > 0 ? v.prerelease : TT_STR("")));
    ret->type = TT_CEL_SEMVER;
    return r;
}

static int fn_number(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct version v;
    (void)parse(call->args[0].text, false, &v); /* validated by semver() */
    *ret = cel_int((int64_t)v.numbers[call->variant]);
    return cel_spend(call->run, call->args[0].text.len / 2);
}

/* Implements compareTo, or tests whether its result is the variant. */
static int fn_compare(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct version a, b;
    (void)parse(call->args[0].text, false, &a); /* validated by semver() */
    (void)parse(call->args[1].text, false, &b);
    *ret = call->variant == 0 ? cel_int(compare(a, b)) : cel_bool(compare(a, b) == call->variant);
    return cel_spend(call->run, (call->args[0].text.len + call->args[1].text.len) / 2);
}

const struct cel_function cel_semver_functions[] = {
    {"semver", "s:V", fn_semver, 0, CEL_COST_TEXT},
    {"semver", "sb:V", fn_semver, 0, CEL_COST_TEXT},
    {"isSemver", "s:b", fn_semver, 1, CEL_COST_TEXT},
    {"isSemver", "sb:b", fn_semver, 1, CEL_COST_TEXT},
    {"major", ".V:i", fn_number, 0, CEL_COST_FIXED},
    {"minor", ".V:i", fn_number, 1, CEL_COST_FIXED},
    {"patch", ".V:i", fn_number, 2, CEL_COST_FIXED},
    {"compareTo", ".VV:i", fn_compare, 0, CEL_COST_FIXED},
    {"isGreaterThan", ".VV:b", fn_compare, 1, CEL_COST_FIXED},
    {"isLessThan", ".VV:b", fn_compare, -1, CEL_COST_FIXED},
    {.name = NULL},
};
