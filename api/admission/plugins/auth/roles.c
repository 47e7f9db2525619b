/* Prevents privilege escalation: a user who writes a role or binding can grant only permissions
 * that they hold.
 *
 * Happy path: the verb escalate (on the role) or bind (on the bound role) allows the write
 * immediately. Otherwise each permission is checked as the request that it would allow, against the
 * index that authorizes requests. An aggregated ClusterRole can gain any rule, so it requires all
 * permissions. The granting rows become compares, so a concurrently revoked permission is not
 * granted. Changing or deleting a role that a Stack or Placement manages also requires the
 * permissions that it has, and so does a tenant's change of any Role.
 *
 * Failure: 403 naming the first missing permission, as in Kubernetes. Without escalate or bind, a
 * role that expands to more than CHECKS_MAX permissions is rejected.
 *
 * The plugin also limits a namespace's Roles and RoleBindings, because one request compiles them in
 * a single step, and every permission check may visit all of their rules. */
#include "api/admission/plugins/auth/roles.h"

#include "api/admission/capacity.h"
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/auth/auth.h"
#include "api/auth/rbac.h"
#include "base/map.h"
#include "model/kinds/site/placed.h"
#include "model/stack/inventory.h"

enum { CHECKS_MAX = 20000, RULE_SHOWN_MAX = 512 };
enum {
    NAMESPACE_MIB_MAX = 2,         /* of Roles and RoleBindings */
    NAMESPACE_RULES_MAX = 2000,    /* in Roles; a Role without rules counts as one */
    NAMESPACE_ENTRIES_MAX = 30000, /* in the lists of all rules; bounds the time to compile them */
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
    const struct tt_object *object; /* the object being written; NULL for a deletion */
    struct tt_object_ref ref;       /* of the object being written or deleted */
    bool is_stored;                 /* the rules being checked are those of the stored role */
    struct tt_str ns;               /* scope of the permissions; "" for cluster-wide */
    unsigned check_count;           /* permissions checked so far */
    size_t check_work;              /* the cost of checking one permission */
    bool ignores_limits;            /* of the namespace */
    bool ignores_paths;             /* skips nonResourceURLs */
    int code;                       /* result for the bound role's parts */
    struct tt_err *err;             /* reports the first missing permission */
};

static int forbid(const struct checker *checker, const char *what)
{
    return TT_FAIL(checker->err, TT_EFORBIDDEN, "%.*s." TT_RBAC_GROUP " \"%.*s\" is forbidden: %s",
                   TT_STR_ARG(checker->ref.resource), TT_STR_ARG(checker->ref.name), what);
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

/* The lists of a rule, which may be invalid, because validation follows the plugins. */
struct rule {
    yyjson_val *root, *groups, *resources, *names, *paths;
};

static struct tt_str text_of(yyjson_val *item)
{
    struct tt_str text = tt_json_str_of(item);
    return text.ptr ? text : TT_STR("");
}

static int missing(struct checker *checker, yyjson_val *rule)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_buf_c(&text, checker->is_stored
                        ? "changing or deleting this role requires the verb escalate or all of its "
                          "current permissions: "
                        : "attempting to grant RBAC permissions not currently held: ");
    tt_json_write(&text, rule);
    tt_buf_append(&text, "", 1);
    if (text.len > RULE_SHOWN_MAX) {
        text.ptr[RULE_SHOWN_MAX] = '\0';
    }
    return forbid(checker, text.ptr);
}

static int check_permission(struct checker *checker, yyjson_val *rule,
                            const struct tt_rbac_request *request)
{
    checker->admission->grant_work += checker->check_work;
    if (++checker->check_count > CHECKS_MAX || checker->admission->grant_work > WORK_MAX) {
        return forbid(checker,
                      "its rules expand to too many permissions to check: split the role, or "
                      "obtain the verb escalate");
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

/* Checks `request` for each name of the rule, or once for all names if it lists none. */
static int check_names(struct checker *checker, const struct rule *rule,
                       struct tt_rbac_request request)
{
    yyjson_arr_iter names = yyjson_arr_iter_with(rule->names);
    int r;
    request.every_name = yyjson_arr_size(rule->names) == 0;
    do {
        request.name = text_of(yyjson_arr_iter_next(&names));
        r = check_permission(checker, rule->root, &request);
    } while (r == TT_OK && yyjson_arr_iter_has_next(&names));
    return r;
}

/* Checks the permissions of one verb. Each iteration must reach check_permission, which limits
 * their number. */
static int check_verb(struct checker *checker, const struct rule *rule, struct tt_str verb)
{
    struct tt_rbac_request request = {.verb = verb, .ns = checker->ns};
    yyjson_arr_iter groups =
        yyjson_arr_iter_with(yyjson_arr_size(rule->resources) > 0 ? rule->groups : NULL);
    yyjson_arr_iter paths = yyjson_arr_iter_with(checker->ignores_paths ? NULL : rule->paths);
    yyjson_val *item;
    int r = TT_OK;
    while (r == TT_OK && (item = yyjson_arr_iter_next(&groups)) != NULL) {
        yyjson_arr_iter resources = yyjson_arr_iter_with(rule->resources);
        request.group = text_of(item);
        while (r == TT_OK && (item = yyjson_arr_iter_next(&resources)) != NULL) {
            split(text_of(item), &request);
            r = check_names(checker, rule, request);
        }
    }
    while (r == TT_OK && (item = yyjson_arr_iter_next(&paths)) != NULL) {
        const struct tt_rbac_request path = {.verb = verb, .path = text_of(item)};
        r = check_permission(checker, rule->root, &path);
    }
    return r;
}

static int check_rules(struct checker *checker, yyjson_val *rules)
{
    yyjson_arr_iter all = yyjson_arr_iter_with(rules);
    int r = TT_OK;
    for (yyjson_val *root; r == TT_OK && (root = yyjson_arr_iter_next(&all)) != NULL;) {
        const struct rule rule = {.root = root,
                                  .groups = yyjson_obj_get(root, "apiGroups"),
                                  .resources = yyjson_obj_get(root, "resources"),
                                  .names = yyjson_obj_get(root, "resourceNames"),
                                  .paths = yyjson_obj_get(root, "nonResourceURLs")};
        yyjson_arr_iter verbs = yyjson_arr_iter_with(yyjson_obj_get(root, "verbs"));
        for (yyjson_val *verb; r == TT_OK && (verb = yyjson_arr_iter_next(&verbs)) != NULL;) {
            r = check_verb(checker, &rule, text_of(verb));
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

static bool is_role_resource(struct tt_str resource)
{
    return tt_str_eq_c(resource, "roles") || tt_str_eq_c(resource, "clusterroles");
}

static bool may_escalate(const struct checker *checker)
{
    return may_do(checker->admission, "escalate", checker->ns.len > 0 ? "roles" : "clusterroles",
                  checker->ns, checker->ref.name);
}

/* Reports whether the writer is confined to namespaces, and the Role's namespace has tenants.
 * Operators and cleanup tools with cluster-wide access keep the behaviour of Kubernetes. */
static bool is_tenant(const struct checker *checker)
{
    const char *verb = checker->object != NULL ? "update" : "delete";
    return checker->ns.len > 0 &&
           tt_capacity_has_tenants(checker->admission->version, checker->ns) &&
           !may_do(checker->admission, verb, "roles", TT_STR(""), checker->ref.name) &&
           (checker->object == NULL ||
            !may_do(checker->admission, "patch", "roles", TT_STR(""), checker->ref.name));
}

/* Requires the permissions of the stored role if someone else may restore it, unless `rules`
 * equals its rules. The user could otherwise replace it with an empty role, bind that, and wait. */
static int check_stored(struct checker *checker, yyjson_val *rules)
{
    struct tt_admission *admission = checker->admission;
    const struct tt_item *item =
        tt_version_get(admission->version, admission_key(admission, &checker->ref));
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_doc *doc = NULL;
    if (item == NULL || tt_json_read(scratch, item->value.bytes, &doc, NULL) != TT_OK) {
        return TT_OK; /* an unreadable role grants nothing */
    }
    yyjson_val *role = yyjson_doc_get_root(doc), *stored = yyjson_obj_get(role, "rules");
    if (tt_stack_mark(role).len == 0 && !tt_is_placed(role) && !is_tenant(checker)) {
        return TT_OK;
    }
    checker->is_stored = true;
    checker->check_count = 0;
    if (yyjson_is_obj(yyjson_obj_get(role, "aggregationRule"))) {
        return check_everything(checker);
    }
    return tt_json_iequal(stored, rules) ? TT_OK : check_rules(checker, stored);
}

/* Admits a role. `is_update` is false for a Stack, which must be able to repair its own role. */
static int admit_role(struct checker *checker, const struct tt_object *object, bool is_update)
{
    struct tt_admission *admission = checker->admission;
    yyjson_mut_val *aggregation = yyjson_mut_obj_get(object->root, "aggregationRule");
    yyjson_mut_val *rules = yyjson_mut_obj_get(object->root, "rules");
    TT_AUTO_BUF struct tt_buf text = {0};
    yyjson_doc *doc = NULL;
    checker->ns = tt_object_namespace(object);
    if (may_escalate(checker)) {
        return TT_OK;
    }
    if (yyjson_mut_is_obj(aggregation)) {
        return check_everything(checker);
    }
    if (!rules) {
        return is_update ? check_stored(checker, NULL) : TT_OK;
    }
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_json_mut_write(&text, rules);
    int r = tt_buf_ok(&text)
                ? tt_json_read(admission->arena, tt_buf_view(&text), &doc, checker->err)
                : TT_FAIL(checker->err, TT_ETOOLARGE, "the request is too large");
    if (r == TT_OK) {
        r = check_rules(checker, yyjson_doc_get_root(doc));
    }
    return r != TT_OK || !is_update ? r : check_stored(checker, yyjson_doc_get_root(doc));
}

/* ---- bindings ---- */

static bool check_part(void *ctx, const struct tt_rbac_grant *grant)
{
    struct checker *checker = ctx;
    const struct tt_item *part = grant->part ? grant->part : grant->role;
    yyjson_doc *doc = NULL;
    if (!admission_rely_on_grant(checker->admission, grant)) {
        checker->code =
            forbid(checker, "its role aggregates too many roles: obtain the verb bind on it");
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
    size_t bytes, rules, entries;
};
struct totals {
    struct tt_arena *scratch; /* borrowed */
    struct tt_str key;        /* of the object being written */
    bool has_rules;           /* Roles are being counted */
    struct usage all, own;    /* of the namespace, and of the stored object at `key` */
};

/* Returns the usage of a stored or encoded object. An unreadable Role has no rules. */
static struct usage usage_in(struct tt_arena *scratch, struct tt_str text, bool is_role)
{
    struct usage usage = {.bytes = text.len};
    yyjson_doc *doc = NULL;
    tt_arena_reset(scratch);
    if (!is_role || tt_json_read(scratch, text, &doc, NULL) != TT_OK) {
        return usage;
    }
    size_t i, n;
    yyjson_val *rule;
    yyjson_arr_foreach(yyjson_obj_get(yyjson_doc_get_root(doc), "rules"), i, n, rule)
    {
        usage.rules++;
        usage.entries += count_of(rule, "verbs") + count_of(rule, "apiGroups") +
                         count_of(rule, "resources") + count_of(rule, "resourceNames");
    }
    usage.rules += usage.rules == 0;
    return usage;
}

static struct usage sum_of(struct usage a, struct usage b)
{
    return (struct usage){a.bytes + b.bytes, a.rules + b.rules, a.entries + b.entries};
}

static int count_item(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct totals *totals = ctx;
    const struct usage usage = usage_in(totals->scratch, item->value.bytes, totals->has_rules);
    (void)err; /* it cannot fail */
    totals->all = sum_of(totals->all, usage);
    if (tt_str_eq(item->key, totals->key)) {
        totals->own = usage;
    }
    return TT_OK;
}

static struct usage usage_of(struct tt_arena *scratch, const struct tt_object *object)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 2 * TT_OBJECT_SIZE_MAX);
    tt_json_mut_write(&text, object->root);
    return tt_buf_ok(&text)
               ? usage_in(scratch, tt_buf_view(&text), tt_str_eq_c(object->kind->plural, "roles"))
               : (struct usage){.bytes = 2 * TT_OBJECT_SIZE_MAX + 1};
}

static size_t growth_of(size_t before, size_t after)
{
    return after > before ? after - before : 0;
}

static bool is_beyond_limits(struct usage all, struct usage growth)
{
    return (growth.bytes > 0 && all.bytes + growth.bytes > (size_t)NAMESPACE_MIB_MAX << 20) ||
           (growth.rules > 0 && all.rules + growth.rules > NAMESPACE_RULES_MAX) ||
           (growth.entries > 0 && all.entries + growth.entries > NAMESPACE_ENTRIES_MAX);
}

#define GROWTH_ROWS "t/rbac-growth/"

/* Returns the transaction's write of a growth row, or NULL. */
static const struct tt_txn_op *growth_op(const struct tt_admission *admission)
{
    for (size_t i = 0; i < admission->extra_op_count; i++) {
        if (tt_str_starts(admission->extra_ops[i].key, TT_STR(GROWTH_ROWS))) {
            return &admission->extra_ops[i];
        }
    }
    return NULL;
}

/* Writes the namespace's growth row, so that concurrent writes conflict and are checked again. A
 * reconcile pass admits several objects for one transaction, so the row holds their growth so far,
 * which is added to *all. A transaction has one such row, for the first namespace that it grows. */
static int reserve(struct checker *checker, struct usage growth, struct usage *all)
{
    struct tt_admission *admission = checker->admission;
    const struct tt_txn_op *earlier = growth_op(admission);
    const char *key = tt_arena_printf(admission->arena, GROWTH_ROWS "%.*s",
                                      TT_STR_ARG(tt_object_namespace(checker->object)));
    if (key != NULL && earlier != NULL &&
        (admission->subject != NULL || !tt_str_eq_c(earlier->key, key))) {
        return TT_OK;
    }
    uint64_t counts[3] = {0};
    struct tt_str rest = earlier != NULL ? earlier->value.bytes : TT_STR(""), word;
    for (size_t i = 0; i < 3 && tt_str_cut(&rest, ' ', &word); i++) {
        (void)tt_str_to_u64(word, &counts[i]); /* written below */
    }
    const struct usage pending = {counts[0], counts[1], counts[2]}, total = sum_of(pending, growth);
    *all = sum_of(*all, pending);
    const char *text =
        tt_arena_printf(admission->arena, "%zu %zu %zu ", total.bytes, total.rules, total.entries);
    if (key == NULL || text == NULL) {
        return TT_TOO_LARGE(checker->err, "the request");
    }
    const struct tt_txn_op put = {.kind = TT_OP_PUT,
                                  .key = tt_str_c(key),
                                  .value = {.codec = TT_CODEC_RECORD, .bytes = tt_str_c(text)}};
    return tt_admission_add_op(admission, &put, checker->err);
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
        return forbid(checker, "the request has too many roles and bindings: split it");
    }
    int r = admission_each(admission, &all, count_item, &totals, checker->err);
    admission->grant_work += admission->subject != NULL ? totals.all.bytes / BYTES_PER_WORK : 0;
    all.resource = TT_STR("rolebindings");
    totals.has_rules = false;
    if (r == TT_OK) {
        r = admission_each(admission, &all, count_item, &totals, checker->err);
    }
    if (r != TT_OK) {
        return r;
    }
    checker->check_work = totals.all.rules > CHECK_WORK_MIN ? totals.all.rules : CHECK_WORK_MIN;
    if (checker->ignores_limits) {
        return TT_OK;
    }
    const struct usage before = old != NULL ? usage_of(scratch, old) : totals.own;
    const struct usage after = usage_of(scratch, checker->object);
    const struct usage growth = {growth_of(before.bytes, after.bytes),
                                 growth_of(before.rules, after.rules),
                                 growth_of(before.entries, after.entries)};
    r = growth.bytes + growth.rules + growth.entries > 0 ? reserve(checker, growth, &totals.all)
                                                         : TT_OK;
    if (r == TT_OK && is_beyond_limits(totals.all, growth)) {
        return TT_FAIL(checker->err, TT_EFORBIDDEN,
                       "%s is forbidden: the Roles and RoleBindings of a namespace are limited to "
                       "%d MiB and %d rules with %d entries: delete unused ones, or bind groups "
                       "and ClusterRoles",
                       admission_title(checker->object, admission->arena), NAMESPACE_MIB_MAX,
                       NAMESPACE_RULES_MAX, NAMESPACE_ENTRIES_MAX);
    }
    return r;
}

/* Reports whether the write changes the grant, or the labels by which Placements select it. */
static bool changes_grant(const struct tt_object *object, const struct tt_object *old)
{
    static const char *const fields[] = {"rules", "roleRef", "subjects", "metadata.labels"};
    bool is_changed = old == NULL;
    for (size_t i = 0; !is_changed && i < sizeof fields / sizeof fields[0]; i++) {
        is_changed = !tt_json_equal(tt_json_mut_get(old->root, fields[i]),
                                    tt_json_mut_get(object->root, fields[i]));
    }
    return is_changed;
}

size_t *admission_grant_work_in(const struct tt_deputy *deputy, struct tt_str ns)
{
    size_t *work = deputy->grant_work != NULL ? tt_map_get(deputy->grant_work, ns) : NULL;
    if (deputy->grant_work != NULL && work == NULL) {
        work = tt_xcalloc(1, sizeof *work);
        if (tt_map_set(deputy->grant_work, ns, work, NULL) != TT_OK) {
            tt_free(TT_TAKE(work));
        }
    }
    return work;
}

/* Admits a controller's write. A Stack's grant in another namespace is checked as the Stack's
 * identity, because admission_reauthorize_grant may have deferred that check. */
static int admit_controller(struct checker *checker, const struct tt_object *old)
{
    struct tt_admission *admission = checker->admission;
    const struct tt_deputy *deputy = admission->deputy;
    if (deputy == NULL || deputy->rbac == NULL || deputy->stack_name.len == 0 ||
        checker->ref.ns.len == 0 || tt_str_eq(checker->ref.ns, deputy->stack_ns) ||
        !changes_grant(checker->object, old)) {
        return TT_OK;
    }
    const size_t compare_count = admission->compare_count;
    size_t *work = admission_grant_work_in(deputy, checker->ref.ns);
    admission->grant_work = work != NULL ? *work : 0;
    admission->subject = &deputy->subject;
    admission->rbac = deputy->rbac;
    int r = is_role_resource(checker->ref.resource) ? admit_role(checker, checker->object, false)
                                                    : admit_binding(checker, checker->object);
    admission->subject = NULL;
    /* A tenant can add more granting rows than a pass can compare. */
    admission->compare_count = compare_count;
    if (work != NULL) {
        *work = admission->grant_work;
    }
    /* The controller would take TT_ENOTFOUND for the concurrent deletion of the binding. */
    return r == TT_ENOTFOUND ? forbid(checker, "its role does not exist") : r;
}

/* Admits a write. The writer grants all rules, including those that `old` already has. */
static int admit(struct tt_admission *admission, const struct tt_object *object,
                 const struct tt_object *old, bool ignores_limits, struct tt_err *err)
{
    struct tt_err own;
    tt_err_init(&own);
    struct checker checker = {.admission = admission,
                              .object = object,
                              .ref = admission_ref(object),
                              .check_work = CHECK_WORK_MIN,
                              .ignores_limits = ignores_limits,
                              .err = err ? err : &own};
    bool is_exempt = admission->subject != NULL && !tt_auth_uses_rbac(admission->subject);
    int r = tt_object_namespace(object).len > 0 && !is_exempt ? check_limits(&checker, old) : TT_OK;
    if (r != TT_OK || !admission->subject) {
        return r != TT_OK ? r : admit_controller(&checker, old);
    }
    return is_role_resource(object->kind->plural) ? admit_role(&checker, object, old != NULL)
                                                  : admit_binding(&checker, object);
}

int admission_authorize_grant(struct tt_admission *admission, const struct tt_object *object,
                              struct tt_err *err)
{
    return admit(admission, object, NULL, true, err);
}

int admission_reauthorize_grant(struct tt_admission *admission, const struct tt_object *object,
                                size_t *work, struct tt_err *err)
{
    if (*work > WORK_MAX ||
        tt_str_eq_c(tt_json_mut_get_str(object->root, "roleRef.kind"), "Role")) {
        return TT_OK;
    }
    struct tt_err why;
    tt_err_init(&why);
    const size_t other_work = admission->grant_work;
    admission->grant_work = *work;
    int r = admit(admission, object, NULL, true, &why);
    *work = admission->grant_work;
    admission->grant_work = other_work;
    return r == TT_OK || *work > WORK_MAX ? TT_OK : TT_FAIL(err, r, "%s", tt_err_cause(&why));
}

static int rbac_update(struct tt_admission *admission, struct tt_object *object,
                       const struct tt_object *old, struct tt_err *err)
{
    return admit(admission, object, old, false, err);
}

static int rbac_create(struct tt_admission *admission, struct tt_object *object, struct tt_err *err)
{
    return rbac_update(admission, object, NULL, err);
}

int admission_authorize_role_removal(struct tt_admission *admission,
                                     const struct tt_object_ref *ref, struct tt_err *err)
{
    struct tt_err own;
    tt_err_init(&own);
    struct checker checker = {.admission = admission,
                              .ref = *ref,
                              .ns = ref->ns,
                              .check_work = NAMESPACE_RULES_MAX,
                              .err = err ? err : &own};
    return admission->subject == NULL || !is_role_resource(ref->resource) || may_escalate(&checker)
               ? TT_OK
               : check_stored(&checker, NULL);
}

bool admission_holds_role(struct tt_admission *admission, const struct tt_item *role,
                          struct tt_str ns)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_doc *doc = NULL;
    struct checker checker = {
        .admission = admission, .ns = ns, .check_work = NAMESPACE_RULES_MAX, .ignores_paths = true};
    return tt_key_parse(role->key, &checker.ref) &&
           tt_json_read(scratch, role->value.bytes, &doc, NULL) == TT_OK &&
           check_rules(&checker, yyjson_obj_get(yyjson_doc_get_root(doc), "rules")) == TT_OK;
}

const struct tt_admission_plugin admission_roles_plugin = {
    .name = "RoleEscalation",
    .resources = {ADMISSION_RESOURCE(TT_RBAC_GROUP, "roles"),
                  ADMISSION_RESOURCE(TT_RBAC_GROUP, "rolebindings"),
                  ADMISSION_RESOURCE(TT_RBAC_GROUP, "clusterroles"),
                  ADMISSION_RESOURCE(TT_RBAC_GROUP, "clusterrolebindings")},
    .on_create = rbac_create,
    .on_update = rbac_update,
    .check_unused = admission_authorize_role_removal,
};
