/* Selects and records the identity of a deputy. Failure: 403 if the writer may not use the named
 * ServiceAccount. */
#include "api/admission/deputy.h"

#include "api/admission/context.h"
#include "api/admission/review.h"
#include "api/auth/recreation.h"
#include "base/service_account.h"
#include "lib/json/build.h"
#include "lib/json/find.h"
#include "model/kinds/infra/takeover.h"
#include "model/lookup/item.h"
#include "model/patch/three_way.h"

enum { ACCOUNT_GROUP_COUNT = 3 };

struct tt_subject *tt_deputy_account(struct tt_arena *arena, struct tt_str ns, struct tt_str name)
{
    struct tt_subject *subject = tt_arena_alloc(arena, sizeof *subject);
    struct tt_str *groups = tt_arena_alloc(arena, ACCOUNT_GROUP_COUNT * sizeof *groups);
    const char *group = tt_arena_printf(arena, "system:serviceaccounts:%.*s", TT_STR_ARG(ns));
    const char *user =
        tt_arena_printf(arena, "system:serviceaccount:%.*s:%.*s", TT_STR_ARG(ns), TT_STR_ARG(name));
    if (subject == NULL || groups == NULL || group == NULL || user == NULL) {
        return NULL;
    }
    groups[0] = TT_STR("system:serviceaccounts");
    groups[1] = tt_str_c(group);
    groups[2] = TT_STR("system:authenticated");
    tt_subject_from_names(tt_str_c(user), groups, ACCOUNT_GROUP_COUNT, subject);
    return subject;
}

struct tt_subject *tt_deputy_subject(struct tt_arena *arena, yyjson_val *author)
{
    yyjson_val *list = yyjson_obj_get(author, "groups"), *group;
    size_t i, count = yyjson_arr_size(list);
    struct tt_subject *subject = tt_arena_alloc(arena, sizeof *subject);
    struct tt_str *groups = tt_arena_alloc(arena, (count + 1) * sizeof *groups);
    if (subject == NULL || groups == NULL) {
        return NULL;
    }
    yyjson_arr_foreach(list, i, count, group)
    {
        groups[i] = tt_json_str_of(group);
    }
    tt_subject_from_names(tt_json_get_str(author, "username"), groups, (uint32_t)count, subject);
    subject->scope = tt_json_get_str(author, "scope");
    return subject;
}

/* Reports whether the ServiceAccount `ref` exists, with another uid than `uid`. */
static bool is_replaced(const struct tt_version *version, const struct tt_object_ref *ref,
                        struct tt_str uid)
{
    const struct tt_item *item = tt_object_item(version, ref);
    return item != NULL && uid.len > 0 &&
           !tt_str_eq(uid, tt_json_find_str(item->value.bytes, TT_STR("metadata"), TT_STR("uid")));
}

/* Implements tt_author_is_former for the fields of a record. */
static bool is_former(const struct tt_version *version, struct tt_str ns, struct tt_str user,
                      struct tt_str uid, int64_t revision)
{
    struct tt_object_ref account = {.group = TT_STR(""), .resource = TT_STR("serviceaccounts")};
    if (!tt_service_account_parse(user, &account.ns, &account.name)) {
        return false;
    }
    if (revision > 0) {
        return tt_namespace_is_newer(version, account.ns, (uint64_t)revision);
    }
    /* Earlier versions recorded some authors without a revision. A record in the account's own
     * namespace would have been deleted with it. */
    return !tt_str_eq(account.ns, ns) && is_replaced(version, &account, uid);
}

bool tt_author_is_former(const struct tt_version *version, struct tt_str ns, yyjson_val *author)
{
    return is_former(version, ns, tt_json_get_str(author, "username"),
                     tt_json_get_str(author, "uid"), tt_json_get_i64(author, "revision", 0));
}

bool admission_author_is_former(const struct tt_admission *admission,
                                const struct tt_object *object, yyjson_mut_val *author)
{
    return is_former(admission->version, tt_object_namespace(object),
                     tt_json_mut_get_str(author, "username"), tt_json_mut_get_str(author, "uid"),
                     tt_json_mut_get_i64(author, "revision", 0));
}

bool tt_author_may_restore(yyjson_val *current, yyjson_val *earlier)
{
    return tt_str_eq(tt_json_get_str(current, "username"), tt_json_get_str(earlier, "username")) &&
           (tt_json_get_str(current, "scope").len > 0 ||
            tt_json_get_str(earlier, "scope").len == 0);
}

int tt_authorize_account(struct tt_admission *admission, struct tt_str ns, struct tt_str name,
                         struct tt_err *err)
{
    const struct tt_object_ref account = {TT_STR(""), TT_STR("serviceaccounts"), ns, name};
    const struct tt_rbac_request token = {.verb = TT_STR("create"),
                                          .group = account.group,
                                          .resource = account.resource,
                                          .subresource = TT_STR("token"),
                                          .ns = ns,
                                          .name = name};
    return admission->subject != NULL &&
                   (admission_allows_verb(admission, "impersonate", &account) ||
                    tt_admission_allows(admission, &token))
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "spec.serviceAccountName requires permission to impersonate "
                         "serviceaccounts \"%.*s\" in %.*s",
                         TT_STR_ARG(name), TT_STR_ARG(ns));
}

/* Makes the deputy the subject of a controller's write. */
static void use_deputy(struct tt_admission *admission)
{
    if (admission->subject == NULL && admission->deputy != NULL) {
        admission->subject = &admission->deputy->subject;
        admission->rbac = admission->deputy->rbac;
    }
}

static int run_as_account(struct tt_admission *admission, const struct tt_object *object,
                          struct tt_str name, struct tt_err *err)
{
    struct tt_str ns = tt_object_namespace(object);
    int r = tt_authorize_account(admission, ns, name, err);
    if (r != TT_OK) {
        return r;
    }
    admission->subject = tt_deputy_account(admission->arena, ns, name);
    return admission->subject != NULL ? TT_OK : TT_TOO_LARGE(err, "the request");
}

int admission_run_as(struct tt_admission *admission, const struct tt_object *object,
                     int (*check)(void *ctx, struct tt_err *err), void *ctx, struct tt_err *err)
{
    const struct tt_subject *writer = admission->subject;
    struct tt_str name = tt_json_mut_get_str(object->root, "spec.serviceAccountName");
    use_deputy(admission);
    int r = name.len > 0 ? run_as_account(admission, object, name, err) : TT_OK;
    /* A controller has no RBAC index for the ServiceAccount; its permissions are checked when it
     * acts. */
    if (r == TT_OK && check != NULL && (writer != NULL || name.len == 0)) {
        r = check(ctx, err);
        if (r == TT_EFORBIDDEN && name.len > 0) {
            r = TT_WRAP(err, r, "running as the ServiceAccount %.*s", TT_STR_ARG(name));
        }
    }
    admission->subject = writer;
    return r;
}

const struct tt_subject *admission_writer(const struct tt_admission *admission)
{
    return admission->subject == NULL && admission->deputy != NULL ? &admission->deputy->subject
                                                                   : admission->subject;
}

bool admission_writer_allowed(struct tt_admission *admission, const struct tt_rbac_request *request)
{
    const struct tt_subject *writer = admission->subject;
    use_deputy(admission);
    bool is_allowed = admission->subject == NULL || tt_admission_allows(admission, request);
    admission->subject = writer;
    return is_allowed;
}

bool admission_writer_may(struct tt_admission *admission, const char *verb,
                          const struct tt_object_ref *ref)
{
    const struct tt_subject *writer = admission->subject;
    use_deputy(admission);
    bool is_allowed = admission->subject == NULL || admission_allows_verb(admission, verb, ref);
    admission->subject = writer;
    return is_allowed;
}

/* Returns the same store revision in all attempts that replay webhook responses. Otherwise, any
 * write in the cluster would change the reviewed object and repeat the calls. */
static uint64_t author_revision(const struct tt_admission *admission)
{
    struct tt_reviews *reviews = admission->reviews;
    uint64_t current = tt_version_revision(admission->version);
    if (reviews != NULL && (reviews->completed == NULL || reviews->author_revision == 0)) {
        reviews->author_revision = current;
    }
    return reviews != NULL ? reviews->author_revision : current;
}

static yyjson_mut_val *build_author(const struct tt_admission *admission, yyjson_mut_doc *doc,
                                    const struct tt_subject *subject)
{
    const struct tt_deputy *deputy = admission->deputy;
    yyjson_mut_val *groups = yyjson_mut_arr(doc);
    bool ok = groups != NULL;
    for (uint32_t i = 0; ok && i < subject->group_count; i++) {
        ok =
            yyjson_mut_arr_add_strncpy(doc, groups, subject->groups[i].ptr, subject->groups[i].len);
    }
    yyjson_mut_val *author =
        ok ? TT_JSON_BUILD(doc, "{username: %, uid: %?, groups: %, scope: %?, revision: %}",
                           TT_IN(subject->user), TT_IN(subject->uid), TT_IN(groups),
                           TT_IN(subject->scope), TT_IN((int64_t)author_revision(admission)))
           : NULL;
    if (author == NULL || deputy == NULL || deputy->stack_name.len == 0) {
        return author;
    }
    yyjson_mut_val *stack =
        TT_JSON_BUILD(doc, "{namespace: %, name: %, uid: %}", TT_IN(deputy->stack_ns),
                      TT_IN(deputy->stack_name), TT_IN(deputy->stack_uid));
    return stack != NULL && tt_json_put(doc, author, TT_STR("stack"), stack) ? author : NULL;
}

int admission_record_author(struct tt_admission *admission, struct tt_object *object,
                            struct tt_err *err)
{
    return admission_record_writer(admission, object, "status.author", err);
}

int admission_record_writer(struct tt_admission *admission, struct tt_object *object,
                            const char *path, struct tt_err *err)
{
    if (admission->subject == NULL && admission->deputy == NULL) {
        (void)tt_json_remove_path(object->root, path); /* may be absent */
        return TT_OK;
    }
    yyjson_mut_val *author =
        build_author(admission, object->doc,
                     admission->subject != NULL ? admission->subject : &admission->deputy->subject);
    return author != NULL && tt_json_set(object->doc, object->root, path, author)
               ? TT_OK
               : TT_TOO_LARGE(err, "the request");
}

static struct tt_str annotation_of(const struct tt_object *object, const char *name)
{
    return tt_json_mut_str_of(
        yyjson_mut_obj_get(tt_json_mut_get(object->root, "metadata.annotations"), name));
}

static bool sets_annotation(const struct tt_object *object, const struct tt_object *old,
                            const char *name)
{
    struct tt_str value = annotation_of(object, name);
    return value.len > 0 && !tt_str_eq(value, annotation_of(old, name));
}

struct tt_str admission_applied_text(const struct tt_admission *admission,
                                     const struct tt_object *object, const struct tt_object *old)
{
    if (admission->applied.len > 0) {
        return admission->applied;
    }
    if (admission->deputy != NULL && admission->deputy->applied.len > 0) {
        return admission->deputy->applied;
    }
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    return sets_annotation(object, old, TT_LAST_APPLIED)
               ? tt_json_mut_str_of(yyjson_mut_obj_get(annotations, TT_LAST_APPLIED))
               : TT_STR("");
}

bool admission_is_complete_stack(const struct tt_admission *admission)
{
    return admission->subject == NULL && admission->deputy != NULL &&
           admission->deputy->stack_name.len > 0 && admission->deputy->applied.len == 0;
}

struct tt_str admission_manifest_text(const struct tt_admission *admission,
                                      const struct tt_object *object, const struct tt_object *old)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    return admission_is_complete_stack(admission)
               ? tt_json_mut_str_of(yyjson_mut_obj_get(annotations, TT_LAST_APPLIED))
               : admission_applied_text(admission, object, old);
}

bool admission_requests_takeover(const struct tt_object *object, const struct tt_object *old)
{
    return sets_annotation(object, old, TT_REAUTHORIZE_ANNOTATION);
}

bool admission_has_takeover_token(const struct tt_admission *admission,
                                  const struct tt_object *object, const struct tt_object *old)
{
    const char *token = admission_requests_takeover(object, old)
                            ? tt_takeover_token(admission->arena, old->root)
                            : NULL;
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    return token != NULL &&
           yyjson_mut_equals_str(yyjson_mut_obj_get(annotations, TT_REAUTHORIZE_ANNOTATION), token);
}

int admission_advise_takeover(struct tt_arena *arena, const struct tt_object *old,
                              bool removes_account, int code, const char *why, struct tt_err *err)
{
    const struct tt_object_ref ref = admission_ref(old);
    const char *token = tt_takeover_token(arena, old->root);
    if (token == NULL) {
        return TT_TOO_LARGE(err, "the request");
    }
    TT_AUTO_FREE char *options =
        removes_account ? tt_xasprintf("--type merge -p '{\"spec\":{\"serviceAccountName\":null},"
                                       "\"metadata\":{\"annotations\":{\"%s\":\"%s\"}}}'",
                                       TT_REAUTHORIZE_ANNOTATION, token)
                        : tt_xasprintf("--overwrite %s=%s", TT_REAUTHORIZE_ANNOTATION, token);
    return TT_FAIL(err, code,
                   "%s; to take the object over, review its whole spec, then run: "
                   "kubectl %s %.*s.%.*s %.*s%s%.*s %s",
                   why, removes_account ? "patch" : "annotate", TT_STR_ARG(ref.resource),
                   TT_STR_ARG(ref.group), TT_STR_ARG(ref.name), ref.ns.len > 0 ? " -n " : "",
                   TT_STR_ARG(ref.ns), options);
}

bool admission_is_reauthorized(const struct tt_admission *admission, const struct tt_object *object,
                               const struct tt_object *old)
{
    return admission_requests_takeover(object, old) ||
           (admission->subject != NULL && sets_annotation(object, old, TT_STACK_ANNOTATION));
}

bool admission_keeps_author(const struct tt_admission *admission, const struct tt_object *object,
                            const struct tt_object *old)
{
    return old != NULL && !admission_is_reauthorized(admission, object, old) &&
           tt_json_equal(yyjson_mut_obj_get(object->root, "spec"),
                         yyjson_mut_obj_get(old->root, "spec"));
}

/* Reports whether `other` has each member of `spec` that is not operational. */
static bool has_members_of(yyjson_mut_val *other, yyjson_mut_val *spec)
{
    static const char *const fields[] = {TT_OPERATIONAL_FIELDS, NULL};
    yyjson_mut_val *key, *value;
    size_t i, n;
    yyjson_mut_obj_foreach(spec, i, n, key, value)
    {
        const char *const *field = fields;
        while (*field != NULL && !tt_str_eq_c(tt_json_mut_str_of(key), *field)) {
            field++;
        }
        if (*field == NULL &&
            !tt_json_equal(value, tt_json_member(other, tt_json_mut_str_of(key)))) {
            return false;
        }
    }
    return true;
}

bool admission_only_operates(const struct tt_admission *admission, const struct tt_object *object,
                             const struct tt_object *old)
{
    if (old == NULL || tt_json_mut_get(old->root, "status.author") == NULL ||
        admission_is_reauthorized(admission, object, old)) {
        return false;
    }
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec");
    yyjson_mut_val *stored = yyjson_mut_obj_get(old->root, "spec");
    return has_members_of(stored, spec) && has_members_of(spec, stored);
}

struct deputy_write {
    struct tt_admission *admission;
    const struct tt_object *object;
    admission_deputy_check *check;
};

static int check_write(void *ctx, struct tt_err *err)
{
    const struct deputy_write *write = ctx;
    return write->check(write->admission, write->object, err);
}

int admission_authorize_deputy(struct tt_admission *admission, const struct tt_object *object,
                               admission_deputy_check *check, struct tt_err *err)
{
    struct deputy_write write = {admission, object, check};
    return admission_run_as(admission, object, check_write, &write, err);
}

int admission_authorize_author(struct tt_admission *admission, struct tt_object *object,
                               admission_deputy_check *check, struct tt_err *err)
{
    int r = admission_authorize_deputy(admission, object, check, err);
    return r != TT_OK ? r : admission_record_author(admission, object, err);
}

int admission_keep_field(struct tt_object *object, const struct tt_object *old, const char *path,
                         struct tt_err *err)
{
    yyjson_mut_val *stored = tt_json_mut_get(old->root, path);
    if (stored == NULL) {
        (void)tt_json_remove_path(object->root, path); /* may be absent */
        return TT_OK;
    }
    return tt_json_set(object->doc, object->root, path, tt_json_copy(object->doc, stored))
               ? TT_OK
               : TT_TOO_LARGE(err, "the request");
}
