/* Serves GET /tutti/v1/search?q=WORDS, which finds objects of any kind by name. It reads only the
 * keys of lists that the caller may read, and skips the others whatever their size. After WORK_MAX
 * or the time limit of views, it stops and reports `truncated`. */
#include "api/routes/views/features.h"
#include "api/routes/views/view.h"
#include "model/object/keys.h"

enum {
    RESULTS_MAX = 30,
    WORDS_MAX = 8,
    WORK_MAX = 250000, /* in keys */
    AUTHORIZATION_WORK = 10,
    INFIX_PENALTY = 1000, /* exceeds the length of any name */
};

struct match {
    const struct tt_kind *kind;
    struct tt_str ns, name; /* borrowed from the version */
    size_t distance;
};
struct search {
    struct api_view_context *view;
    struct tt_str words[WORDS_MAX]; /* in lower case */
    size_t word_count;
    struct match matches[RESULTS_MAX + 1]; /* closest first; the last is scratch space */
    size_t match_count, work;
};

static size_t split(struct tt_str text, struct tt_str words[WORDS_MAX])
{
    size_t count = 0, start = 0;
    for (size_t i = 0; i <= text.len && count < WORDS_MAX; i++) {
        if (i == text.len || text.ptr[i] == ' ' || text.ptr[i] == '/') {
            if (i > start) {
                words[count++] = tt_str(text.ptr + start, i - start);
            }
            start = i + 1;
        }
    }
    return count;
}

/* Returns a copy of `text` in `out`, with ASCII letters in lower case. */
static struct tt_str to_lower(struct tt_str text, char *out)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        out[i] = (char)(c >= 'A' && c <= 'Z' ? c | 0x20 : c);
    }
    return tt_str(out, text.len);
}

static bool starts_with(struct tt_str text, struct tt_str word)
{
    return tt_str_eq_nocase(tt_str_head(text, word.len), word);
}

/* Sets match->distance and returns true if the name contains a word, and each other word is also in
 * the name or begins the kind or the namespace. Short names that begin with a word are closest. */
static bool rate(const struct search *search, struct match *match)
{
    bool is_named = false, is_prefix = false;
    char copy[TT_OBJECT_KEY_SIZE_MAX];
    struct tt_str name = to_lower(tt_str_head(match->name, sizeof copy), copy);
    for (size_t i = 0; i < search->word_count; i++) {
        struct tt_str word = search->words[i];
        ptrdiff_t position = tt_str_find_str(name, word);
        if (position < 0 && !starts_with(match->kind->kind, word) &&
            !starts_with(match->kind->plural, word) && !starts_with(match->ns, word)) {
            return false;
        }
        is_named |= position >= 0;
        is_prefix |= position == 0;
    }
    match->distance = match->name.len + (is_prefix ? 0 : INFIX_PENALTY);
    return is_named;
}

static void keep(struct search *search, const struct match *match)
{
    size_t at = search->match_count;
    for (; at > 0 && search->matches[at - 1].distance > match->distance; at--) {
        search->matches[at] = search->matches[at - 1];
    }
    search->matches[at] = *match;
    search->match_count += search->match_count < RESULTS_MAX;
}

static bool may_list(struct search *search, const struct tt_kind *kind, struct tt_str ns)
{
    const struct tt_auth_request request = {
        .verb = TT_VERB_LIST, .group = kind->group, .resource = kind->plural, .ns = ns};
    search->work += AUTHORIZATION_WORK;
    return api_view_authorize(search->view, &request, NULL) == TT_OK;
}

/* Sets `key` to the first key after all objects of `kind` in `ns`, or in the cluster for "". */
static int find_end(const struct tt_kind *kind, struct tt_str ns, struct tt_buf *key,
                    struct tt_err *err)
{
    const struct tt_object_ref ref = {kind->group, kind->plural, ns, TT_STR("")};
    key->len = 0;
    int r = tt_key_list_prefix(key, &ref, err);
    if (r == TT_OK) {
        key->ptr[key->len - 1]++; /* a prefix ends with '/' */
    }
    return r;
}

/* Searches the keys in [from, to). At a namespace that the caller may not list, it stops and sets
 * *ret_forbidden to the namespace; otherwise it sets it to "". */
static int search_range(struct search *search, const struct tt_kind *kind, struct tt_str from,
                        struct tt_str to, struct tt_str *ret_forbidden, struct tt_err *err)
{
    TT_AUTO(tt_scan) scan = NULL;
    struct tt_str allowed = TT_STR("/"); /* no namespace has this name */
    struct tt_object_ref ref;
    *ret_forbidden = TT_STR("");
    int r = tt_scan_new(search->view->version, from, to, 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && search->work < WORK_MAX &&
                                     (item = tt_scan_next(scan)) != NULL &&
                                     tt_key_parse(item->key, &ref);) {
        if (api_view_check_time(search->view, NULL) != TT_OK) {
            search->work = WORK_MAX;
            break;
        }
        if (!tt_str_eq(ref.ns, allowed) && !may_list(search, kind, ref.ns)) {
            *ret_forbidden = ref.ns;
            break;
        }
        struct match match = {kind, ref.ns, ref.name, 0};
        allowed = ref.ns;
        search->work++;
        if (rate(search, &match)) {
            keep(search, &match);
        }
    }
    return r;
}

static int search_kind(struct search *search, const struct tt_kind *kind, struct tt_err *err)
{
    const struct tt_object_ref ref = {kind->group, kind->plural, TT_STR(""), TT_STR("")};
    struct tt_str forbidden;
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_list_prefix(&from, &ref, err);
    if (r != TT_OK) {
        return r;
    }
    r = find_end(kind, TT_STR(""), &to, err);
    while (r == TT_OK) {
        r = search_range(search, kind, tt_buf_view(&from), tt_buf_view(&to), &forbidden, err);
        if (r != TT_OK || forbidden.len == 0) {
            break;
        }
        r = find_end(kind, forbidden, &from, err);
    }
    return r;
}

/* Reports whether the kind at `index`, whose group begins at `first`, can be listed and has no more
 * preferred version. Events are left out, because they repeat the names of their objects. */
static bool is_searched(const struct tt_kinds *kinds, size_t first, size_t index)
{
    const struct tt_kind *kind = tt_kinds_at(kinds, index);
    for (size_t i = first; !tt_str_eq(tt_kinds_at(kinds, i)->version, kind->version); i++) {
        if (tt_str_eq(tt_kinds_at(kinds, i)->plural, kind->plural)) {
            return false;
        }
    }
    return tt_kind_has_verb(kind, TT_STR("list")) && !tt_str_eq_c(kind->kind, "Event");
}

static int render(struct api_view_context *view, struct tt_buf *out, struct tt_err *err)
{
    const struct tt_kinds *kinds = view->reader.kinds;
    struct search search = {.view = view};
    struct tt_str query = api_view_parameter(view, "q");
    TT_AUTO_FREE char *copy = tt_str_xdup(query);
    search.word_count = split(to_lower(query, copy), search.words);
    if (search.word_count == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "the parameter q must contain a part of a name");
    }
    for (size_t i = 0, first = 0; i < tt_kinds_count(kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(kinds, i);
        first = tt_str_eq(kind->group, tt_kinds_at(kinds, first)->group) ? first : i;
        int r = is_searched(kinds, first, i) ? search_kind(&search, kind, err) : TT_OK;
        if (r != TT_OK) {
            return r;
        }
    }
    struct tt_json_writer w;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "items");
    for (const struct match *m = search.matches; m < search.matches + search.match_count; m++) {
        const struct tt_object_id id = {m->kind->api_version, m->kind->kind, m->ns, m->name};
        tt_json_object(&w, NULL);
        tt_view_write_id(&w, kinds, &id);
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    tt_json_bool(&w, "truncated", search.work >= WORK_MAX);
    tt_json_object_end(&w);
    return TT_OK;
}

static int handle(struct api_request *rq, struct tt_err *err)
{
    return api_view_serve(rq, render, err);
}

static const struct api_route routes[] = {
    {"/tutti/v1/search", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
};

const struct api_feature api_search_feature = {.name = "search", API_ROUTES(routes)};
