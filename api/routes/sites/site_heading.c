#include "api/routes/sites/site_heading.h"

#include "lib/http/uri.h"

bool site_heading_parse(struct tt_str query, struct site_heading *ret)
{
    struct tt_str part = TT_STR("");
    *ret = (struct site_heading){.id = 0};
    if (!tt_str_cut(&query, '&', &part) || !tt_str_starts(part, TT_STR("id=")) ||
        !tt_str_to_u64(tt_str_skip(part, 3), &ret->id) || !tt_str_cut(&query, '&', &part)) {
        return false;
    }
    ret->is_pull = tt_str_eq_c(part, "ask");
    ret->has_more = tt_str_eq_c(query, "more");
    ret->rest = query;
    bool has_status =
        tt_str_starts(part, TT_STR("status=")) && tt_str_to_u64(tt_str_skip(part, 7), &ret->status);
    /* A pod behind the site's proxy chooses the status. A rejected response would count as a
     * timeout of the link, which all users share. */
    if (has_status && (ret->status > 599 || ret->status < (ret->has_more ? 100 : 200))) {
        ret->status = 502;
    }
    return ret->is_pull || has_status;
}

void site_heading_warnings(struct tt_str rest, struct tt_buf *warnings)
{
    static const struct tt_str name = {"warning=", 8};
    struct tt_str part;
    while (rest.len > 0 && tt_str_cut(&rest, '&', &part)) {
        char *text = tt_str_starts(part, name) ? tt_buf_reserve(warnings, part.len) : NULL;
        ptrdiff_t size =
            text != NULL ? tt_uri_decode(tt_str_skip(part, name.len), false, text, part.len) : 0;
        if (size > 0) {
            warnings->len += (size_t)size;
            tt_buf_char(warnings, '\n');
        }
    }
}

void site_heading_content_type(struct tt_str type, char ret_type[SITE_TYPE_SIZE])
{
    struct tt_str parameters = type, media_type = TT_STR("");
    (void)tt_str_cut(&parameters, ';', &media_type); /* the parameters are optional */
    bool is_known =
        tt_str_eq_c(media_type, "application/json") || tt_str_eq_c(media_type, "text/plain");
    /* A browser uses the last type of a list (Fetch Standard, "extract a MIME type"). */
    if (!is_known || tt_str_find(type, ',') >= 0 || type.len >= SITE_TYPE_SIZE) {
        type = TT_STR("application/octet-stream");
    }
    memcpy(ret_type, type.ptr, type.len);
    ret_type[type.len] = '\0';
}
