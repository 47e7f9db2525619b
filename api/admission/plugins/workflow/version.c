/* A StateMachineVersion is a snapshot of its StateMachine. The user specifies the StateMachine and
 * a description, and this plugin sets the rest:
 *
 *   spec          the StateMachine's spec, its generation and the next version number
 *   owner         the StateMachine, so that its versions are deleted with it
 *   StateMachine  status.latestVersion, in the same write, so that no number is reused even
 *                 if the newest version was deleted
 *
 * A version cannot be deleted while an alias routes to it (alias.c). A small request copies a
 * definition that may be large, so an unchanged definition is not published again and the total
 * size of all versions is limited.
 *
 * Failure: TT_ECONFLICT if a concurrent write took the number or changed the StateMachine. */
#include "api/admission/plugins/workflow/version.h"

#include "api/admission/plugin.h"
#include "lib/json/build.h"
#include "lib/json/find.h"
#include "model/kinds/workflow/workflow.h"
#include "model/lookup/item.h"

enum {
    VERSIONS_MAX = 1000,            /* per StateMachine, as in Step Functions */
    OF_MACHINE_SIZE_MAX = 64 << 20, /* total bytes of existing versions, or of aliases */
};

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

/* Ignores objects left over from an earlier StateMachine with the same name. */
static const struct tt_item *find_owned(const struct tt_admission *admission, struct tt_str machine,
                                        const struct tt_object_ref *ref)
{
    const struct tt_object_ref owner = tt_workflow_machine(admission->arena, ref->ns, machine, 0);
    const struct tt_item *parent = tt_object_item(admission->version, &owner),
                         *item = tt_object_item(admission->version, ref);
    return parent != NULL && item != NULL &&
                   tt_workflow_is_owned_by(item->value.bytes, parent->value.bytes)
               ? item
               : NULL;
}

const struct tt_item *admission_machine(const struct tt_admission *admission, struct tt_str ns,
                                        struct tt_str machine, int64_t version)
{
    const struct tt_object_ref ref = tt_workflow_machine(admission->arena, ns, machine, version);
    return version > 0 ? find_owned(admission, machine, &ref)
                       : tt_object_item(admission->version, &ref);
}

static struct tt_object_ref alias_ref(const struct tt_admission *admission, struct tt_str ns,
                                      struct tt_str machine, struct tt_str alias)
{
    return (struct tt_object_ref){.group = TT_STR("workflow.tutti.dev"),
                                  .resource = TT_STR("statemachinealiases"),
                                  .ns = ns,
                                  .name = tt_workflow_alias_name(admission->arena, machine, alias)};
}

const struct tt_item *admission_alias(const struct tt_admission *admission, struct tt_str ns,
                                      struct tt_str machine, struct tt_str alias)
{
    const struct tt_object_ref ref = alias_ref(admission, ns, machine, alias);
    return find_owned(admission, machine, &ref);
}

int admission_rely_on_machine(struct tt_admission *admission, const struct tt_object *execution,
                              struct tt_err *err)
{
    struct tt_str ns = tt_object_namespace(execution);
    struct tt_str machine = tt_json_mut_get_str(execution->root, "spec.stateMachine");
    struct tt_str alias = tt_json_mut_get_str(execution->root, "spec.alias");
    const struct tt_object_ref refs[] = {
        tt_workflow_machine(admission->arena, ns, machine, 0),
        tt_workflow_machine(admission->arena, ns, machine,
                            tt_json_mut_get_i64(execution->root, "spec.version", 0)),
        alias_ref(admission, ns, machine, alias)};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < (alias.len > 0 ? 3 : 2); i++) {
        struct tt_str key = admission_key(admission, &refs[i]);
        const struct tt_item *item = key.len > 0 ? tt_version_get(admission->version, key) : NULL;
        /* Invalid name; schema validation reports it. */
        r = key.len > 0
                ? tt_admission_compare(admission, key, item != NULL ? item->mod_revision : 0, err)
                : TT_OK;
    }
    return r;
}

int admission_each_of_machine(const struct tt_admission *admission,
                              const struct tt_object_ref *prefix,
                              int (*each)(void *ctx, const struct tt_item *item,
                                          struct tt_err *err),
                              void *ctx, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_list_prefix(&from, prefix, err);
    if (r == TT_OK) {
        tt_buf_printf(&from, "%.*s.", TT_STR_ARG(prefix->name));
        tt_key_prefix_end(tt_buf_view(&from), &to);
        r = tt_scan_new(admission->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    }
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        bool is_foreign = tt_str_find(tt_str_skip(item->key, from.len), '.') >= 0;
        r = is_foreign ? TT_OK : each(ctx, item, err);
    }
    return r;
}

struct sum {
    size_t count;
    size_t size; /* total bytes */
};

static int add_one(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct sum *sum = ctx;
    (void)err;
    sum->count++;
    sum->size += item->value.bytes.len;
    return TT_OK;
}

int admission_check_count(const struct tt_admission *admission, const struct tt_object_ref *prefix,
                          size_t max, struct tt_err *err)
{
    struct sum sum = {.count = 0};
    int r = admission_each_of_machine(admission, prefix, add_one, &sum, err);
    return r != TT_OK || (sum.count < max && sum.size < OF_MACHINE_SIZE_MAX)
               ? r
               : TT_FAIL(
                     err, TT_ETOOLARGE,
                     "%.*s has reached its limit with %zu %.*s totalling %zu bytes: delete some",
                     TT_STR_ARG(prefix->name), sum.count, TT_STR_ARG(prefix->resource), sum.size);
}

bool admission_set_owner(const struct tt_object *object, yyjson_val *machine)
{
    yyjson_mut_doc *doc = object->doc;
    yyjson_mut_val *owner =
        TT_JSON_BUILD(doc, "{apiVersion: %, kind: %, name: %, uid: %, controller: true}",
                      TT_IN("workflow.tutti.dev/v1"), TT_IN("StateMachine"),
                      TT_IN(tt_json_get_str(machine, "metadata.name")),
                      TT_IN(tt_json_get_str(machine, "metadata.uid")));
    yyjson_mut_val *owners = yyjson_mut_arr(doc);
    return owner != NULL && owners != NULL && yyjson_mut_arr_append(owners, owner) &&
           tt_json_set(doc, object->root, "metadata.ownerReferences", owners);
}

int admission_keep_owner(struct tt_admission *admission, struct tt_object *object,
                         const struct tt_object *old, struct tt_err *err)
{
    static const char field[] = "metadata.ownerReferences";
    yyjson_mut_val *before = tt_json_mut_get(old->root, field);
    (void)admission;
    return before == NULL || yyjson_mut_arr_size(tt_json_mut_get(object->root, field)) > 0 ||
                   tt_json_set(object->doc, object->root, field, tt_json_copy(object->doc, before))
               ? TT_OK
               : too_large(err);
}

/* ---- publishing ---- */

/* Copies the StateMachine's spec except for its tags, which describe the StateMachine itself. */
static yyjson_mut_val *copy_of(const struct tt_object *version, yyjson_val *machine, int64_t number)
{
    yyjson_mut_doc *doc = version->doc;
    size_t i, count;
    yyjson_val *key, *value;
    yyjson_mut_val *spec = TT_JSON_BUILD(
        doc, "{stateMachine: %, description: %?, generation: %, version: %, title: %, author: %?}",
        TT_IN(tt_json_get_str(machine, "metadata.name")),
        TT_IN(tt_json_mut_get_str(version->root, "spec.description")),
        TT_IN(tt_json_get_i64(machine, "metadata.generation", 1)), TT_IN(number),
        TT_IN(tt_workflow_title(machine)), TT_IN(tt_json_get(machine, "status.author")));
    bool ok = spec != NULL;
    yyjson_obj_foreach(yyjson_obj_get(machine, "spec"), i, count, key, value)
    {
        struct tt_str name = tt_json_str_of(key);
        bool is_copied = !tt_str_eq_c(name, "tags") && !tt_str_eq_c(name, "title");
        ok = ok && (!is_copied || tt_json_put(doc, spec, name, yyjson_val_mut_copy(doc, value)));
    }
    return ok ? spec : NULL;
}

/* Checks that every field the user specified matches the published spec. An empty string counts as
 * unspecified. */
static int check_given(const struct tt_object *version, yyjson_mut_val *spec, struct tt_err *err)
{
    size_t i, count;
    yyjson_mut_val *key, *value;
    yyjson_mut_obj_foreach(yyjson_mut_obj_get(version->root, "spec"), i, count, key, value)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        bool is_specified = !yyjson_mut_is_str(value) || yyjson_mut_get_len(value) > 0;
        if (is_specified && !tt_json_equal(value, tt_json_member(spec, name))) {
            return TT_FAIL(err, TT_ECONFLICT,
                           "spec.%.*s differs from the state machine's current value: omit it",
                           TT_STR_ARG(name));
        }
    }
    return TT_OK;
}

/* Writes status.latestVersion. This changes the StateMachine's revision but not its spec, so the
 * status records the revision at which the spec was set, which lets earlier executions find it
 * (api/routes/history.c). */
static int record_latest(struct tt_admission *admission, const struct tt_item *item,
                         yyjson_val *machine, int64_t number, struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(admission->arena);
    uint64_t since = tt_workflow_spec_revision(machine, item->mod_revision);
    yyjson_mut_val *status = NULL;
    if (doc != NULL) {
        status = TT_JSON_BUILD(
            doc,
            "{latestVersion: %, specGeneration: %, specRevision: %, author: %?, conditions: %?}",
            TT_IN(number), TT_IN(tt_json_get_i64(machine, "metadata.generation", 1)),
            TT_IN((int64_t)since), TT_IN(tt_json_get(machine, "status.author")),
            TT_IN(tt_json_get(machine, "status.conditions")));
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    if (status != NULL) {
        tt_object_write_status(&text, machine, status);
    }
    char *copy = status != NULL && tt_buf_ok(&text)
                     ? tt_arena_strndup(admission->arena, text.ptr, text.len)
                     : NULL;
    if (copy == NULL) {
        return too_large(err);
    }
    const struct tt_txn_op change = {.kind = TT_OP_PUT,
                                     .key = item->key,
                                     .value = {.codec = TT_CODEC_JSON,
                                               .splice = item->value.splice,
                                               .bytes = tt_str(copy, text.len)}};
    return tt_admission_add_op(admission, &change, err);
}

int admission_machine_read(struct tt_admission *admission, const struct tt_object *object,
                           const struct tt_item **ret_item, yyjson_val **ret_machine,
                           struct tt_err *err)
{
    struct tt_str name = tt_json_mut_get_str(object->root, "spec.stateMachine");
    const struct tt_item *item =
        name.len > 0 ? admission_machine(admission, tt_object_namespace(object), name, 0) : NULL;
    *ret_item = item;
    if (item == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "statemachines.workflow.tutti.dev \"%.*s\" not found",
                       TT_STR_ARG(name));
    }
    int r = admission_read(admission, item, ret_machine, err);
    return r != TT_OK || tt_json_get(*ret_machine, "metadata.deletionTimestamp") == NULL
               ? r
               : TT_FAIL(err, TT_ECONFLICT, "state machine %.*s is being deleted",
                         TT_STR_ARG(name));
}

/* Rejects the publication if the newest version already has this generation and author. */
static int check_new(const struct tt_admission *admission, struct tt_str ns, yyjson_val *machine,
                     struct tt_err *err)
{
    struct tt_str name = tt_json_get_str(machine, "metadata.name");
    int64_t latest = tt_json_get_i64(machine, "status.latestVersion", 0);
    const struct tt_item *item = latest > 0 ? admission_machine(admission, ns, name, latest) : NULL;
    yyjson_doc *doc = NULL;
    if (item == NULL || tt_json_read(admission->arena, item->value.bytes, &doc, NULL) != TT_OK) {
        return TT_OK;
    }
    yyjson_val *spec = yyjson_obj_get(yyjson_doc_get_root(doc), "spec");
    return tt_json_get_i64(spec, "generation", 0) ==
                       tt_json_get_i64(machine, "metadata.generation", 1) &&
                   tt_json_get_i64(spec, "author.revision", 0) ==
                       tt_json_get_i64(machine, "status.author.revision", 0)
               ? TT_FAIL(err, TT_ECONFLICT,
                         "%.*s has not changed since version %lld: there is nothing to publish",
                         TT_STR_ARG(name), (long long)latest)
               : TT_OK;
}

static int version_create(struct tt_admission *admission, struct tt_object *version,
                          struct tt_err *err)
{
    const struct tt_item *item;
    yyjson_val *machine;
    int r = admission_machine_read(admission, version, &item, &machine, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_object_ref all = {.group = TT_STR("workflow.tutti.dev"),
                                      .resource = TT_STR("statemachineversions"),
                                      .ns = tt_object_namespace(version),
                                      .name =
                                          tt_json_mut_get_str(version->root, "spec.stateMachine")};
    int64_t number = tt_json_get_i64(machine, "status.latestVersion", 0) + 1;
    struct tt_str name = tt_workflow_version_name(admission->arena, all.name, number);
    if (!tt_str_eq(tt_object_name(version), name)) {
        return TT_FAIL(err, TT_ECONFLICT, "the next version of %.*s must be named %.*s",
                       TT_STR_ARG(all.name), TT_STR_ARG(name));
    }
    r = check_new(admission, all.ns, machine, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *spec = copy_of(version, machine, number);
    r = spec != NULL ? check_given(version, spec, err) : too_large(err);
    if (r == TT_OK) {
        r = admission_check_count(admission, &all, VERSIONS_MAX, err);
    }
    if (r == TT_OK && (!tt_json_set(version->doc, version->root, "spec", spec) ||
                       !admission_set_owner(version, machine))) {
        r = too_large(err);
    }
    return r == TT_OK ? record_latest(admission, item, machine, number, err) : r;
}

int admission_alias_row_key(const struct tt_admission *admission, struct tt_str ns,
                            struct tt_str *ret_key, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_row(&key, TT_STR("workflow-aliases"), ns, err);
    char *copy = r == TT_OK ? tt_arena_strndup(admission->arena, key.ptr, key.len) : NULL;
    *ret_key = tt_str(copy, key.len);
    return r != TT_OK || copy != NULL ? r : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

/* ---- deleting a version ---- */

struct search {
    struct tt_arena *arena; /* borrowed */
    uint64_t version;       /* the version being deleted */
    struct tt_buf names;    /* aliases that route to it, comma-separated */
};

static int visit_alias(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct search *search = ctx;
    size_t i, count;
    yyjson_val *route;
    yyjson_doc *doc = NULL;
    int r = tt_json_read(search->arena, item->value.bytes, &doc, err);
    yyjson_val *alias = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    yyjson_arr_foreach(tt_json_get(alias, "spec.routes"), i, count, route)
    {
        if ((uint64_t)tt_json_get_i64(route, "version", 0) == search->version) {
            tt_buf_printf(&search->names, "%s%.*s", search->names.len > 0 ? ", " : "",
                          TT_STR_ARG(tt_json_get_str(alias, "spec.title")));
        }
    }
    return r;
}

/* Fails with TT_ECONFLICT if an alias routes to the version. The compare on the alias row prevents
 * a concurrent write from adding such a route. */
static int version_check_unused(struct tt_admission *admission, const struct tt_object_ref *ref,
                                struct tt_err *err)
{
    struct tt_str name = ref->name;
    size_t dot = name.len; /* admission ensured the form <machine>.<number> */
    while (dot > 0 && name.ptr[dot - 1] != '.') {
        dot--;
    }
    const struct tt_object_ref aliases = {.group = TT_STR("workflow.tutti.dev"),
                                          .resource = TT_STR("statemachinealiases"),
                                          .ns = ref->ns,
                                          .name = tt_str_head(name, dot > 0 ? dot - 1 : 0)};
    struct search search = {.arena = admission->arena};
    struct tt_str key;
    if (!tt_str_to_u64(tt_str_skip(name, dot), &search.version)) {
        return TT_OK;
    }
    tt_buf_init(&search.names, ADMISSION_ALIASES_MAX * 100);
    int r = admission_each_of_machine(admission, &aliases, visit_alias, &search, err);
    if (r == TT_OK && search.names.len > 0) {
        r = TT_FAIL(err, TT_ECONFLICT,
                    "Version to be deleted must not be referenced by an alias. Current list of "
                    "aliases referencing this version: [%.*s]",
                    TT_STR_ARG(tt_buf_view(&search.names)));
    }
    tt_buf_fini(&search.names);
    if (r == TT_OK) {
        r = admission_alias_row_key(admission, ref->ns, &key, err);
    }
    const struct tt_item *item = r == TT_OK ? tt_version_get(admission->version, key) : NULL;
    return r == TT_OK
               ? tt_admission_compare(admission, key, item != NULL ? item->mod_revision : 0, err)
               : r;
}

const struct tt_admission_plugin admission_version_plugin = {
    .name = "StateMachineVersion",
    .resources = {ADMISSION_RESOURCE("workflow.tutti.dev", "statemachineversions")},
    .on_create = version_create,
    .on_update = admission_keep_owner,
    .check_unused = version_check_unused,
};
