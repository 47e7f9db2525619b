/* An ignored field never appears in the last-applied annotation, so neither an edit of the manifest
 * nor a change by another client makes the annotation differ. The stored value is copied into the
 * desired object, so that it also survives inside a list that is replaced as a whole. */
#include "model/stack/ignore.h"

#include "base/elided.h"
#include "model/patch/three_way.h"
#include "model/stack/inventory.h"
#include "model/stack/provider/plan.h"

enum { PATHS_MAX = 64, SHOWN_MAX = 128 };

static bool is_ignorable_metadata(struct tt_str path)
{
    struct tt_str field, key;
    if (!tt_path_next(&path, &field)) {
        return false;
    }
    return tt_str_eq_c(field, "labels") ||
           (tt_str_eq_c(field, "annotations") && tt_path_next(&path, &key) &&
            !tt_str_eq_c(key, TT_LAST_APPLIED) && !tt_str_starts(key, TT_STR(TT_STACK_GROUP "/")));
}

/* Returns why the path cannot be ignored, or NULL. */
static const char *rejection_of(const struct tt_kind *kind, struct tt_str path)
{
    struct tt_str rest = path, member;
    uint64_t index;
    if (!tt_path_next(&rest, &member) || tt_path_type(kind->type, path) == NULL) {
        return "no such field in this kind";
    }
    if (tt_str_eq_c(member, "metadata") && !is_ignorable_metadata(rest)) {
        return "of metadata, only labels and single annotations can be ignored";
    }
    if (tt_str_eq_c(member, "apiVersion") || tt_str_eq_c(member, "kind") ||
        tt_str_eq_c(member, "status")) {
        return "this field cannot be ignored";
    }
    while (rest.len > 0) {
        if (!tt_path_next(&rest, &member)) {
            return "malformed path";
        }
    }
    return tt_str_to_u64(member, &index) ? "ignore the whole list, or a field of the item" : NULL;
}

void tt_ignore_check(const struct tt_stack_resource *resource, const struct tt_field_path *path,
                     struct tt_issues *issues)
{
    const struct tt_field_path list = {.parent = path, .name = TT_STR("ignoreChanges")};
    struct tt_field_path here = {.parent = &list};
    yyjson_val *item;
    size_t n;
    yyjson_arr_foreach(yyjson_obj_get(resource->entry, "ignoreChanges"), here.index, n, item)
    {
        struct tt_str text = yyjson_is_str(item) ? tt_json_str_of(item) : TT_STR("");
        const char *why = here.index >= PATHS_MAX  ? "at most 64 fields can be ignored"
                          : resource->kind != NULL ? rejection_of(resource->kind, text)
                                                   : NULL;
        if (why != NULL) {
            tt_issues_add(issues, TT_ISSUE_INVALID, tt_field_path_format(&here, issues->arena),
                          "%.*s: %s", TT_STR_ARG(TT_ELIDED(text, SHOWN_MAX)), why);
            return;
        }
    }
}

/* Sets the field at `path` to a copy of `value`, or removes it if that is NULL. Leaves `root` as it
 * is if the field's parent is absent. Returns false if the document is full. */
static bool replace_field(yyjson_mut_doc *doc, yyjson_mut_val *root, struct tt_str path,
                          yyjson_val *value)
{
    struct tt_str member = TT_STR("");
    uint64_t index;
    while (tt_path_next(&path, &member) && path.len > 0) {
        root = yyjson_mut_is_arr(root) && tt_str_to_u64(member, &index)
                   ? yyjson_mut_arr_get(root, (size_t)index)
                   : tt_json_member(root, member);
    }
    if (!yyjson_mut_is_obj(root)) {
        return true;
    }
    if (value == NULL) {
        (void)tt_json_remove(root, member); /* may be absent */
        return true;
    }
    return tt_json_put(doc, root, member, yyjson_val_mut_copy(doc, value));
}

int tt_ignore_apply(const struct tt_stack_resource *resource, yyjson_val *stored,
                    const struct tt_object *desired, struct tt_err *err)
{
    yyjson_val *paths = yyjson_obj_get(resource->entry, "ignoreChanges"), *item;
    size_t i, n;
    if (yyjson_arr_size(paths) == 0) {
        return tt_applied_set(desired->doc, desired->root, err);
    }
    yyjson_mut_val *applied = tt_json_copy_values(desired->doc, desired->root);
    bool ok = applied != NULL;
    yyjson_arr_foreach(paths, i, n, item)
    {
        struct tt_str path = tt_json_str_of(item);
        ok = ok && replace_field(desired->doc, applied, path, NULL) &&
             (stored == NULL ||
              replace_field(desired->doc, desired->root, path, tt_path_value(stored, path)));
    }
    int r = ok ? tt_applied_set(desired->doc, applied, err) : TT_TOO_LARGE(err, "the stack");
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *text =
        tt_json_member(tt_json_mut_get(applied, "metadata.annotations"), TT_STR(TT_LAST_APPLIED));
    return text == NULL || tt_json_put_str(desired->doc,
                                           tt_json_mut_get(desired->root, "metadata.annotations"),
                                           TT_STR(TT_LAST_APPLIED), tt_json_mut_str_of(text))
               ? TT_OK
               : TT_TOO_LARGE(err, "the stack");
}

int tt_ignore_restore(const struct tt_stack_resource *resource, yyjson_mut_val *specified,
                      const struct tt_object *desired, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    yyjson_val *item;
    size_t i, n;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_json_mut_write(&text, specified);
    bool ok =
        tt_buf_ok(&text) && tt_json_read(desired->arena, tt_buf_view(&text), &doc, NULL) == TT_OK;
    yyjson_arr_foreach(yyjson_obj_get(resource->entry, "ignoreChanges"), i, n, item)
    {
        struct tt_str path = tt_json_str_of(item);
        ok = ok && replace_field(desired->doc, desired->root, path,
                                 tt_path_value(yyjson_doc_get_root(doc), path));
    }
    return ok ? TT_OK : TT_TOO_LARGE(err, "the stack");
}

/* The fields that name a provider, playbook or Secret, which api/admission/plugins/infrastructure.c
 * authorizes. NULL ends a list. */
static const char *const spec_grants[] = {"provider",
                                          "playbook",
                                          "credentialsSecretRef.name",
                                          "aws.credentialsSecretRef.name",
                                          "tsigSecretRef.name",
                                          "sshKeySecretRef.name",
                                          NULL};
static const char *const terraform_grants[] = {"importSecret", "writeConnectionSecretToRef.name",
                                               NULL};
static const char *const argument_grants[] = {"secret", NULL};

/* Reports whether `next` has a name at one of `paths` that `stored` does not have there. */
static bool names_other_grant(const char *const *paths, yyjson_mut_val *stored,
                              yyjson_mut_val *next)
{
    for (; *paths != NULL; paths++) {
        struct tt_str name = tt_json_mut_get_str(next, *paths);
        if (name.len > 0 && !tt_str_eq(name, tt_json_mut_get_str(stored, *paths))) {
            return true;
        }
    }
    return false;
}

/* Applies names_other_grant to each pair of items in the member `list` of two specs. */
static bool lists_other_grant(const char *list, const char *const *paths, yyjson_mut_val *spec,
                              yyjson_mut_val *next)
{
    yyjson_mut_arr_iter stored = yyjson_mut_arr_iter_with(yyjson_mut_obj_get(spec, list));
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(yyjson_mut_obj_get(next, list));
    for (yyjson_mut_val *item; (item = yyjson_mut_arr_iter_next(&items)) != NULL;) {
        if (names_other_grant(paths, yyjson_mut_arr_iter_next(&stored), item)) {
            return true;
        }
    }
    return false;
}

static bool has_spec_grants(const struct tt_kind *kind)
{
    return tt_str_eq_c(kind->group, TT_STACK_GROUP)
               ? tt_str_eq_c(kind->kind, "Server") || tt_str_eq_c(kind->kind, "ServerPool") ||
                     tt_str_eq_c(kind->kind, "Software") || tt_str_eq_c(kind->kind, "S3Bucket")
               : tt_str_eq_c(kind->group, "dns.tutti.dev") &&
                     tt_str_eq_c(kind->kind, "DNSRecordSet");
}

/* Reports whether the spec `next` needs another grant than `spec`. */
static bool changes_grant(const struct tt_kind *kind, yyjson_mut_val *spec, yyjson_mut_val *next)
{
    static const char *const templates[] = {"server", "software", "records"};
    if (tt_str_eq_c(kind->group, TT_MANAGED_GROUP)) {
        return names_other_grant(terraform_grants, spec, next) ||
               lists_other_grant("argumentSecrets", argument_grants, spec, next);
    }
    if (!has_spec_grants(kind)) {
        return false;
    }
    bool is_changed = names_other_grant(spec_grants, spec, next) ||
                      lists_other_grant("additionalLocations", spec_grants, spec, next);
    for (size_t i = 0; i < sizeof templates / sizeof templates[0]; i++) {
        is_changed |= names_other_grant(spec_grants, yyjson_mut_obj_get(spec, templates[i]),
                                        yyjson_mut_obj_get(next, templates[i]));
    }
    return is_changed;
}

/* Reports whether the member `key` of a spec only scales the object or prevents a deletion. */
static bool needs_no_grant(yyjson_mut_val *key)
{
    return yyjson_mut_equals_str(key, "replicas") ||
           (yyjson_mut_equals_str(key, "deletionPolicy") &&
            yyjson_mut_equals_str(yyjson_mut_obj_iter_get_val(key), "Retain"));
}

void tt_ignore_drop_foreign(const struct tt_kind *kind, yyjson_mut_val *live,
                            yyjson_mut_val *manifest)
{
    static const char *const of_stacks[] = {"parameters", "parameterDefinitions", "locals",
                                            "outputs"};
    yyjson_mut_val *spec = yyjson_mut_obj_get(live, "spec");
    if (tt_kind_is_stack(kind)) {
        for (size_t i = 0; i < sizeof of_stacks / sizeof of_stacks[0]; i++) {
            (void)tt_json_remove(spec, tt_str_c(of_stacks[i])); /* may be absent */
        }
    } else if (changes_grant(kind, spec, yyjson_mut_obj_get(manifest, "spec"))) {
        yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(spec);
        for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
            if (!needs_no_grant(key)) {
                (void)yyjson_mut_obj_iter_remove(&members);
            }
        }
        /* A pending plan request passes arguments to the provider, like a spec. */
        (void)tt_json_remove(tt_json_mut_get(live, "metadata.annotations"),
                             TT_STR(TT_PLAN_REQUEST));
    }
}
