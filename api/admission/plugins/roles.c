/* Prevents privilege escalation: a user who writes a role or binding can grant only permissions
 * that they hold.
 *
 * Happy path: the verb escalate (on the role) or bind (on the bound role) allows the write
 * immediately. Otherwise each permission is checked as the request that it would allow, against the
 * index that authorizes requests. An aggregated ClusterRole can gain any rule, so it requires all
 * permissions. The granting rows become compares, so a concurrently revoked permission is not
 * granted.
 *
 * Failure: 403 naming the first missing permission, as in Kubernetes. Without escalate or bind, a
 * role that expands to more than CHECKS_MAX permissions is rejected.
 *
 * The plugin also limits a namespace's Roles and RoleBindings, because every change rebuilds the
 * index that all namespaces share, and every permission check may visit all of their rules. */
#include "api/admission/plugin.h"
#include "api/auth/auth.h"
#include "api/auth/rbac.h"

enum { CHECKS_MAX = 20000, RULE_SHOWN_MAX = 512 };
enum {
    NAMESPACE_MIB_MAX = 2,      /* of Roles and RoleBindings */
    NAMESPACE_RULES_MAX = 2000, /* in Roles; a Role without rules counts as one */
    /* The work of one request, which may be a Stack or a plan with many roles, in rules visited. */
    WORK_MAX = 20000000,
    CHECK_WORK_MIN = 100, /* of one check in a namespace with few rules */
    BYTES_PER_WORK = 16,  /* when reading a namespace's roles */
    SCRATCH_CHUNK = 64 << 10,
    SCRATCH_MAX = 64 << 20,
};

/* State for checking that the user holds every permission of a role. */
struct checker {
    struct tt_admission *admission; /* borrowed */
    const struct tt_object *object; /* the object being written, for messages */
    struct tt_str ns;               /* scope of the permissions; "" for cluster-wide */
    unsigned check_count;           /* permissions checked so far */
    size_t check_work;              /* the cost of checking one permission */
    int code;                       /* result for the bound role's parts */
    struct tt_err *err;             /* reports the first missing permission */
};

static int forbid(const struct tt_object *object, const char *what, struct tt_err *err)
{
    return TT_FAIL(err, TT_EFORBIDDEN, "%.*s." TT_RBAC_GROUP " \"%.*s\" is forbidden: %s",
                   TT_STR_ARG(object->kind->plural), TT_STR_ARG(tt_object_name(object)), what);
}

static bool may_do(struct tt_admission *admission, const char *verb, const char *resource,
                   struct tt_str ns, struct tt_str name)
{
    const struct tt_rbac_request request = {.verb = tt_str_c(verb),
                                            .group = TT_STR(TT_RBAC_GROUP),
                                            .resource = tt_str_c(resource),
                                            .subresource = TT_STR(""),
                                            .ns = ns,
                                            .name = name};
    return tt_admission_allows(admission, &request);
}

/* ---- permissions of a rule ---- */

static size_t count_of(yyjson_val *rule, const char *member)
{
    return yyjson_arr_size(yyjson_obj_get(rule, member));
}

static struct tt_str at(yyjson_val *rule, const char *member, size_t index)
{
    struct tt_str text = tt_json_str_of(yyjson_arr_get(yyjson_obj_get(rule, member), index));
    return text.ptr ? text : TT_STR("");
}

static int missing(struct checker *checker, yyjson_val *rule)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_buf_c(&text, "attempting to grant RBAC permissions not currently held: ");
    tt_json_write(&text, rule);
    tt_buf_append(&text, "", 1);
    if (text.len > RULE_SHOWN_MAX) {
        text.ptr[RULE_SHOWN_MAX] = '\0';
    }
    return forbid(checker->object, text.ptr, checker->err);
}

static int check_permission(struct checker *checker, yyjson_val *rule,
                            const struct tt_rbac_request *request)
{
    checker->admission->grant_work += checker->check_work;
    if (++checker->check_count > CHECKS_MAX || checker->admission->grant_work > WORK_MAX) {
        return forbid(checker->object,
                      "its rules expand to too many permissions to check: split the role, or "
                      "obtain the verb escalate",
                      checker->err);
    }
    return tt_admission_allows(checker->admission, request) ? TT_OK : missing(checker, rule);
}

/* Splits a name such as "pods/log" into resource and subresource, as in a request. */
static void split(struct tt_str resource, struct tt_rbac_request *request)
{
    ptrdiff_t slash = tt_str_find(resource, '/');
    request->resource = slash < 0 ? resource : tt_str_head(resource, (size_t)slash);
    request->subresource = slash < 0 ? TT_STR("") : tt_str_skip(resource, (size_t)slash + 1);
}

static int check_verb(struct checker *checker, yyjson_val *rule, struct tt_str verb)
{
    size_t names = count_of(rule, "resourceNames");
    struct tt_rbac_request request = {.verb = verb, .ns = checker->ns, .every_name = names == 0};
    int r = TT_OK;
    for (size_t g = 0; r == TT_OK && g < count_of(rule, "apiGroups"); g++) {
        request.group = at(rule, "apiGroups", g);
        for (size_t i = 0; r == TT_OK && i < count_of(rule, "resources"); i++) {
            split(at(rule, "resources", i), &request);
            for (size_t n = 0; r == TT_OK && n < (names > 0 ? names : 1); n++) {
                request.name = names > 0 ? at(rule, "resourceNames", n) : TT_STR("");
                r = check_permission(checker, rule, &request);
            }
        }
    }
    for (size_t i = 0; r == TT_OK && i < count_of(rule, "nonResourceURLs"); i++) {
        const struct tt_rbac_request path = {.verb = verb, .path = at(rule, "nonResourceURLs", i)};
        r = check_permission(checker, rule, &path);
    }
    return r;
}

static int check_rules(struct checker *checker, yyjson_val *rules)
{
    size_t i, n;
    yyjson_val *rule;
    int r = TT_OK;
    yyjson_arr_foreach(rules, i, n, rule)
    {
        for (size_t v = 0; r == TT_OK && v < count_of(rule, "verbs"); v++) {
            r = check_verb(checker, rule, at(rule, "verbs", v));
        }
    }
    return r;
}

static int check_everything(struct checker *checker)
{
    yyjson_doc *doc = NULL;
    int r = tt_json_read(checker->admission->arena,
                         TT_STR("[{\"verbs\":[\"*\"],\"apiGroups\":[\"*\"],\"resources\":[\"*\"]},"
                                "{\"verbs\":[\"*\"],\"nonResourceURLs\":[\"*\"]}]"),
                         &doc, checker->err);
    return r ? r : check_rules(checker, yyjson_doc_get_root(doc));
}

/* ---- roles ---- */

static int admit_role(struct checker *checker, const struct tt_object *object)
{
    struct tt_admission *admission = checker->admission;
    yyjson_mut_val *aggregation = yyjson_mut_obj_get(object->root, "aggregationRule");
    yyjson_mut_val *rules = yyjson_mut_obj_get(object->root, "rules");
    TT_AUTO_BUF struct tt_buf text = {0};
    yyjson_doc *doc = NULL;
    checker->ns = tt_object_namespace(object);
    if (may_do(admission, "escalate", checker->ns.len > 0 ? "roles" : "clusterroles", checker->ns,
               tt_object_name(object))) {
        return TT_OK;
    }
    if (yyjson_mut_is_obj(aggregation)) {
        return check_everything(checker);
    }
    if (!rules) {
        return TT_OK;
    }
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_json_mut_write(&text, rules);
    int r = tt_buf_ok(&text)
                ? tt_json_read(admission->arena, tt_buf_view(&text), &doc, checker->err)
                : TT_FAIL(checker->err, TT_ETOOLARGE, "the request is too large");
    return r ? r : check_rules(checker, yyjson_doc_get_root(doc));
}

/* ---- bindings ---- */

static bool check_part(void *ctx, const struct tt_rbac_grant *grant)
{
    struct checker *checker = ctx;
    const struct tt_item *part = grant->part ? grant->part : grant->role;
    yyjson_doc *doc = NULL;
    if (!admission_rely_on_grant(checker->admission, grant)) {
        checker->code =
            forbid(checker->object,
                   "its role aggregates too many roles: obtain the verb bind on it", checker->err);
    } else {
        checker->code =
            tt_json_read(checker->admission->arena, part->value.bytes, &doc, checker->err);
    }
    if (checker->code == TT_OK) {
        checker->code = check_rules(checker, yyjson_obj_get(yyjson_doc_get_root(doc), "rules"));
    }
    return checker->code == TT_OK;
}

static int admit_binding(struct checker *checker, const struct tt_object *object)
{
    struct tt_admission *admission = checker->admission;
    struct tt_str name = tt_json_mut_get_str(object->root, "roleRef.name");
    bool is_role = tt_str_eq_c(tt_json_mut_get_str(object->root, "roleRef.kind"), "Role");
    const char *resource = is_role ? "roles" : "clusterroles";
    checker->ns = tt_object_namespace(object);
    if (may_do(admission, "bind", resource, checker->ns, name)) {
        return TT_OK;
    }
    const struct tt_object_ref ref = {TT_STR(TT_RBAC_GROUP), tt_str_c(resource),
                                      is_role ? checker->ns : TT_STR(""), name};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, &ref, checker->err);
    if (r) {
        return r;
    }
    if (!admission->rbac ||
        !tt_rbac_parts(admission->rbac, tt_buf_view(&key), check_part, checker)) {
        return TT_FAIL(checker->err, TT_ENOTFOUND, "%s." TT_RBAC_GROUP " \"%.*s\" not found",
                       resource, TT_STR_ARG(name));
    }
    return checker->code;
}

/* ---- limits of a namespace ---- */

struct usage {
    size_t bytes, rules;
};
struct totals {
    struct tt_arena *scratch; /* borrowed */
    struct tt_str key;        /* of the object being written */
    bool has_rules;           /* Roles are being counted */
    struct usage all, own;    /* of the namespace, and of the stored object at `key` */
};

static size_t rule_count(size_t listed)
{
    return listed > 0 ? listed : 1;
}

static int count_item(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct totals *totals = ctx;
    struct usage usage = {.bytes = item->value.bytes.len};
    yyjson_doc *doc = NULL;
    (void)err; /* an unreadable Role has no rules */
    tt_arena_reset(totals->scratch);
    if (totals->has_rules &&
        tt_json_read(totals->scratch, item->value.bytes, &doc, NULL) == TT_OK) {
        usage.rules = rule_count(count_of(yyjson_doc_get_root(doc), "rules"));
    }
    totals->all.bytes += usage.bytes;
    totals->all.rules += usage.rules;
    if (tt_str_eq(item->key, totals->key)) {
        totals->own = usage;
    }
    return TT_OK;
}

static struct usage usage_of(const struct tt_object *object)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_json_mut_write(&text, object->root);
    size_t listed = yyjson_mut_arr_size(yyjson_mut_obj_get(object->root, "rules"));
    return (struct usage){tt_buf_ok(&text) ? text.len : TT_OBJECT_SIZE_MAX,
                          tt_str_eq_c(object->kind->plural, "roles") ? rule_count(listed) : 0};
}

static bool grows_beyond(size_t all, size_t before, size_t after, size_t limit)
{
    return after > before && all + (after - before) > limit;
}

/* Rejects growth beyond the namespace's limits, and derives check_work from its rules. Stacks and
 * plans also pass no `old` for an object that exists. */
static int check_limits(struct checker *checker, const struct tt_object *old)
{
    struct tt_admission *admission = checker->admission;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    const struct tt_object_ref own = admission_ref(checker->object);
    struct totals totals = {
        .scratch = scratch, .key = admission_key(admission, &own), .has_rules = true};
    struct tt_object_ref all = {own.group, TT_STR("roles"), own.ns, TT_STR("")};
    if (admission->grant_work > WORK_MAX) {
        return forbid(checker->object, "the request has too many roles and bindings: split it",
                      checker->err);
    }
    int r = admission_each(admission, &all, count_item, &totals, checker->err);
    admission->grant_work += admission->subject != NULL ? totals.all.bytes / BYTES_PER_WORK : 0;
    all.resource = TT_STR("rolebindings");
    totals.has_rules = false;
    r = r == TT_OK ? admission_each(admission, &all, count_item, &totals, checker->err) : r;
    if (r != TT_OK) {
        return r;
    }
    checker->check_work = totals.all.rules > CHECK_WORK_MIN ? totals.all.rules : CHECK_WORK_MIN;
    const struct usage before = old != NULL ? usage_of(old) : totals.own;
    const struct usage after = usage_of(checker->object);
    if (grows_beyond(totals.all.bytes, before.bytes, after.bytes,
                     (size_t)NAMESPACE_MIB_MAX << 20) ||
        grows_beyond(totals.all.rules, before.rules, after.rules, NAMESPACE_RULES_MAX)) {
        return TT_FAIL(checker->err, TT_EFORBIDDEN,
                       "%s is forbidden: the Roles and RoleBindings of a namespace are limited to "
                       "%d MiB and %d rules: delete unused ones, or bind groups and ClusterRoles",
                       admission_title(checker->object, admission->arena), NAMESPACE_MIB_MAX,
                       NAMESPACE_RULES_MAX);
    }
    return TT_OK;
}

/* Admits a write. The writer grants all rules, including those that `old` already has. */
static int rbac_update(struct tt_admission *admission, struct tt_object *object,
                       const struct tt_object *old, struct tt_err *err)
{
    struct tt_err own;
    tt_err_init(&own);
    struct checker checker = {.admission = admission,
                              .object = object,
                              .check_work = CHECK_WORK_MIN,
                              .err = err ? err : &own};
    bool is_exempt = admission->subject != NULL && !tt_auth_uses_rbac(admission->subject);
    int r = tt_object_namespace(object).len > 0 && !is_exempt ? check_limits(&checker, old) : TT_OK;
    if (r != TT_OK || !admission->subject) {
        return r; /* built-in roles are created without a subject */
    }
    bool is_role = tt_str_eq_c(object->kind->plural, "roles") ||
                   tt_str_eq_c(object->kind->plural, "clusterroles");
    return is_role ? admit_role(&checker, object) : admit_binding(&checker, object);
}

static int rbac_create(struct tt_admission *admission, struct tt_object *object, struct tt_err *err)
{
    return rbac_update(admission, object, NULL, err);
}

const struct tt_admission_plugin admission_roles_plugin = {
    .name = "RoleEscalation",
    .resources = {ADMISSION_RESOURCE(TT_RBAC_GROUP, "roles"),
                  ADMISSION_RESOURCE(TT_RBAC_GROUP, "rolebindings"),
                  ADMISSION_RESOURCE(TT_RBAC_GROUP, "clusterroles"),
                  ADMISSION_RESOURCE(TT_RBAC_GROUP, "clusterrolebindings")},
    .on_create = rbac_create,
    .on_update = rbac_update,
};
