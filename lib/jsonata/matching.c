/* Regular expressions, and the built-in functions that search strings. A pattern is a string or a
 * matcher: a function that returns {match, start, end, groups, next} for the first match. */
#include <math.h>

#include "lib/jsonata/function.h"
#include "lib/regex/regex.h"

enum { REGEX_WORK_PER_STEP = 4 };

static struct jn_value fail_pattern(struct jn_run *run, const struct tt_err *cause)
{
    return jn_fail(run, "S0303: Invalid regular expression: %s", tt_err_cause(cause));
}

struct jn_value jn_regex_check(struct jn_run *run, struct tt_str pattern)
{
    struct tt_err cause;
    tt_err_init(&cause);
    return tt_regex_check(pattern, true, NULL, &cause) == TT_OK ? JN_NONE
                                                                : fail_pattern(run, &cause);
}

struct jn_value jn_regex_new(struct jn_run *run, struct tt_str pattern)
{
    struct tt_regex *regex = NULL;
    struct tt_err cause;
    size_t before = tt_arena_used(run->arena);
    tt_err_init(&cause);
    if (tt_regex_new_capturing(run->arena, pattern, &regex, &cause) != TT_OK) {
        return fail_pattern(run, &cause);
    }
    size_t size = tt_arena_used(run->arena) - before;
    run->memory_size += size;
    (void)jn_spend(run, tt_regex_cost(regex) + size / 256);
    return jn_function_new(
        run, &(struct jn_function){.kind = JN_FUNCTION_REGEX, .arity = 2, .regex = regex});
}

bool jn_regex_find(struct jn_run *run, const struct tt_regex *regex, struct tt_str text,
                   size_t from, struct tt_str **ret_groups)
{
    uint64_t limit = (uint64_t)jn_clamp((double)run->env.budget, UINT32_MAX) * REGEX_WORK_PER_STEP;
    uint64_t work = limit;
    *ret_groups = jn_alloc(run, (tt_regex_group_count(regex) + 1) * sizeof **ret_groups);
    bool is_found = *ret_groups != NULL && tt_regex_capture(regex, text, from, &work, *ret_groups);
    return jn_spend(run, work > 0 ? (limit - work) / REGEX_WORK_PER_STEP : SIZE_MAX) && is_found;
}

struct jn_value jn_regex_apply(struct jn_run *run, const struct jn_function *regex,
                               struct jn_value text)
{
    bool is_next = jn_is_defined(regex->args);
    struct jn_function next = *regex;
    struct tt_str *groups;
    next.args = is_next ? regex->args : text;
    struct tt_str all = jn_text(next.args);
    if (next.args.type != JN_STRING || (is_next && regex->offset >= all.len) ||
        !jn_regex_find(run, regex->regex, all, regex->offset, &groups)) {
        return JN_NONE;
    }
    if (is_next && groups[0].len == 0) {
        return jn_fail(run, "D1004: The regular expression matches an empty string");
    }
    struct jn_value match = jn_object(run), list = jn_array(run, 0);
    size_t start = (size_t)(groups[0].ptr - all.ptr);
    next.position += tt_utf8_count(tt_str_skip(tt_str_head(all, start), regex->offset));
    next.offset = start + groups[0].len;
    (void)jn_reserve(run, match, 10);
    jn_put(run, match, TT_STR("match"), jn_string(groups[0]));
    jn_put(run, match, TT_STR("start"), jn_number((double)next.position));
    next.position += tt_utf8_count(groups[0]);
    jn_put(run, match, TT_STR("end"), jn_number((double)next.position));
    for (size_t i = 1; i <= tt_regex_group_count(regex->regex); i++) {
        jn_push(run, list, groups[i].ptr != NULL ? jn_string(groups[i]) : JN_NONE);
    }
    jn_put(run, match, TT_STR("groups"), list);
    jn_put(run, match, TT_STR("next"), jn_function_new(run, &next));
    return match;
}

/* An iteration over the matches of a pattern. */
struct search {
    struct jn_run *run;
    struct jn_value pattern; /* a string, or the function that finds the next match */
    struct jn_value text;
    double limit;          /* matches that may still be returned */
    struct jn_value match; /* the matcher's result */
    struct tt_str before;  /* the text between the previous match and this one */
    struct tt_str rest;    /* the text after this match */
    double position;       /* of `rest`, in characters */
};

static struct search search_of(const struct jn_call *call, size_t limit_index, const char *code)
{
    struct search s = {.run = call->run,
                       .pattern = call->args[1],
                       .text = call->args[0],
                       .rest = jn_text(call->args[0]),
                       .limit = code ? jn_number_or(call->args[limit_index], INFINITY) : 1};
    if (s.limit < 0) {
        (void)jn_fail(call->run, "%s: The limit must not be negative", code);
    }
    return s;
}

/* Removes the text up to the character position `name` of the match from s->rest. */
static struct tt_str advance_to(struct search *s, struct tt_str name)
{
    double position = jn_number_or(jn_get(s->run, s->match, name), s->position);
    size_t size = jn_offset(s->rest, jn_clamp(position - s->position, s->rest.len));
    struct tt_str passed = tt_str_head(s->rest, size);
    (void)jn_scan(s->run, size);
    s->rest = tt_str_skip(s->rest, size);
    s->position = fmax(position, s->position);
    return passed;
}

static bool search_next(struct search *s)
{
    if (!(s->limit-- > 0) || !jn_is_defined(s->pattern) || !jn_spend(s->run, 1)) {
        return false;
    }
    if (s->pattern.type == JN_STRING) {
        ptrdiff_t at = tt_str_find_str(s->rest, jn_text(s->pattern));
        s->before = tt_str_head(s->rest, (size_t)at);
        s->rest = tt_str_skip(s->rest, at >= 0 ? (size_t)at + s->pattern.size : 0);
        return jn_scan(s->run, s->before.len + s->pattern.size) && at >= 0;
    }
    s->match = jn_invoke(s->run, s->pattern, &s->text, !jn_is_defined(s->match));
    if (!jn_is_defined(s->match)) {
        return false;
    }
    if (jn_get(s->run, s->match, TT_STR("start")).type != JN_NUMBER) {
        (void)jn_fail(s->run, "T1010: A matcher must return {match, start, end, groups, next}");
    }
    s->pattern = jn_get(s->run, s->match, TT_STR("next"));
    s->before = advance_to(s, TT_STR("start"));
    (void)advance_to(s, TT_STR("end"));
    return s->run->code == TT_OK;
}

static struct jn_value fn_contains(const struct jn_call *call)
{
    struct search s = search_of(call, 0, NULL);
    return jn_is_defined(s.pattern) ? jn_boolean(search_next(&s)) : JN_NONE;
}

static struct jn_value fn_match(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    struct search s = search_of(call, 2, "D3040");
    struct jn_value matches = jn_array(run, JN_SEQUENCE);
    while (search_next(&s)) {
        struct jn_value match = jn_object(run);
        jn_put(run, match, TT_STR("match"), jn_get(run, s.match, TT_STR("match")));
        jn_put(run, match, TT_STR("index"), jn_get(run, s.match, TT_STR("start")));
        jn_put(run, match, TT_STR("groups"), jn_get(run, s.match, TT_STR("groups")));
        jn_push(run, matches, match);
    }
    return matches;
}

static struct jn_value fn_split(const struct jn_call *call)
{
    struct search s = search_of(call, 2, "D3020");
    struct jn_value parts = jn_array(call->run, 0);
    double limit = s.limit = floor(s.limit);
    if (s.pattern.type == JN_STRING && s.pattern.size == 0) {
        for (; s.rest.len > 0 && s.limit-- > 0 && jn_scan(s.run, 16);) {
            size_t size = jn_offset(s.rest, 1);
            jn_push(s.run, parts, jn_string(tt_str_head(s.rest, size)));
            s.rest = tt_str_skip(s.rest, size);
        }
        return parts;
    }
    while (search_next(&s)) {
        jn_push(s.run, parts, jn_string(s.before));
    }
    if ((double)jn_count(parts) < limit) {
        jn_push(s.run, parts, jn_string(s.rest));
    }
    return parts;
}

/* Writes the group whose number starts *template, and removes that number. */
static void write_group(struct search *s, struct tt_buf *buf, struct tt_str *template)
{
    struct jn_value groups = jn_get(s->run, s->match, TT_STR("groups"));
    struct tt_str rest = tt_str_head(*template, jn_count(groups) >= 100 ? 3 : 2);
    struct tt_str digits = jn_take_digits(&rest);
    uint64_t number = 0;
    while (tt_str_to_u64(digits, &number) && digits.len > 1 && number > jn_count(groups)) {
        digits.len--;
    }
    *template = tt_str_skip(*template, digits.len);
    (void)jn_write(s->run, buf,
                   digits.len > 0 ? jn_text(jn_item(s->run, groups, number - 1)) : TT_STR("$"));
}

static void write_replacement(struct search *s, struct tt_buf *buf, struct jn_value replacement)
{
    if (replacement.type == JN_FUNCTION) {
        struct jn_value argument = jn_is_defined(s->match) ? s->match : s->pattern;
        replacement = jn_invoke(s->run, replacement, &argument, 1);
    } else if (jn_is_defined(s->match)) {
        struct tt_str template = jn_text(replacement), plain;
        while (tt_str_cut(&template, '$', &plain) && jn_write(s->run, buf, plain) &&
               template.ptr != NULL && jn_spend(s->run, 1)) {
            if (jn_take(&template, "$")) {
                tt_buf_char(buf, '$');
            } else if (jn_take(&template, "0")) {
                (void)jn_write(s->run, buf, jn_text(jn_get(s->run, s->match, TT_STR("match"))));
            } else {
                write_group(s, buf, &template);
            }
        }
        return;
    }
    if (replacement.type != JN_STRING) {
        (void)jn_fail(s->run, "D3012: The replacement of $replace must be a string");
    }
    (void)jn_write(s->run, buf, jn_text(replacement));
}

/* Counts `buf` as the run's memory, because a callback can start another $replace meanwhile. */
static void hold(struct jn_run *run, const struct tt_buf *buf, size_t *held_size)
{
    run->memory_size += buf->len - *held_size;
    *held_size = buf->len;
}

static struct jn_value fn_replace(const struct jn_call *call)
{
    JN_BUF(call->run, buf);
    if (call->args[1].type == JN_STRING && call->args[1].size == 0) {
        return jn_fail(call->run, "D3010: The pattern of $replace must not be empty");
    }
    struct search s = search_of(call, 3, "D3011");
    size_t held_size = 0;
    while (search_next(&s) && jn_write(s.run, &buf, s.before)) {
        hold(s.run, &buf, &held_size);
        write_replacement(&s, &buf, call->args[2]);
        hold(s.run, &buf, &held_size);
    }
    s.run->memory_size -= held_size;
    (void)jn_write(s.run, &buf, s.rest);
    return jn_string_of(s.run, &buf);
}

const struct jn_builtin jn_matching_functions[] = {
    {"contains", "s-(sf)", fn_contains, 0, false},
    {"match", "s-fn?", fn_match, 0, false},
    {"split", "s-(sf)n?", fn_split, 0, false},
    {"replace", "s-(sf)(sf)n?", fn_replace, 0, false},
    {0},
};
