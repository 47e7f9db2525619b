/* Decodes and prepares objects. encode.c encodes them, check.c validates them, and
 * model/patch/patch.c patches them.
 * The client controls spec and most of metadata. Server-owned fields (uid, timestamps, generation,
 * and status if it is a subresource) are set here, from the request's context or from the stored
 * object. */
#include "model/object/object.h"

#include "lib/json/members.h"
#include "lib/json/stored.h"
#include "model/object/strategy.h"

#include "base/clock.h"
#include "base/intmath.h"
#include "model/crd/conversion.h"
#include "model/kinds/autoscaling/pod_size.h"
#include "model/kinds/core/system_namespace.h"
#include "model/object/decode.h"
#include "model/object/renames.h"
#include "model/object/storage_alias.h"

enum { GENERATE_NAME_MAX = 58, SUFFIX_SIZE = 5, NAME_MAX_SIZE = GENERATE_NAME_MAX + SUFFIX_SIZE };

/* Set by the server, never by clients. */
static const char *const server_fields[] = {"uid", "creationTimestamp", "deletionTimestamp",
                                            "deletionGracePeriodSeconds", "generation"};

bool tt_field_validation_parse(struct tt_str text, enum tt_field_validation *ret)
{
    static const struct {
        const char *name; /* value of ?fieldValidation= */
        enum tt_field_validation value;
    } names[] = {{"", TT_FIELDS_WARN},
                 {"Warn", TT_FIELDS_WARN},
                 {"Strict", TT_FIELDS_STRICT},
                 {"Ignore", TT_FIELDS_IGNORE}};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (tt_str_eq_c(text, names[i].name)) {
            *ret = names[i].value;
            return true;
        }
    }
    return false;
}

static int no_memory(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the object needs more memory than one request may use");
}

struct tt_str tt_object_strict_message(const struct tt_issues *issues, struct tt_arena *arena)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 64 << 10);
    tt_buf_c(&buf, "strict decoding error: ");
    const size_t start = buf.len;
    /* Clients expect unknown fields before duplicates. */
    for (int duplicates = 0; duplicates < 2; duplicates++) {
        for (size_t i = 0; i < issues->count; i++) {
            if ((issues->items[i].kind == TT_ISSUE_DUPLICATE_FIELD) == (duplicates == 1)) {
                tt_buf_printf(&buf, "%s%.*s", buf.len > start ? ", " : "",
                              TT_STR_ARG(issues->items[i].message));
            }
        }
    }
    if (issues->dropped > 0) {
        tt_buf_printf(&buf, ", and %zu more", issues->dropped);
    }
    const char *copy = tt_arena_strndup(arena, buf.ptr, buf.len);
    return copy != NULL ? tt_str(copy, buf.len) : TT_STR("strict decoding error");
}

/* Type-checks the tree, and handles unknown and duplicate fields according to validation. */
static int decode_tree(struct decode *ctx, const struct tt_type *type, yyjson_mut_val *root,
                       enum tt_field_validation validation, struct tt_issues *issues)
{
    ctx->issues = validation == TT_FIELDS_IGNORE ? NULL : issues;
    if (!yyjson_mut_is_obj(root)) {
        return TT_FAIL(ctx->err, TT_EBADREQUEST, "the body is not a JSON object");
    }
    int r = kinds_decode(ctx, type, root);
    if (r < 0) {
        return r;
    }
    if (validation == TT_FIELDS_STRICT && tt_issues_total(issues) > 0) {
        issues->rejection = tt_object_strict_message(issues, issues->arena);
        return TT_FAIL(ctx->err, TT_EBADREQUEST, "%.*s", TT_STR_ARG(issues->rejection));
    }
    return TT_OK;
}

static int check_identity(struct tt_object *object, const char *member, struct tt_str expected,
                          struct tt_err *err)
{
    struct tt_str found = tt_json_mut_str_of(yyjson_mut_obj_get(object->root, member));
    if (found.len == 0) {
        return tt_json_put_str(object->doc, object->root, tt_str_c(member), expected)
                   ? TT_OK
                   : no_memory(err);
    }
    if (!tt_str_eq(found, expected)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the %s in the data (%.*s) does not match the expected %s (%.*s)", member,
                       TT_STR_ARG(tt_str_head(found, 80)), member, TT_STR_ARG(expected));
    }
    return TT_OK;
}

#define NOT_HANDLED_FMT "%.*s in version \"%.*s\" cannot be handled as a %.*s"

static void add_prefix(const struct tt_kind *kind, struct tt_issues *issues)
{
    if (issues->rejection.len == 0) {
        return;
    }
    const char *whole = tt_arena_printf(issues->arena, NOT_HANDLED_FMT ": %.*s",
                                        TT_STR_ARG(kind->kind), TT_STR_ARG(kind->version),
                                        TT_STR_ARG(kind->kind), TT_STR_ARG(issues->rejection));
    issues->rejection = whole ? tt_str_c(whole) : TT_STR("");
}

static int adopt(struct tt_object *object, enum tt_field_validation validation,
                 struct tt_issues *issues, struct tt_err *err)
{
    const struct tt_kind *kind = object->kind;
    struct decode ctx = {.doc = object->doc, .arena = object->arena, .err = err};
    if (kind->schema != NULL) {
        /* Clients may not set it. */
        (void)yyjson_mut_obj_remove_key(object->root, TT_VERSIONS_MEMBER);
    }
    tt_renames_convert_as(kind, object->root);
    int r = decode_tree(&ctx, kind->type, object->root, validation, issues);
    if (r < 0) {
        add_prefix(kind, issues);
        return TT_WRAP(err, r, NOT_HANDLED_FMT, TT_STR_ARG(kind->kind), TT_STR_ARG(kind->version),
                       TT_STR_ARG(kind->kind));
    }
    r = check_identity(object, "kind", kind->kind, err);
    return r == TT_OK ? check_identity(object, "apiVersion", kind->api_version, err) : r;
}

int tt_object_adopt(struct tt_object *object, enum tt_field_validation validation,
                    struct tt_issues *ret_issues, struct tt_err *err)
{
    /* The root is NULL if the arena was exhausted while the caller built it. */
    return object->root != NULL ? adopt(object, validation, ret_issues, err) : no_memory(err);
}

int tt_object_decode(const struct tt_kind *kind, struct tt_str json,
                     enum tt_field_validation validation, struct tt_issues *ret_issues,
                     struct tt_object *ret_object, struct tt_err *err)
{
    struct tt_arena *arena = ret_issues->arena;
    struct tt_object object = {.kind = kind, .arena = arena};
    struct tt_issues ignored;
    tt_issues_init(&ignored, arena);
    struct tt_issues *issues = validation == TT_FIELDS_IGNORE ? &ignored : ret_issues;
    int r = tt_json_parse(arena, json, TT_JSON_DUPLICATES_REPORT, issues, &object.doc, err);
    if (r < 0) {
        return r;
    }
    object.root = yyjson_mut_doc_get_root(object.doc);
    r = adopt(&object, validation, issues, err);
    if (r == TT_OK) {
        *ret_object = object;
    }
    return r;
}

static int put_revision(struct tt_object *object, uint64_t revision, struct tt_err *err)
{
    char digits[TT_U64_DIGITS_MAX];
    return tt_json_set_str(object->doc, object->root, "metadata.resourceVersion",
                           tt_str(digits, tt_u64_digits(revision, digits)))
               ? TT_OK
               : no_memory(err);
}

int tt_object_stored(const struct tt_kind *kind, struct tt_arena *arena, struct tt_str json,
                     uint64_t revision, struct tt_object *ret_object, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = tt_json_read_stored(arena, json, &doc, err);
    return r ? TT_WRAP(err, r, "read a stored %.*s", TT_STR_ARG(kind->kind))
             : tt_object_parsed(kind, arena, yyjson_doc_get_root(doc), revision, ret_object, err);
}

int tt_object_parsed(const struct tt_kind *kind, struct tt_arena *arena, yyjson_val *root,
                     uint64_t revision, struct tt_object *ret_object, struct tt_err *err)
{
    struct tt_object object = {.kind = kind, .arena = arena};
    int r = tt_json_mutable(arena, root, &object.doc, err);
    if (r < 0) {
        return TT_WRAP(err, r, "copy a stored %.*s", TT_STR_ARG(kind->kind));
    }
    object.root = yyjson_mut_doc_get_root(object.doc);
    tt_renames_convert_as(kind, object.root);
    if (!tt_versions_contain(&object)) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the stored %.*s has not been converted to %.*s",
                       TT_STR_ARG(kind->kind), TT_STR_ARG(kind->api_version));
    }
    if (kind->schema != NULL && !tt_versions_take(&object)) {
        return no_memory(err);
    }
    bool may_be_converted = kind->schema != NULL || kind->alias != NULL;
    if (kind->alias != NULL && !tt_str_eq(tt_json_get_str(root, "apiVersion"), kind->api_version) &&
        !tt_storage_alias_from_stored(kind->alias, object.doc, object.root)) {
        return no_memory(err);
    }
    /* May be stored as another version; for custom resources, only apiVersion differs. */
    if (may_be_converted &&
        !tt_json_put_str(object.doc, object.root, TT_STR("apiVersion"), kind->api_version)) {
        return no_memory(err);
    }
    *ret_object = object;
    return revision > 0 ? put_revision(ret_object, revision, err) : TT_OK;
}

int tt_type_adopt(const struct tt_type *type, yyjson_mut_doc *doc,
                  enum tt_field_validation validation, struct tt_issues *ret_issues,
                  struct tt_err *err)
{
    struct decode ctx = {.doc = doc, .arena = ret_issues->arena, .err = err};
    return decode_tree(&ctx, type, yyjson_mut_doc_get_root(doc), validation, ret_issues);
}

static yyjson_mut_val *metadata_of(const struct tt_object *object)
{
    return yyjson_mut_obj_get(object->root, "metadata");
}

struct tt_str tt_object_name(const struct tt_object *object)
{
    return tt_json_mut_str_of(yyjson_mut_obj_get(metadata_of(object), "name"));
}

struct tt_str tt_object_namespace(const struct tt_object *object)
{
    return tt_json_mut_str_of(yyjson_mut_obj_get(metadata_of(object), "namespace"));
}

struct tt_str tt_object_uid(const struct tt_object *object)
{
    return tt_json_mut_str_of(yyjson_mut_obj_get(metadata_of(object), "uid"));
}

int tt_object_resource_version(const struct tt_object *object, uint64_t *ret_revision,
                               struct tt_err *err)
{
    struct tt_str text =
        tt_json_mut_str_of(yyjson_mut_obj_get(metadata_of(object), "resourceVersion"));
    uint64_t revision = 0;
    if (text.len > 0 && !tt_str_to_u64(text, &revision)) {
        return TT_FAIL(err, TT_EBADREQUEST, "metadata.resourceVersion \"%.*s\" is not a number",
                       TT_STR_ARG(tt_str_head(text, 40)));
    }
    *ret_revision = revision;
    return TT_OK;
}

static bool ensure_metadata(struct tt_object *object)
{
    return metadata_of(object) != NULL ||
           tt_json_put(object->doc, object->root, TT_STR("metadata"), yyjson_mut_obj(object->doc));
}

static bool add_generated_name(struct tt_object *object, const char *suffix)
{
    yyjson_mut_val *metadata = metadata_of(object);
    struct tt_str base = tt_json_mut_str_of(yyjson_mut_obj_get(metadata, "generateName"));
    char name[NAME_MAX_SIZE];
    if (tt_object_name(object).len > 0 || base.len == 0) {
        return true; /* validation reports a missing name */
    }
    base = tt_str_head(base, GENERATE_NAME_MAX);
    TT_ASSERT(suffix != NULL && strlen(suffix) == SUFFIX_SIZE);
    memcpy(name, base.ptr, base.len);
    memcpy(name + base.len, suffix, SUFFIX_SIZE);
    return tt_json_put_str(object->doc, metadata, TT_STR("name"),
                           tt_str(name, base.len + SUFFIX_SIZE));
}

static int resolve_namespace(struct tt_object *object, struct tt_str ns, struct tt_err *err)
{
    struct tt_str found = tt_object_namespace(object);
    if (found.len > 0 && !tt_str_eq(found, ns)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the namespace of the provided object does not match the namespace sent on "
                       "the request");
    }
    if (!object->kind->namespaced || ns.len == 0) {
        (void)tt_json_remove(metadata_of(object), TT_STR("namespace")); /* "" or absent */
        return TT_OK;
    }
    return found.len > 0 ||
                   tt_json_put_str(object->doc, metadata_of(object), TT_STR("namespace"), ns)
               ? TT_OK
               : no_memory(err);
}

static void drop_server_fields(yyjson_mut_val *metadata)
{
    for (size_t i = 0; i < sizeof server_fields / sizeof server_fields[0]; i++) {
        (void)tt_json_remove(metadata, tt_str_c(server_fields[i])); /* may be absent */
    }
    (void)tt_json_remove(metadata, TT_STR("selfLink"));
    (void)tt_json_remove(metadata, TT_STR("managedFields"));
    (void)tt_json_remove(metadata, TT_STR("resourceVersion"));
}

int tt_object_default(struct tt_object *object, struct tt_err *err)
{
    return kinds_fill_defaults(object->doc, object->kind->type, object->root, false)
               ? TT_OK
               : no_memory(err);
}

/* Resets the annotations that hold the status of a storage alias. `old` is NULL on create. */
static bool reset_status_annotations(struct tt_object *object, const struct tt_object *old)
{
    const struct tt_storage_alias *alias = object->kind->alias;
    const char *const *name = alias != NULL ? alias->status_annotations : NULL;
    for (; name != NULL && *name != NULL; name++) {
        yyjson_mut_val *stored =
            old != NULL ? tt_json_mut_get(old->root, "metadata.annotations") : NULL;
        struct tt_str value = tt_json_mut_str_of(yyjson_mut_obj_get(stored, *name));
        if (tt_object_annotate(object, tt_str_c(*name), value, NULL) != TT_OK) {
            return false;
        }
    }
    return true;
}

int tt_object_prepare_create(struct tt_object *object, const struct tt_object_create *params,
                             struct tt_err *err)
{
    TT_ASSERT(params->uid != NULL);
    if (!ensure_metadata(object)) {
        return no_memory(err);
    }
    yyjson_mut_val *metadata = metadata_of(object);
    if (tt_json_mut_str_of(yyjson_mut_obj_get(metadata, "resourceVersion")).len > 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "resourceVersion should not be set on objects to be created");
    }
    int r = resolve_namespace(object, params->ns, err);
    if (r < 0) {
        return r;
    }
    drop_server_fields(metadata);
    if (object->kind->has_status) {
        (void)tt_json_remove(object->root, TT_STR("status")); /* may be absent */
    }
    char now[TT_TIME_TEXT_SIZE];
    size_t len = tt_time_format(params->now_ms, now);
    bool ok =
        add_generated_name(object, params->name_suffix) && reset_status_annotations(object, NULL) &&
        tt_json_put_str(object->doc, metadata, TT_STR("uid"), tt_str_c(params->uid)) &&
        tt_json_put_str(object->doc, metadata, TT_STR("creationTimestamp"), tt_str(now, len)) &&
        (!object->kind->has_generation ||
         tt_json_put_i64(object->doc, metadata, TT_STR("generation"), 1));
    return ok ? tt_object_default(object, err) : no_memory(err);
}

/* Copies the server-owned fields from the stored object. */
static bool copy_server_fields(struct tt_object *object, const struct tt_object *old)
{
    yyjson_mut_val *metadata = metadata_of(object), *was = metadata_of(old);
    drop_server_fields(metadata);
    for (size_t i = 0; i < sizeof server_fields / sizeof server_fields[0]; i++) {
        yyjson_mut_val *val = yyjson_mut_obj_get(was, server_fields[i]);
        if (val != NULL && !tt_json_put(object->doc, metadata, tt_str_c(server_fields[i]),
                                        tt_json_copy(object->doc, val))) {
            return false;
        }
    }
    /* Updated by server-side apply. */
    yyjson_mut_val *managed = yyjson_mut_obj_get(was, "managedFields");
    return managed == NULL || tt_json_put(object->doc, metadata, TT_STR("managedFields"),
                                          tt_json_copy(object->doc, managed));
}

static int check_same_object(const struct tt_object *object, const struct tt_object *old,
                             struct tt_err *err)
{
    struct tt_str name = tt_object_name(object), uid = tt_object_uid(object);
    if (name.len > 0 && !tt_str_eq(name, tt_object_name(old))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the name of the object (%.*s) does not match the name on the URL (%.*s)",
                       TT_STR_ARG(tt_str_head(name, 80)),
                       TT_STR_ARG(tt_str_head(tt_object_name(old), 80)));
    }
    if (uid.len > 0 && !tt_str_eq(uid, tt_object_uid(old))) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "Precondition failed: UID in precondition: %.*s, UID in object meta: %.*s",
                       TT_STR_ARG(tt_str_head(uid, 40)),
                       TT_STR_ARG(tt_str_head(tt_object_uid(old), 40)));
    }
    return TT_OK;
}

static bool is_not_tags(struct tt_str name)
{
    return !tt_str_eq(name, TT_STR("tags"));
}

/* Reports whether a and b differ in any member for which `counts` is true. */
static bool differ(yyjson_mut_val *a, yyjson_mut_val *b, bool (*counts)(struct tt_str name))
{
    size_t i, n, count[2] = {0, 0};
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(b, i, n, key, item)
    {
        count[1] += counts(tt_json_mut_str_of(key));
    }
    struct tt_json_members others = tt_json_members_of(b);
    bool is_same = true;
    yyjson_mut_obj_foreach(a, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (is_same && counts(name)) {
            count[0]++;
            is_same = tt_json_equal(item, tt_json_members_get(&others, name));
        }
    }
    tt_json_members_fini(&others);
    return !is_same || count[0] != count[1];
}

static bool spec_changed(yyjson_mut_val *a, yyjson_mut_val *b)
{
    return differ(a, b, kinds_is_spec);
}

int tt_object_copy_as_stored(const struct tt_object *object, struct tt_object *ret_stored,
                             struct tt_err *err)
{
    struct tt_issues ignored;
    tt_issues_init(&ignored, object->arena);
    *ret_stored = (struct tt_object){.kind = object->kind->stored,
                                     .arena = object->arena,
                                     .doc = object->doc,
                                     .root = tt_json_copy(object->doc, object->root)};
    if (ret_stored->root == NULL ||
        !tt_storage_alias_to_stored(object->kind->alias, object->doc, ret_stored->root)) {
        return TT_TOO_LARGE(err, "the object");
    }
    return tt_object_adopt(ret_stored, TT_FIELDS_IGNORE, &ignored, err);
}

static bool is_next_generation(const struct tt_object *object, const struct tt_object *old)
{
    if (object->kind->alias != NULL) { /* its annotations may hold parts of the spec */
        struct tt_object a, b;
        return tt_object_copy_as_stored(object, &a, NULL) != TT_OK ||
               tt_object_copy_as_stored(old, &b, NULL) != TT_OK || spec_changed(a.root, b.root);
    }
    return spec_changed(object->root, old->root) &&
           (!tt_kind_strategy(object->kind)->has_tags ||
            differ(tt_json_mut_get(object->root, "spec"), tt_json_mut_get(old->root, "spec"),
                   is_not_tags));
}

/* Converts the stored object to the normal form in place, so that comparisons with its update find
 * only real changes. An earlier version, a controller or an admission plugin may have stored
 * another form, and a kind may have gained defaults. */
static bool normalize_stored(const struct tt_object *old, bool is_status)
{
    if (old->kind->schema != NULL) {
        return kinds_fill_defaults(old->doc, old->kind->type, old->root, false);
    }
    return (is_status && !kinds_has_normal_form(old->kind->type)) ||
           kinds_fill_defaults(old->doc, old->kind->type, old->root, is_status);
}

/* Reports whether an update skips the new defaults of a CRD because they would make the object too
 * large, so that a client can still remove its finalizers. An update of the spec never skips them,
 * because transition rules and policies must see the defaults of `old`. */
static bool omits_defaults(const struct tt_object *object, const struct tt_object *old)
{
    return tt_object_defaults_overflow(old) && !spec_changed(object->root, old->root) &&
           tt_object_defaults_overflow(object);
}

/* Applies the defaults to an update and its stored object. */
static bool default_update(struct tt_object *object, const struct tt_object *old)
{
    bool omits = omits_defaults(object, old) && /* without a subresource, the status can change */
                 tt_json_equal(yyjson_mut_obj_get(object->root, "status"),
                               yyjson_mut_obj_get(old->root, "status"));
    return omits || (kinds_fill_defaults(object->doc, object->kind->type, object->root, false) &&
                     normalize_stored(old, false));
}

static int update_main(struct tt_object *object, const struct tt_object *old, struct tt_err *err)
{
    tt_renames_convert_as(object->kind, object->root); /* a controller's edit is not decoded */
    bool ok =
        copy_server_fields(object, old) && reset_status_annotations(object, old) &&
        tt_json_put_str(object->doc, metadata_of(object), TT_STR("name"), tt_object_name(old));
    if (ok && object->kind->has_status) {
        yyjson_mut_val *status = yyjson_mut_obj_get(old->root, "status");
        (void)tt_json_remove(object->root, TT_STR("status")); /* may be absent */
        ok = status == NULL || tt_json_put(object->doc, object->root, TT_STR("status"),
                                           tt_json_copy(object->doc, status));
    }
    const struct tt_strategy *strategy = tt_kind_strategy(object->kind);
    ok = ok && (strategy->default_update == NULL || strategy->default_update(object, old));
    if (!ok || !default_update(object, old)) {
        return no_memory(err);
    }
    if (object->kind->has_generation && is_next_generation(object, old)) {
        int64_t generation = tt_json_mut_get_i64(old->root, "metadata.generation", 0);
        if (!tt_json_put_i64(object->doc, metadata_of(object), TT_STR("generation"),
                             generation + 1)) {
            return no_memory(err);
        }
    }
    return TT_OK;
}

int tt_object_annotate(struct tt_object *object, struct tt_str key, struct tt_str value,
                       struct tt_err *err)
{
    yyjson_mut_val *all = tt_json_mut_get(object->root, "metadata.annotations");
    if (value.len == 0) {
        if (all != NULL && tt_json_remove(all, key) && yyjson_mut_obj_size(all) == 0) {
            (void)tt_json_remove_path(object->root, "metadata.annotations"); /* present */
        }
        return TT_OK;
    }
    if (!yyjson_mut_is_obj(all)) {
        all = yyjson_mut_obj(object->doc);
        all = tt_json_set(object->doc, object->root, "metadata.annotations", all) ? all : NULL;
    }
    return all != NULL && tt_json_put_str(object->doc, all, key, value) ? TT_OK : no_memory(err);
}

/* Reports whether a status write with these annotations removes a pod's held sizes. */
static bool releases_sizes(const struct tt_kind *kind, yyjson_mut_val *annotations)
{
    return yyjson_mut_equals_str(yyjson_mut_obj_get(annotations, TT_HELD_SIZES_ANNOTATION), "") &&
           tt_kind_strategy(kind)->agents == TT_AGENT_PODS;
}

/* Reports whether a status write may also set annotations, as in Kubernetes. This excludes kinds
 * whose status agents write, tutti's own kinds, whose annotations affect behaviour, custom
 * resources, and storage aliases, whose annotations hold parts of the spec. */
static bool status_sets_annotations(const struct tt_kind *kind)
{
    enum tt_agent_permission agents = tt_kind_strategy(kind)->agents;
    return kind->schema == NULL && kind->alias == NULL && agents != TT_AGENT_PODS &&
           agents != TT_AGENT_NODE && agents != TT_AGENT_VOLUMES &&
           !tt_str_ends(kind->group, TT_STR(".tutti.dev"));
}

/* Reports whether an annotation is a Namespace's node selector, or has the prefix tutti.dev or one
 * of its subdomains. */
static bool is_reserved_annotation(yyjson_mut_val *key)
{
    struct tt_str name = tt_json_mut_str_of(key), prefix;
    return tt_str_eq_c(name, TT_NODE_SELECTOR_ANNOTATION) ||
           (tt_str_cut(&name, '/', &prefix) &&
            (tt_str_eq_c(prefix, "tutti.dev") || tt_str_ends(prefix, TT_STR(".tutti.dev"))));
}

static bool copy_annotations(yyjson_mut_doc *doc, yyjson_mut_val *to, yyjson_mut_val *from,
                             bool is_reserved)
{
    yyjson_mut_val *key, *value;
    size_t i, n;
    bool ok = to != NULL;
    yyjson_mut_obj_foreach(from, i, n, key, value)
    {
        ok = ok && (is_reserved_annotation(key) != is_reserved ||
                    yyjson_mut_obj_add(to, tt_json_copy(doc, key), tt_json_copy(doc, value)));
    }
    return ok;
}

/* Sets the annotations of `root`, a copy of the stored object, to those of a status write. Keeps
 * tutti's own, because only the admission of a regular update authorizes changes to them. */
static bool take_annotations(yyjson_mut_doc *doc, yyjson_mut_val *root, yyjson_mut_val *requested)
{
    yyjson_mut_val *stored = tt_json_mut_get(root, "metadata.annotations");
    if (tt_json_equal(stored, requested)) {
        return true;
    }
    yyjson_mut_val *merged = yyjson_mut_obj(doc);
    if (!copy_annotations(doc, merged, stored, true) ||
        !copy_annotations(doc, merged, requested, false)) {
        return false;
    }
    if (yyjson_mut_obj_size(merged) == 0) {
        (void)tt_json_remove_path(root, "metadata.annotations"); /* may be absent */
        return true;
    }
    return tt_json_set(doc, root, "metadata.annotations", merged);
}

/* Resets everything to the stored values except status and, where allowed, annotations. */
static int update_status(struct tt_object *object, const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_val *status = yyjson_mut_obj_get(object->root, "status");
    yyjson_mut_val *annotations = yyjson_mut_obj_get(metadata_of(object), "annotations");
    yyjson_mut_val *root = tt_json_copy(object->doc, old->root);
    if (root == NULL || (annotations != NULL && status_sets_annotations(object->kind) &&
                         !take_annotations(object->doc, root, annotations))) {
        return no_memory(err);
    }
    (void)tt_json_remove_path(root, "metadata.resourceVersion"); /* may be absent */
    if (status != NULL && !tt_json_put(object->doc, root, TT_STR("status"), status)) {
        return no_memory(err);
    }
    object->root = root;
    if (releases_sizes(object->kind, annotations)) {
        (void)tt_json_remove(tt_json_mut_get(root, "metadata.annotations"),
                             TT_STR(TT_HELD_SIZES_ANNOTATION)); /* may be absent */
    }
    /* The CRD may have gained defaults that its whole-object validation rules rely on. */
    bool overflows = omits_defaults(object, old);
    bool keeps_spec = object->kind->schema == NULL || overflows;
    if (!kinds_fill_defaults(object->doc, object->kind->type, root, keeps_spec)) {
        return no_memory(err);
    }
    bool ok = overflows ? kinds_fill_defaults(old->doc, old->kind->type, old->root, true)
                        : normalize_stored(old, true);
    return ok ? TT_OK : no_memory(err);
}

int tt_object_without_spec(const struct tt_object *stored, uint64_t revision,
                           struct tt_object *ret_object, struct tt_err *err)
{
    struct tt_object object = *stored;
    size_t i, n;
    yyjson_mut_val *key, *item;
    object.root = yyjson_mut_obj(object.doc);
    bool ok = object.root != NULL;
    yyjson_mut_obj_foreach(stored->root, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        ok = ok && (kinds_is_spec(name) ||
                    tt_json_put(object.doc, object.root, name, tt_json_copy(object.doc, item)));
    }
    if (!ok) {
        return no_memory(err);
    }
    *ret_object = object;
    return put_revision(ret_object, revision, err);
}

/* Resets everything to the stored values except spec.ephemeralContainers. */
static int update_ephemeral(struct tt_object *object, const struct tt_object *old,
                            struct tt_err *err)
{
    yyjson_mut_val *list = tt_json_mut_get(object->root, "spec.ephemeralContainers");
    yyjson_mut_val *root = tt_json_copy(object->doc, old->root);
    if (root == NULL ||
        (list != NULL && !tt_json_set(object->doc, root, "spec.ephemeralContainers", list))) {
        return no_memory(err);
    }
    if (list == NULL) {
        (void)tt_json_remove_path(root, "spec.ephemeralContainers"); /* may be absent */
    }
    object->root = root;
    return update_main(object, old, err);
}

/* Copies resources and resizePolicy between the containers at the same position of two lists. */
static int copy_sizes(yyjson_mut_doc *doc, yyjson_mut_val *to, yyjson_mut_val *from,
                      struct tt_err *err)
{
    static const char *const fields[] = {"resources", "resizePolicy"};
    yyjson_mut_arr_iter sources = yyjson_mut_arr_iter_with(from);
    yyjson_mut_val *container;
    size_t i, n;
    yyjson_mut_arr_foreach(to, i, n, container)
    {
        yyjson_mut_val *source = yyjson_mut_arr_iter_next(&sources);
        if (yyjson_mut_arr_size(from) != n || !tt_str_eq(tt_json_mut_get_str(source, "name"),
                                                         tt_json_mut_get_str(container, "name"))) {
            return TT_FAIL(err, TT_EINVALID,
                           "spec: Forbidden: containers may not be added, removed, renamed or "
                           "reordered on resize");
        }
        for (size_t k = 0; k < 2; k++) {
            yyjson_mut_val *value = yyjson_mut_obj_get(source, fields[k]);
            if (value == NULL) {
                (void)tt_json_remove(container, tt_str_c(fields[k])); /* may be absent */
            } else if (!tt_json_put(doc, container, tt_str_c(fields[k]),
                                    tt_json_copy(doc, value))) {
                return no_memory(err);
            }
        }
    }
    return TT_OK;
}

/* Resets everything to the stored values except the containers' resources and resizePolicy. */
static int update_resize(struct tt_object *object, const struct tt_object *old, struct tt_err *err)
{
    static const char *const lists[] = {"spec.containers", "spec.initContainers"};
    yyjson_mut_val *root = tt_json_copy(object->doc, old->root);
    if (root == NULL) {
        return no_memory(err);
    }
    for (size_t i = 0; i < 2; i++) {
        int r = copy_sizes(object->doc, tt_json_mut_get(root, lists[i]),
                           tt_json_mut_get(object->root, lists[i]), err);
        if (r != TT_OK) {
            return r;
        }
    }
    object->root = root;
    return update_main(object, old, err);
}

int tt_object_prepare_update(struct tt_object *object, const struct tt_object *old,
                             enum tt_object_part part, struct tt_err *err)
{
    TT_ASSERT(tt_object_name(old).len > 0);
    if (object->kind != old->kind) {
        return TT_FAIL(err, TT_EINTERNAL, "the stored object was read in another API version");
    }
    if (!ensure_metadata(object)) {
        return no_memory(err);
    }
    int r = resolve_namespace(object, tt_object_namespace(old), err);
    if (r == TT_OK) {
        r = check_same_object(object, old, err);
    }
    if (r < 0) {
        return r;
    }
    return part == TT_PART_STATUS      ? update_status(object, old, err)
           : part == TT_PART_EPHEMERAL ? update_ephemeral(object, old, err)
           : part == TT_PART_RESIZE    ? update_resize(object, old, err)
                                       : update_main(object, old, err);
}

static bool is_volatile(struct tt_str name)
{
    return tt_str_eq(name, TT_STR("resourceVersion")) || tt_str_eq(name, TT_STR("managedFields"));
}

static bool metadata_equal(yyjson_mut_val *a, yyjson_mut_val *b)
{
    size_t i, n, count[2] = {0, 0};
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(b, i, n, key, item)
    {
        count[1] += !is_volatile(tt_json_mut_str_of(key));
    }
    yyjson_mut_obj_foreach(a, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (!is_volatile(name)) {
            count[0]++;
            if (!tt_json_equal(item, tt_json_member(b, name))) {
                return false;
            }
        }
    }
    return count[0] == count[1];
}

bool tt_object_equal(const struct tt_object *a, const struct tt_object *b)
{
    return !spec_changed(a->root, b->root) && metadata_equal(metadata_of(a), metadata_of(b)) &&
           tt_json_equal(yyjson_mut_obj_get(a->root, "status"),
                         yyjson_mut_obj_get(b->root, "status"));
}
