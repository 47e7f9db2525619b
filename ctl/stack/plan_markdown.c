/* Formats a plan as a pull request comment (ADR 0472).
 *
 * Text from the plan appears only inside fenced code blocks, where HTML, links and mentions have no
 * effect. Each line of a block starts with a symbol of ours or with four spaces, so it can neither
 * close the fence nor be a GitLab quick action. Sections are rendered in order of importance, each
 * into a share of the remaining space, so a large plan loses details and never its structure. */
#include "ctl/stack/plan.h"

#include "ctl/common/output.h"
#include "lib/json/json.h"

enum {
    FRAME_SIZE_MAX = 2000, /* the summary, the notice, and the markup around the blocks */
    RESERVED_SIZE = 6000,  /* kept from the deletions for the other sections */
    LINE_SIZE_MAX = 1000,
    TEXT_SIZE_MAX = 64 << 20,
    CURRENCY_SIZE = 3, /* ISO 4217 */
};
#define INDENT "    "

/* The contents of one code block. */
struct block {
    struct tt_buf text;
    struct tt_buf pending; /* lines that flush() has yet to add */
    size_t size_max;       /* of text */
    size_t limit;          /* fields per object, or deletions per kind */
    size_t dropped_count;  /* lines that did not fit */
    bool is_limited;       /* `limit` has omitted something */
};
typedef void render_fn(yyjson_val *plan, struct block *block);

/* Reports whether `text` starts with a Unicode line separator or bidirectional control, which could
 * make a line appear to say something else: U+2028 to U+202E, or U+2066 to U+2069. */
static bool is_layout_control(struct tt_str text)
{
    unsigned char last = text.len >= 3 ? (unsigned char)text.ptr[2] : 0;
    return (tt_str_starts(text, TT_STR("\xe2\x80")) && last >= 0xa8 && last <= 0xae) ||
           (tt_str_starts(text, TT_STR("\xe2\x81")) && last >= 0xa6 && last <= 0xa9);
}

static void add_line(struct block *block, const char *prefix, struct tt_str line)
{
    struct tt_str rest = tt_utf8_head(line, LINE_SIZE_MAX);
    const char *end = rest.len < line.len ? "…\n" : "\n";
    if (block->dropped_count > 0 ||
        block->text.len + strlen(prefix) + rest.len + strlen(end) > block->size_max) {
        block->dropped_count++;
        return;
    }
    tt_buf_c(&block->text, prefix);
    while (rest.len > 0) {
        size_t size = tt_utf8_sequence(rest);
        size = size > 0 ? size : 1;
        (void)ctl_write_printable(&block->text,
                                  is_layout_control(rest) ? TT_STR("?") : tt_str_head(rest, size));
        rest = tt_str_skip(rest, size);
    }
    tt_buf_c(&block->text, end);
}

/* Moves the pending lines into the block, and replaces their indentation with `prefix`. */
static void flush(struct block *block, const char *prefix)
{
    struct tt_str rest = tt_buf_view(&block->pending), line;
    while (rest.len > 0 && tt_str_cut(&rest, '\n', &line)) {
        line = tt_str_trim(line);
        /* An action that this client does not know has no symbol. */
        bool is_unsafe = tt_str_starts(line, TT_STR("`")) || tt_str_starts(line, TT_STR("/"));
        add_line(block, prefix[0] == '\0' && is_unsafe ? INDENT : prefix, line);
    }
    tt_buf_reset(&block->pending);
}

static void add_change(yyjson_val *change, struct block *block)
{
    yyjson_val *fields = yyjson_obj_get(change, "fields"), *field;
    uint64_t more = (uint64_t)tt_json_get_i64(change, "moreFields", 0);
    size_t i, n;
    ctl_plan_show_action(change, &block->pending);
    flush(block, "");
    yyjson_arr_foreach(fields, i, n, field)
    {
        if (i == block->limit) {
            more += n - i;
            block->is_limited = true;
            break;
        }
        ctl_plan_show_field(field, &block->pending);
    }
    if (more > 0 && block->limit > 0) {
        tt_buf_printf(&block->pending, "and %llu more fields\n", (unsigned long long)more);
    }
    flush(block, INDENT);
}

static void render_changes(yyjson_val *plan, struct block *block)
{
    struct tt_str stack = TT_STR("");
    yyjson_val *change;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(plan, "changes"), i, n, change)
    {
        struct tt_str owner = tt_json_get_str(change, "stack");
        if (!tt_str_eq(owner, stack)) {
            add_line(block, owner.len > 0 ? "# Stack " : "#", owner);
        }
        stack = owner;
        add_change(change, block);
    }
}

static void render_refusals(yyjson_val *plan, struct block *block)
{
    yyjson_val *change;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(plan, "changes"), i, n, change)
    {
        if (tt_str_eq_c(tt_json_get_str(change, "action"), "refuse")) {
            ctl_plan_show_action(change, &block->pending);
            flush(block, "");
        }
    }
}

static void render_violations(yyjson_val *plan, struct block *block)
{
    ctl_plan_show_violations(tt_json_get(plan, "violations"), &block->pending);
    flush(block, "! ");
}

static void render_cost(yyjson_val *plan, struct block *block)
{
    ctl_plan_show_cost(tt_json_get(plan, "cost"), &block->pending);
    flush(block, INDENT);
}

struct deletion {
    yyjson_val *change;
    struct tt_str kind;
    size_t index; /* in the plan */
};

static int compare_deletions(const void *left, const void *right)
{
    const struct deletion *a = left, *b = right;
    int order = tt_str_cmp(a->kind, b->kind);
    return order != 0 ? order : (a->index > b->index) - (a->index < b->index);
}

/* Lists the destroyed objects by kind. The limit applies to each kind, so that thousands of
 * ConfigMaps cannot displace one database. */
static void render_deletions(yyjson_val *plan, struct block *block)
{
    yyjson_val *changes = yyjson_obj_get(plan, "changes"), *change;
    TT_AUTO_FREE struct deletion *items = tt_xcalloc(yyjson_arr_size(changes) + 1, sizeof *items);
    size_t i, n, count = 0, of_kind = 0;
    yyjson_arr_foreach(changes, i, n, change)
    {
        if (ctl_plan_is_destructive(change)) {
            items[count++] = (struct deletion){change, tt_json_get_str(change, "kind"), i};
        }
    }
    qsort(items, count, sizeof *items, compare_deletions);
    for (i = 0; i < count; i++) {
        if (++of_kind <= block->limit) {
            bool is_replaced = tt_str_eq_c(tt_json_get_str(items[i].change, "action"), "replace");
            ctl_plan_show_object(items[i].change, &block->pending);
            tt_buf_c(&block->pending, is_replaced ? " (replaced)\n" : "\n");
        }
        bool is_last = i + 1 == count || !tt_str_eq(items[i].kind, items[i + 1].kind);
        if (is_last && of_kind > block->limit) {
            tt_buf_printf(&block->pending, "%zu more of kind %.*s\n", of_kind - block->limit,
                          TT_STR_ARG(items[i].kind));
            block->is_limited = true;
        }
        of_kind = is_last ? 0 : of_kind;
        flush(block, "- ");
    }
}

/* Renders the block again with `limit`. Returns whether every line fits. */
static bool try_limit(render_fn *render, yyjson_val *plan, size_t limit, struct block *block)
{
    tt_buf_reset(&block->text);
    block->limit = limit;
    block->dropped_count = 0;
    block->is_limited = false;
    render(plan, block);
    return block->dropped_count == 0;
}

/* Renders a block with the highest limit that fits in `size_max` bytes, and returns its size. */
static size_t fit(render_fn *render, yyjson_val *plan, size_t size_max, struct block *ret_block)
{
    *ret_block = (struct block){.size_max = size_max};
    tt_buf_init(&ret_block->text, size_max);
    tt_buf_init(&ret_block->pending, TEXT_SIZE_MAX);
    if (!try_limit(render, plan, SIZE_MAX, ret_block)) {
        size_t low = 0, high = size_max / strlen(INDENT); /* no line is shorter */
        while (low + 1 < high) {
            size_t middle = low + (high - low) / 2;
            *(try_limit(render, plan, middle, ret_block) ? &low : &high) = middle;
        }
        (void)try_limit(render, plan, low, ret_block);
    }
    tt_buf_fini(&ret_block->pending);
    return ret_block->text.len;
}

static bool is_truncated(const struct block *block)
{
    return block->is_limited || block->dropped_count > 0;
}

static void show_block(const struct block *block, const char *title, bool is_collapsed,
                       struct tt_buf *text)
{
    if (block->text.len == 0 && block->dropped_count == 0) {
        return;
    }
    tt_buf_printf(text, is_collapsed ? "\n<details><summary>%s</summary>\n" : "\n#### %s\n", title);
    tt_buf_c(text, "\n```diff\n");
    tt_buf_str(text, tt_buf_view(&block->text));
    if (block->dropped_count > 0) {
        tt_buf_printf(text, "# and %zu more lines\n", block->dropped_count);
    }
    tt_buf_c(text, is_collapsed ? "```\n\n</details>\n" : "```\n");
}

static void show_cost_total(yyjson_val *cost, struct tt_buf *text)
{
    struct tt_str currency = tt_json_get_str(cost, "currency");
    bool is_code = currency.len == CURRENCY_SIZE;
    yyjson_val *change;
    size_t i, n, unpriced_count = 0;
    if (cost == NULL) {
        tt_buf_c(text, "no priced changes");
        return;
    }
    tt_buf_printf(text, "%+.2f", ctl_number(tt_json_get(cost, "monthlyChange")));
    for (i = 0; is_code && i < currency.len; i++) {
        is_code = currency.ptr[i] >= 'A' && currency.ptr[i] <= 'Z';
    }
    if (is_code) { /* this cell is outside a code block */
        tt_buf_printf(text, " %.*s", TT_STR_ARG(currency));
    }
    yyjson_arr_foreach(yyjson_obj_get(cost, "changes"), i, n, change)
    {
        unpriced_count +=
            tt_json_get(change, "before") == NULL || tt_json_get(change, "after") == NULL;
    }
    if (unpriced_count > 0) {
        tt_buf_printf(text, " (%zu unpriced)", unpriced_count);
    }
}

static void show_violation_counts(yyjson_val *violations, struct tt_buf *text)
{
    yyjson_val *violation;
    size_t i, n, denied = 0, warned = 0;
    yyjson_arr_foreach(violations, i, n, violation)
    {
        denied += tt_str_eq_c(tt_json_get_str(violation, "action"), "Deny");
        warned += tt_str_eq_c(tt_json_get_str(violation, "action"), "Warn");
    }
    if (n == 0) {
        tt_buf_c(text, "no violations");
    } else {
        tt_buf_printf(text, "%zu denied, %zu to approve, %zu warned", denied, n - denied - warned,
                      warned);
    }
}

static void show_summary(yyjson_val *plan, struct tt_buf *text)
{
    static const char *const actions[] = {"create",  "update", "replace",  "delete",
                                          "release", "refuse", "unchanged"};
    int code = ctl_plan_exit_code(plan);
    tt_buf_printf(text, "### Plan: %s\n\n",
                  code == CTL_IMPOSSIBLE ? "cannot be applied"
                  : code == CTL_CHANGES  ? "changes pending"
                                         : "no changes");
    tt_buf_c(text, "| Create | Update | Replace | Delete | Forget | Impossible | Unchanged "
                   "| Monthly cost | Plan policies |\n|--:|--:|--:|--:|--:|--:|--:|--:|---|\n| ");
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++) {
        tt_buf_printf(text, "%lld | ",
                      (long long)tt_json_get_i64(yyjson_obj_get(plan, "summary"), actions[i], 0));
    }
    show_cost_total(tt_json_get(plan, "cost"), text);
    tt_buf_c(text, " | ");
    show_violation_counts(tt_json_get(plan, "violations"), text);
    tt_buf_c(text, " |\n");
}

void ctl_plan_show_markdown(yyjson_val *plan, struct tt_buf *text)
{
    enum { REFUSALS, VIOLATIONS, CHANGES, COST, DELETIONS, BLOCK_COUNT }; /* in output order */
    static const char *const titles[BLOCK_COUNT] = {"Impossible changes", "Plan policies",
                                                    "Changes", "Monthly cost",
                                                    "Objects that will be destroyed"};
    struct block blocks[BLOCK_COUNT];
    size_t room = CTL_PLAN_MARKDOWN_SIZE_MAX - FRAME_SIZE_MAX;
    room -= fit(render_deletions, plan, room - RESERVED_SIZE, &blocks[DELETIONS]);
    room -= fit(render_refusals, plan, room / 2, &blocks[REFUSALS]);
    room -= fit(render_violations, plan, room / 2, &blocks[VIOLATIONS]);
    room -= fit(render_cost, plan, room / 4, &blocks[COST]);
    (void)fit(render_changes, plan, room, &blocks[CHANGES]);
    bool has_truncated = false;
    for (size_t i = 0; i < BLOCK_COUNT; i++) {
        has_truncated |= is_truncated(&blocks[i]);
    }
    show_summary(plan, text);
    if (has_truncated) {
        tt_buf_printf(text,
                      "\n> **This plan is truncated** to fit in a comment. %s Run `tuttictl plan` "
                      "without `-o markdown` to see the whole plan.\n",
                      is_truncated(&blocks[DELETIONS])
                          ? "**It destroys too many objects to name them all**; the list at the "
                            "end counts the others."
                          : "Every deletion and replacement is listed at the end.");
    }
    for (size_t i = 0; i < BLOCK_COUNT; i++) {
        show_block(&blocks[i], titles[i], i == CHANGES || i == COST, text);
        tt_buf_fini(&blocks[i].text);
    }
}
