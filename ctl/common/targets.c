/* The arguments are either all TYPE/NAME, or TYPE[,TYPE...] followed by names. */
#include "ctl/common/targets.h"

#include "lib/http/uri.h"
#include "model/object/selector.h"

static int add(const struct ctl_resources *resources, struct ctl_targets *targets,
               const struct ctl_resource *resource, struct tt_str name, struct tt_err *err)
{
    if (targets->count == CTL_TARGETS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "more than %d objects", CTL_TARGETS_MAX);
    }
    int r = ctl_resources_name(resources, resource, &name, err);
    targets->items[targets->count++] = (struct ctl_target){resource, name};
    return r;
}

static int add_type_and_name(const struct ctl_resources *resources, const char *word,
                             struct ctl_targets *targets, struct tt_err *err)
{
    struct tt_str name = tt_str_c(word);
    struct tt_str type;
    const struct ctl_resource *resource = NULL;
    bool has_slash = tt_str_find(name, '/') >= 0;
    if (!has_slash || !tt_str_cut(&name, '/', &type) || type.len == 0 || name.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "\"%s\": expected TYPE/NAME; this form cannot be mixed with other arguments",
                       word);
    }
    int r = ctl_resources_find(resources, type, &resource, err);
    return r != TT_OK ? r : add(resources, targets, resource, name, err);
}

static int add_all(const struct ctl_resources *resources, struct ctl_targets *targets,
                   struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < ctl_resources_count(resources); i++) {
        const struct ctl_resource *resource = ctl_resources_at(resources, i);
        if (resource->in_all) {
            r = add(resources, targets, resource, TT_STR(""), err);
        }
    }
    return r;
}

static int add_type(const struct ctl_resources *resources, struct tt_str type,
                    const char *const *names, size_t name_count, struct ctl_targets *targets,
                    struct tt_err *err)
{
    const struct ctl_resource *resource = NULL;
    if (tt_str_eq_c(type, "all") && name_count == 0) {
        return add_all(resources, targets, err);
    }
    int r = ctl_resources_find(resources, type, &resource, err);
    if (r == TT_OK && name_count == 0) {
        r = add(resources, targets, resource, TT_STR(""), err);
    }
    for (size_t i = 0; r == TT_OK && i < name_count; i++) {
        struct tt_str name = tt_str_c(names[i]);
        r = name.len > 0 && tt_str_find(name, '/') < 0
                ? add(resources, targets, resource, name, err)
                : TT_FAIL(err, TT_EBADREQUEST, "invalid resource name \"%s\"", names[i]);
    }
    return r;
}

int ctl_targets_parse(const struct ctl_resources *resources, const char *const *words,
                      size_t word_count, struct ctl_targets *ret, struct tt_err *err)
{
    ret->count = 0;
    if (word_count == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "you must specify TYPE, TYPE NAME or TYPE/NAME; run \"tuttictl "
                       "api-resources\" to list the types");
    }
    int r = TT_OK;
    if (strchr(words[0], '/') != NULL) {
        for (size_t i = 0; r == TT_OK && i < word_count; i++) {
            r = add_type_and_name(resources, words[i], ret, err);
        }
        return r;
    }
    struct tt_str rest = tt_str_c(words[0]);
    struct tt_str type;
    while (r == TT_OK && tt_str_cut(&rest, ',', &type)) {
        r = add_type(resources, type, words + 1, word_count - 1, ret, err);
    }
    return r;
}

static bool is_set(const char *selector)
{
    return selector != NULL && tt_str_trim(tt_str_c(selector)).len > 0;
}

int ctl_targets_check(const struct ctl_targets *targets, const struct ctl_selection *selection,
                      struct tt_err *err)
{
    for (size_t i = 0; i < targets->count; i++) {
        const struct ctl_target *target = &targets->items[i];
        if (target->name.len > 0 && (is_set(selection->labels) || is_set(selection->fields))) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "name cannot be provided when a selector is specified");
        }
        if (target->name.len > 0 && selection->all_namespaces && target->resource->namespaced) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "a resource cannot be retrieved by name across all namespaces");
        }
    }
    return TT_OK;
}

int ctl_targets_require(const struct ctl_targets *targets, const struct ctl_selection *selection,
                        bool all, struct tt_err *err)
{
    bool has_selector = is_set(selection->labels) || is_set(selection->fields);
    bool has_names = targets->count > 0 && targets->items[0].name.len > 0;
    if (all && (has_names || has_selector)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--all cannot be used with a name or a selector");
    }
    if (!all && !has_names && !has_selector) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "no name was specified: specify names, -l SELECTOR or --all");
    }
    return ctl_targets_check(targets, selection, err);
}

struct tt_str ctl_target_namespace(const struct ctl_session *session,
                                   const struct ctl_selection *selection,
                                   const struct ctl_resource *resource)
{
    bool none = !resource->namespaced || selection->all_namespaces;
    return none ? TT_STR("") : ctl_session_namespace(session);
}

void ctl_collection_path(const struct ctl_session *session, const struct ctl_selection *selection,
                         const struct ctl_target *target, struct tt_buf *path)
{
    ctl_resource_path(target->resource, ctl_target_namespace(session, selection, target->resource),
                      TT_STR(""), path);
    tt_buf_char(path, '?');
    if (target->name.len > 0) {
        TT_AUTO_FREE char *name = tt_field_selector_escape(target->name);
        tt_buf_c(path, "fieldSelector=metadata.name%3D");
        tt_uri_encode(path, tt_str_c(name));
        tt_buf_char(path, '&');
        return;
    }
    if (selection->fields != NULL) {
        tt_buf_c(path, "fieldSelector=");
        tt_uri_encode(path, tt_str_c(selection->fields));
        tt_buf_char(path, '&');
    }
    if (selection->labels != NULL) {
        tt_buf_c(path, "labelSelector=");
        tt_uri_encode(path, tt_str_c(selection->labels));
        tt_buf_char(path, '&');
    }
}
