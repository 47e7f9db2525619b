/* Each check is one pass over the bytes. None knows where scalars begin and end, so each can reject
 * unusual text within a scalar, but none depends on agreeing with libfyaml's scanner. */
#include "lib/yaml/hazard.h"

enum {
    DIRECTIVE_SIZE_MAX = 256,   /* of its line */
    DIRECTIVE_LINES_MAX = 1000, /* in the whole text */
    BLANK_COST_MAX = 16 << 20,  /* one run of 4,000 empty lines, or 1,600 runs of 100 */
    RUN_FREE_SIZE = 128,        /* of a run of spaces or a tag; what exceeds it is charged */
    RUN_COST_MAX = 8 << 20,     /* one run of 4,000 spaces, or 3,000 runs of 200 */
    INDICATORS_MAX = 500000,    /* in one document */
};

/* Returns the size of the line break at the start of `text`, or 0. YAML 1.1 has three beyond ASCII.
 * A byte order mark counts too, because it does not advance the column. */
static size_t break_size(struct tt_str text)
{
    static const char *const breaks[] = {"\xc2\x85", "\xe2\x80\xa8", "\xe2\x80\xa9",
                                         "\xef\xbb\xbf"};
    if ((unsigned char)text.ptr[0] < 0x80) {
        return tt_str_starts(text, TT_STR("\r\n")) ? 2 : text.ptr[0] == '\n' || text.ptr[0] == '\r';
    }
    for (size_t i = 0; i < sizeof breaks / sizeof breaks[0]; i++) {
        if (tt_str_starts(text, tt_str_c(breaks[i]))) {
            return strlen(breaks[i]);
        }
    }
    return 0;
}

static bool has_short_first_line(struct tt_str text)
{
    struct tt_str head = tt_str_head(text, DIRECTIVE_SIZE_MAX + 1);
    return text.len <= DIRECTIVE_SIZE_MAX || tt_str_find(head, '\n') >= 0 ||
           tt_str_find(head, '\r') >= 0;
}

/* Returns why libfyaml would stall on `text` and stores the line, or returns NULL. It reads a
 * directive and a run of blank lines in quadratic time. */
static const char *find_stall(struct tt_str text, unsigned *ret_line)
{
    size_t blank_size = 0, blank_cost = 0, directive_count = 0;
    bool is_line_start = true;
    *ret_line = 1;
    while (text.len > 0) {
        size_t size = break_size(text);
        char c = text.ptr[0];
        if (is_line_start && c == '%' &&
            (++directive_count > DIRECTIVE_LINES_MAX || !has_short_first_line(text))) {
            return "at most 1,000 lines may start with %, each with up to 256 bytes";
        }
        blank_cost += size > 0 ? 2 * blank_size : 0;
        if (blank_cost > BLANK_COST_MAX) {
            return "there are too many consecutive blank lines";
        }
        is_line_start = size > 0;
        blank_size = size > 0 || c == ' ' || c == '\t' ? blank_size + 1 : 0;
        *ret_line += size > 0 && text.ptr[size - 1] == '\n';
        text = tt_str_skip(text, size > 0 ? size : 1);
    }
    return NULL;
}

/* Reports whether libfyaml would stall within a line of `text`, and stores that line. It reads a
 * run of spaces or tabs in quadratic time, and likewise a tag that has escapes or an error. Such
 * text also counts inside a scalar, because only the scanner could tell the difference. */
static bool has_costly_runs(struct tt_str text, unsigned *ret_line)
{
    size_t space_size = 0, tag_size = 0, cost = 0;
    *ret_line = 1;
    for (size_t i = 0; i < text.len && cost <= RUN_COST_MAX; i++) {
        char c = text.ptr[i];
        bool ends_tag =
            (unsigned char)c <= ' ' || (unsigned char)c > '~' || strchr("\"{}|\\", c) != NULL;
        space_size = c == ' ' || c == '\t' ? space_size + 1 : 0;
        tag_size = ends_tag ? 0 : tag_size + (tag_size > 0 || c == '!');
        size_t size = space_size + tag_size; /* one of them is 0 */
        cost += size > RUN_FREE_SIZE ? size - RUN_FREE_SIZE : 0;
        *ret_line += c == '\n';
    }
    return cost > RUN_COST_MAX;
}

static bool is_graphic(struct tt_str text, size_t at)
{
    return at < text.len && text.ptr[at] > ' ' && text.ptr[at] <= '~';
}

static bool starts_document(struct tt_str line)
{
    return tt_str_starts(line, TT_STR("---")) && line.len > 3 &&
           tt_str_find(TT_STR(" \t\r\n"), line.ptr[3]) >= 0;
}

/* Reports whether a document has too many characters that can start or separate tokens, and stores
 * the line. libfyaml allocates up to 750 bytes for each before any value can be counted. They also
 * count inside a scalar, because even the scanner buffers all tokens of a flow collection. */
static bool has_too_many_indicators(struct tt_str text, unsigned *ret_line)
{
    size_t count = 0, quote_count = 0;
    *ret_line = 1;
    for (size_t i = 0; i < text.len; i++) {
        struct tt_str rest = tt_str_skip(text, i);
        char c = text.ptr[i];
        if (c == '\n') {
            ++*ret_line;
            if (starts_document(tt_str_skip(rest, 1))) {
                count = quote_count = 0;
            }
        }
        count += c == '-' ? !is_graphic(rest, 1) : strchr(",:?[]{}&*!#", c) != NULL;
        quote_count += c == '"' || c == '\'';
        if (count + quote_count / 2 > INDICATORS_MAX) {
            return true;
        }
    }
    return false;
}

/* Reports whether `text` starts with white space that has a tab, and then a block indicator. */
static bool starts_with_tabbed_indicator(struct tt_str text)
{
    bool has_tab = false;
    for (; text.len > 0 && (text.ptr[0] == ' ' || text.ptr[0] == '\t');
         text = tt_str_skip(text, 1)) {
        has_tab = has_tab || text.ptr[0] == '\t';
    }
    if (!has_tab || text.len == 0) {
        return false;
    }
    /* libfyaml takes a NUL for an indicator too, as strchr does. */
    return text.ptr[0] == '-' ? !is_graphic(text, 1) : strchr("?:|>", text.ptr[0]) != NULL;
}

/* Reports whether an explicit key ("? ") may precede a colon, a tab and a block indicator, and
 * stores the line. libfyaml 0.7 frees a key twice when it reports that error (fy_fetch_value). */
static bool has_tab_after_explicit_key(struct tt_str text, unsigned *ret_line)
{
    bool has_key = false, follows_letter = false;
    *ret_line = 1;
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (has_key && c == ':' && starts_with_tabbed_indicator(tt_str_skip(text, i + 1))) {
            return true;
        }
        has_key = has_key || (c == '?' && !follows_letter && !is_graphic(text, i + 1));
        follows_letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
        *ret_line += c == '\n';
    }
    return false;
}

const char *yaml_hazard_find(struct tt_str text, unsigned *ret_line)
{
    *ret_line = 1;
    for (struct tt_str rest = text, line; tt_str_cut(&rest, '\n', &line); ++*ret_line) {
        if (!tt_utf8_valid(line)) { /* in a directive, the scanner would loop forever */
            return "the text is not valid UTF-8";
        }
    }
    const char *stall = find_stall(text, ret_line);
    if (stall != NULL) {
        return stall;
    }
    if (has_costly_runs(text, ret_line)) {
        return "there are too many consecutive spaces, or a tag is too long";
    }
    if (has_too_many_indicators(text, ret_line)) {
        return "a document has more than 500,000 indicators, such as commas, colons and brackets";
    }
    if (has_tab_after_explicit_key(text, ret_line)) {
        return "a tab cannot separate a colon from a block indicator: use a space";
    }
    return NULL;
}
