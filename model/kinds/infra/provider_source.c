/* Everything that is accepted here may become part of a path or URL, so the alphabets are small. */
#include "model/kinds/infra/provider_source.h"

#include <ctype.h>

#define DEFAULT_HOST "registry.terraform.io"

struct version {
    uint64_t numbers[3];
    size_t count; /* of the numbers that were given */
    struct tt_str prerelease;
};

/* Reports whether `text` starts with a letter or digit and otherwise has only those and `extra`. */
static bool is_word(struct tt_str text, const char *extra)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (!isalnum((unsigned char)c) && (i == 0 || c == '\0' || strchr(extra, c) == NULL)) {
            return false;
        }
    }
    return text.len > 0 && text.len < TT_PROVIDER_PART_SIZE;
}

static bool copy_part(struct tt_str text, const char *extra, bool is_pattern, char *out)
{
    if (!is_word(text, extra) && !(is_pattern && tt_str_eq_c(text, "*"))) {
        return false;
    }
    for (size_t i = 0; i < text.len; i++) {
        out[i] = (char)tolower((unsigned char)text.ptr[i]);
    }
    out[text.len] = '\0';
    return true;
}

bool tt_provider_source_parse(struct tt_str text, bool is_pattern, struct tt_provider_source *ret)
{
    struct tt_str parts[4];
    size_t count = 0;
    while (count < 4 && tt_str_cut(&text, '/', &parts[count])) {
        count++;
    }
    return (count == 2 || count == 3) &&
           copy_part(count == 3 ? parts[0] : TT_STR(DEFAULT_HOST), "-.:", false, ret->host) &&
           copy_part(parts[count - 2], "-_", is_pattern, ret->ns) &&
           copy_part(parts[count - 1], "-", is_pattern, ret->type);
}

static bool part_matches(const char *pattern, const char *part)
{
    return strcmp(pattern, "*") == 0 || strcmp(pattern, part) == 0;
}

bool tt_provider_source_matches(const struct tt_provider_source *source, struct tt_str patterns)
{
    struct tt_provider_source pattern;
    struct tt_str text;
    while (tt_str_cut(&patterns, ',', &text)) {
        if (tt_provider_source_parse(tt_str_trim(text), true, &pattern) &&
            strcmp(pattern.host, source->host) == 0 && part_matches(pattern.ns, source->ns) &&
            part_matches(pattern.type, source->type)) {
            return true;
        }
    }
    return false;
}

static bool parse_version(struct tt_str text, struct version *ret)
{
    struct tt_str numbers = TT_STR_NONE, number;
    *ret = (struct version){.prerelease = text};
    if (!is_word(text, ".-") || !tt_str_cut(&ret->prerelease, '-', &numbers)) {
        return false;
    }
    while (tt_str_cut(&numbers, '.', &number)) {
        if (ret->count == 3 || !tt_str_to_u64(number, &ret->numbers[ret->count++])) {
            return false;
        }
    }
    return ret->prerelease.ptr == NULL || (ret->count == 3 && ret->prerelease.len > 0);
}

static int compare_numbers(const struct version *a, const struct version *b, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (a->numbers[i] != b->numbers[i]) {
            return a->numbers[i] < b->numbers[i] ? -1 : 1;
        }
    }
    return 0;
}

/* Prereleases are selected only by name, so their order among each other does not matter. */
static int compare(const struct version *a, const struct version *b)
{
    int order = compare_numbers(a, b, 3);
    if (order == 0 && (a->prerelease.len == 0) != (b->prerelease.len == 0)) {
        return a->prerelease.len == 0 ? 1 : -1;
    }
    return order != 0 ? order : tt_str_cmp(a->prerelease, b->prerelease);
}

int tt_provider_version_cmp(struct tt_str a, struct tt_str b)
{
    struct version first, second;
    return parse_version(a, &first) && parse_version(b, &second) ? compare(&first, &second) : 0;
}

static const struct comparison {
    const char *text;
    bool accepts[3]; /* a lower, the same and a higher version */
} comparisons[] = {
    {"~>", {false, true, true}}, {">=", {false, true, true}}, {"<=", {true, true, false}},
    {"!=", {true, false, true}}, {">", {false, false, true}}, {"<", {true, false, false}},
    {"=", {false, true, false}}, {"", {false, true, false}},
};

/* Returns the operator of a single constraint, or NULL if the constraint is invalid. */
static const struct comparison *parse_constraint(struct tt_str text, struct version *ret_bound)
{
    const struct comparison *op = comparisons;
    text = tt_str_trim(text);
    while (op->text[0] != '\0' && !tt_str_starts(text, tt_str_c(op->text))) {
        op++;
    }
    return parse_version(tt_str_trim(tt_str_skip(text, strlen(op->text))), ret_bound) ? op : NULL;
}

bool tt_provider_constraints_valid(struct tt_str constraints)
{
    struct version bound;
    struct tt_str text, rest = constraints.len > 0 ? constraints : TT_STR_NONE;
    while (tt_str_cut(&rest, ',', &text)) {
        if (parse_constraint(text, &bound) == NULL) {
            return false;
        }
    }
    return true;
}

bool tt_provider_version_matches(struct tt_str version, struct tt_str constraints)
{
    struct version given, bound;
    struct tt_str text, rest = constraints.len > 0 ? constraints : TT_STR_NONE;
    bool is_exact = false;
    if (!parse_version(version, &given) || given.count != 3) {
        return false;
    }
    while (tt_str_cut(&rest, ',', &text)) {
        const struct comparison *op = parse_constraint(text, &bound);
        int order = compare(&given, &bound);
        if (op == NULL || !op->accepts[(order >= 0) + (order > 0)] ||
            (op->text[0] == '~' && compare_numbers(&given, &bound, 1 + (bound.count == 3)) != 0)) {
            return false;
        }
        is_exact = is_exact || (!op->accepts[0] && !op->accepts[2]);
    }
    return given.prerelease.len == 0 || is_exact;
}

bool tt_provider_hash_parse(struct tt_str text, uint8_t ret_digest[TT_PROVIDER_DIGEST_SIZE])
{
    struct tt_str digits = tt_str_skip(text, 3);
    ptrdiff_t size = -1;
    if (tt_str_starts(text, TT_STR("h1:"))) {
        size = tt_base64_decode(digits, ret_digest, TT_PROVIDER_DIGEST_SIZE);
    } else if (tt_str_starts(text, TT_STR("zh:"))) {
        size = tt_hex_decode(digits, ret_digest, TT_PROVIDER_DIGEST_SIZE);
    }
    return size == TT_PROVIDER_DIGEST_SIZE;
}
