/* See scope.h. */
#include "api/watch/scope.h"

#include "model/object/keys.h"
#include "store/cache/watch_cache.h"

void watch_scope_add_node(struct tt_buf *scope, struct tt_str node)
{
    tt_buf_char(scope, '\0');
    tt_buf_str(scope, node);
}

int watch_scope_build(const struct tt_kind *kind, struct watch_filter *filter, struct tt_str ns,
                      struct tt_buf *scope, struct tt_err *err)
{
    const struct tt_kind *stored = tt_kind_stored(kind);
    struct tt_object_ref ref = {stored->group, stored->plural, ns, TT_STR("")};
    struct tt_str name;
    bool one_name = filter->fields &&
                    tt_field_selector_exact(filter->fields, "metadata.name", &name) &&
                    name.len > 0 && (ns.len > 0 || !kind->namespaced);
    if (one_name) {
        ref.name = name;
        filter->is_by_name = true;
        if (tt_field_selector_only(filter->fields, "metadata.name", &name)) {
            filter->fields = NULL;
        }
        return tt_key_object(scope, &ref, err);
    }
    int r = tt_key_list_prefix(scope, &ref, err);
    if (r == TT_OK && ns.len == 0 && tt_str_eq(kind->plural, TT_STR("pods")) && filter->fields &&
        tt_field_selector_exact(filter->fields, "spec.nodeName", &name) && name.len > 0) {
        watch_scope_add_node(scope, name);
    }
    return r;
}

/* Initializes `end` to the first key after the key or key prefix `keys`. */
static void init_end(struct tt_buf *end, struct tt_str keys)
{
    tt_buf_init(end, TT_OBJECT_KEY_SIZE_MAX + 1);
    if (tt_str_ends(keys, TT_STR("/"))) {
        tt_key_prefix_end(keys, end);
    } else {
        tt_buf_str(end, keys);
        tt_buf_char(end, '\0');
    }
}

int watch_scope_scan(struct tt_str keys, struct tt_version *version, struct tt_scan **ret_scan,
                     struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf end;
    init_end(&end, keys);
    return tt_scan_new(version, keys, tt_buf_view(&end), 0, ret_scan, err);
}

struct tt_scan *watch_scope_reopen(struct tt_str keys, struct tt_version *version,
                                   struct tt_str from, uint64_t revision)
{
    TT_AUTO_BUF struct tt_buf end;
    init_end(&end, keys);
    struct tt_str to = tt_buf_view(&end);
    const struct tt_cached_range range = {keys, from.len > 0 ? from : to, to, revision,
                                          TT_WATCH_CACHE_REOPEN_MAX};
    struct tt_scan *scan;
    return tt_watch_cache_scan(version, &range, &scan, NULL) == TT_OK ? scan : NULL;
}
