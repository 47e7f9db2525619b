/* A state machine that consumes one byte per step:
 *
 *   text → < → tag name → (attribute name → = → value)... → > → text, or raw script text
 *
 * A value's leading slash is held back until the next byte arrives, because "//host" refers to
 * another server. */
#include "api/routes/pods/proxy_links.h"

enum link_state {
    TEXT,
    OPENED,     /* after "<" */
    TAG,        /* in a tag name */
    BETWEEN,    /* between attributes */
    ATTRIBUTE,  /* in an attribute name */
    EQUALS,     /* after "=" */
    VALUE,      /* in a value that needs no (more) rewriting */
    FIRST,      /* at the first byte of a quoted link */
    SLASH,      /* after a link's leading slash, not yet written */
    CLOSING,    /* skipping to ">" */
    RAW,        /* in a script or style */
    RAW_OPENED, /* after "<" in a script or style */
    LINK_STATES,
};

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == '\f';
}

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static void add_to_name(struct proxy_links *links, char c)
{
    if (links->name_size < sizeof links->name) {
        links->name[links->name_size++] = c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
    }
}

static bool is_named(const struct proxy_links *links, const char *const *names, size_t count)
{
    bool found = false;
    for (size_t i = 0; i < count && !found; i++) {
        found = tt_str_eq_c(tt_str(links->name, links->name_size), names[i]);
    }
    return found;
}

static bool is_link(const struct proxy_links *links)
{
    static const char *const names[] = {"href",       "src",    "action", "background", "cite",
                                        "formaction", "poster", "data",   "longdesc",   "manifest"};
    return is_named(links, names, sizeof names / sizeof names[0]);
}

static enum link_state end_tag(const struct proxy_links *links)
{
    return links->is_raw ? RAW : TEXT;
}

static enum link_state in_text(struct proxy_links *links, char c)
{
    links->name_size = 0;
    return c == '<' ? OPENED : TEXT;
}

static enum link_state when_opened(struct proxy_links *links, char c)
{
    add_to_name(links, c);
    return is_letter(c) ? TAG : c == '>' ? TEXT : CLOSING;
}

static enum link_state in_tag(struct proxy_links *links, char c)
{
    static const char *const raw[] = {"script", "style"};
    if (c != '>' && c != '/' && !is_space(c)) {
        add_to_name(links, c);
        return TAG;
    }
    links->is_raw = is_named(links, raw, 2);
    return c == '>' ? end_tag(links) : BETWEEN;
}

static enum link_state between(struct proxy_links *links, char c)
{
    if (c == '>') {
        return end_tag(links);
    }
    if (c == '=') {
        return EQUALS;
    }
    if (is_space(c) || c == '/') {
        return BETWEEN;
    }
    links->name_size = 0;
    add_to_name(links, c);
    return ATTRIBUTE;
}

static enum link_state in_attribute(struct proxy_links *links, char c)
{
    if (c == '>' || c == '=' || c == '/' || is_space(c)) {
        return between(links, c);
    }
    add_to_name(links, c);
    return ATTRIBUTE;
}

static enum link_state after_equals(struct proxy_links *links, char c)
{
    bool is_quote = c == '"' || c == '\'';
    links->quote = is_quote ? c : '\0';
    if (is_space(c)) {
        return EQUALS;
    }
    if (c == '>') {
        return end_tag(links);
    }
    return !is_link(links) ? VALUE : is_quote ? FIRST : c == '/' ? SLASH : VALUE;
}

static enum link_state in_value(struct proxy_links *links, char c)
{
    if (links->quote != '\0') {
        return c == links->quote ? BETWEEN : VALUE;
    }
    return c == '>' ? end_tag(links) : is_space(c) ? BETWEEN : VALUE;
}

static enum link_state at_first(struct proxy_links *links, char c)
{
    return c == '/' ? SLASH : in_value(links, c);
}

static enum link_state when_closing(struct proxy_links *links, char c)
{
    (void)links;
    return c == '>' ? TEXT : CLOSING;
}

static enum link_state in_raw(struct proxy_links *links, char c)
{
    (void)links;
    return c == '<' ? RAW_OPENED : RAW;
}

static enum link_state when_raw_opened(struct proxy_links *links, char c)
{
    links->is_raw = c != '/';
    return c == '/' ? CLOSING : in_raw(links, c);
}

static enum link_state (*const steps[LINK_STATES])(struct proxy_links *links, char c) = {
    [TEXT] = in_text,
    [OPENED] = when_opened,
    [TAG] = in_tag,
    [BETWEEN] = between,
    [ATTRIBUTE] = in_attribute,
    [EQUALS] = after_equals,
    [VALUE] = in_value,
    [FIRST] = at_first,
    [SLASH] = in_value,
    [CLOSING] = when_closing,
    [RAW] = in_raw,
    [RAW_OPENED] = when_raw_opened,
};

void proxy_links_init(struct proxy_links *links, struct tt_str path)
{
    static const char harmless[] = "-._~%:/@+,=";
    bool is_clean = true;
    for (size_t i = 0; i < path.len && is_clean; i++) {
        char c = path.ptr[i];
        is_clean = is_letter(c) || (c >= '0' && c <= '9') || strchr(harmless, c) != NULL;
    }
    *links = (struct proxy_links){.prefix = is_clean ? path : TT_STR("")};
}

void proxy_links_write(struct proxy_links *links, struct tt_str bytes, struct tt_buf *out)
{
    if (links->prefix.len == 0) {
        tt_buf_str(out, bytes);
        return;
    }
    for (size_t i = 0; i < bytes.len; i++) {
        char c = bytes.ptr[i];
        bool held = links->state == SLASH;
        TT_ASSERT(links->state < LINK_STATES);
        if (held) {
            tt_buf_str(out, c == '/' ? TT_STR("") : links->prefix);
            tt_buf_char(out, '/');
        }
        links->state = (uint8_t)steps[links->state](links, c);
        if (links->state != SLASH) {
            tt_buf_char(out, c);
        }
    }
}

bool proxy_links_needs_prefix(const struct proxy_links *links, struct tt_str address)
{
    return links->prefix.len > 0 && tt_str_starts(address, TT_STR("/")) &&
           !tt_str_starts(address, TT_STR("//"));
}
