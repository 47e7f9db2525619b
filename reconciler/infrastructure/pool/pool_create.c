/* Creates and updates a pool's objects. The pool owns each Server, and the Server owns its Software
 * and LoadBalancerBackend, so the garbage collector deletes them with the Server. */
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/pool/pool.h"

/* Builds an object's metadata. If `name` is empty, the name is generated from the pool's. */
static yyjson_mut_val *metadata_of(const struct pool *pool, yyjson_mut_doc *doc, struct tt_str name,
                                   const struct tt_view *owner, const char *owner_kind)
{
    const char *prefix =
        tt_arena_printf(pool->pass->arena, "%.*s-", TT_STR_ARG(pool->view.ref.name));
    yyjson_mut_val *labels = yyjson_mut_obj(doc);
    if (prefix == NULL || labels == NULL ||
        !tt_json_put_str(doc, labels, TT_STR(TT_POOL_LABEL), pool->view.ref.name)) {
        return NULL;
    }
    return TT_JSON_BUILD(
        doc,
        "{name: %?, generateName: %?, labels: %, ownerReferences: [{apiVersion: %, kind: %,"
        " name: %, uid: %, controller: true}]}",
        TT_IN(name), TT_IN(name.len > 0 ? "" : prefix), TT_IN(labels), TT_IN(POOL_GROUP "/v1"),
        TT_IN(owner_kind), TT_IN(owner->ref.name), TT_IN(tt_view_uid(owner)));
}

static int create(const struct pool *pool, const char *group, const char *resource,
                  yyjson_mut_doc *doc, yyjson_mut_val *root, struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = tt_str_c(group), .resource = tt_str_c(resource)};
    if (root == NULL) {
        return TT_TOO_LARGE(err, "an object of the pool");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(pool->pass, tt_pass_kind(pool->pass, &ref), pool->view.ref.ns, doc, err);
}

int pool_create_server(struct pool *pool, struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(pool->pass->arena);
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc, "{metadata: %, spec: %}",
                      TT_IN(metadata_of(pool, doc, TT_STR_NONE, &pool->view, "ServerPool")),
                      TT_IN(pool_best_location(pool)));
    return create(pool, POOL_GROUP, "servers", doc, root, err);
}

static int create_software(struct pool *pool, const struct member *member, struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(pool->pass->arena);
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc, "{metadata: %, spec: %}",
                      TT_IN(metadata_of(pool, doc, member->name, &member->server, "Server")),
                      TT_IN(yyjson_obj_get(pool->spec, "software")));
    if (root == NULL || !tt_json_set_str(doc, root, "spec.server", member->name)) {
        return TT_TOO_LARGE(err, "an object of the pool");
    }
    return create(pool, POOL_GROUP, "software", doc, root, err);
}

static int create_backend(struct pool *pool, const struct member *member, struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(pool->pass->arena);
    yyjson_val *balancer = yyjson_obj_get(pool->spec, "loadBalancer");
    yyjson_mut_val *root = TT_JSON_BUILD(
        doc, "{metadata: %, spec: {loadBalancer: %, address: %, port: %, drainSeconds: %}}",
        TT_IN(metadata_of(pool, doc, member->name, &member->server, "Server")),
        TT_IN(yyjson_obj_get(balancer, "name")), TT_IN(member->address),
        TT_IN(yyjson_obj_get(balancer, "port")), TT_IN(yyjson_obj_get(balancer, "drainSeconds")));
    return create(pool, POOL_GROUP, "loadbalancerbackends", doc, root, err);
}

/* Updates the backend, because a recreated machine may have a new address and the pool a new port.
 * An outdated member keeps its port: the new one applies to its replacement. */
static int update_backend(struct pool *pool, const struct member *member, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(pool->pass, &member->backend, &object, err);
    if (r != TT_OK || tt_view_is_deleting(&member->backend)) {
        return r;
    }
    int64_t port = member->state.is_outdated ? tt_view_i64(&member->backend, "spec.port", 0)
                                             : tt_json_get_i64(pool->spec, "loadBalancer.port", 0);
    int64_t drain_s = tt_json_get_i64(pool->spec, "loadBalancer.drainSeconds", 0);
    if (!tt_json_set_str(object.doc, object.root, "spec.address", member->address) ||
        !tt_json_set(object.doc, object.root, "spec.port", yyjson_mut_sint(object.doc, port)) ||
        !tt_json_set(object.doc, object.root, "spec.drainSeconds",
                     yyjson_mut_sint(object.doc, drain_s))) {
        return TT_TOO_LARGE(err, "an object of the pool");
    }
    return tt_pass_update(pool->pass, &member->backend, &object, TT_PART_MAIN, err);
}

int pool_advance(struct pool *pool, const struct member *member, struct tt_err *err)
{
    if (member->state.step > POOL_LEAVING) {
        return pool_sync_power(pool, member, err);
    }
    int r = pool_sync_software(pool, member, err);
    if (r != TT_OK) {
        return r;
    }
    bool may_join = member->state.step >= POOL_JOINING && member->state.step < POOL_LEAVING;
    /* Never install on a member that has served: that would change all members simultaneously. */
    if (member->state.step == POOL_INSTALLING && member->software.item == NULL) {
        /* Any creator of Servers can name the pool as the owner of another machine (ADR 0901). */
        return member->location != POOL_NO_LOCATION ? create_software(pool, member, err) : TT_OK;
    }
    if (!may_join || yyjson_obj_get(pool->spec, "loadBalancer") == NULL || !pool_has_ip(member)) {
        return TT_OK;
    }
    return member->backend.item == NULL ? create_backend(pool, member, err)
                                        : update_backend(pool, member, err);
}

/* ---- records ---- */

/* Reports whether the member has an IPv4 address, as A records require. */
static bool has_v4(const struct member *member)
{
    return pool_has_ip(member) && tt_str_find(member->address, ':') < 0;
}

/* Lists the addresses of the Serving and Failing members. The list may be empty. */
static yyjson_mut_val *addresses(const struct pool *pool, int64_t excluded, yyjson_mut_doc *doc)
{
    yyjson_mut_val *list = yyjson_mut_arr(doc);
    for (size_t i = 0; list != NULL && i < pool->count; i++) {
        const struct member *member = &pool->members[i];
        bool is_published =
            member->state.step == POOL_SERVING || member->state.step == POOL_FAILING;
        if ((int64_t)i != excluded && is_published && has_v4(member) &&
            !yyjson_mut_arr_add_strncpy(doc, list, member->address.ptr, member->address.len)) {
            return NULL;
        }
    }
    return list;
}

static int create_records(struct pool *pool, int64_t excluded, struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(pool->pass->arena);
    yyjson_mut_val *values = doc != NULL ? addresses(pool, excluded, doc) : NULL;
    if (values != NULL && yyjson_mut_arr_size(values) == 0) {
        return TT_OK; /* no member serves yet */
    }
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc, "{metadata: %, spec: %}",
                      TT_IN(metadata_of(pool, doc, pool->view.ref.name, &pool->view, "ServerPool")),
                      TT_IN(yyjson_obj_get(pool->spec, "records")));
    if (root == NULL || !tt_json_set_str(doc, root, "spec.type", TT_STR("A")) ||
        !tt_json_set(doc, root, "spec.values", values)) {
        return TT_TOO_LARGE(err, "an object of the pool");
    }
    return create(pool, "dns.tutti.dev", "dnsrecordsets", doc, root, err);
}

/* Updates the addresses, but keeps the last one: a server that may recover is better than none. */
static int update_records(struct pool *pool, int64_t excluded, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(pool->pass, &pool->records, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *values = addresses(pool, excluded, object.doc);
    if (values != NULL && yyjson_mut_arr_size(values) == 0) {
        return TT_OK;
    }
    return tt_json_set(object.doc, object.root, "spec.values", values)
               ? tt_pass_update(pool->pass, &pool->records, &object, TT_PART_MAIN, err)
               : TT_TOO_LARGE(err, "an object of the pool");
}

/* Reports whether an immutable field differs. The DNSRecordSet is then deleted, and a later pass
 * recreates it. */
static bool have_records_moved(const struct pool *pool)
{
    static const char *const fields[] = {"server", "aws.hostedZoneId", "zone", "name"};
    yyjson_val *desired = yyjson_obj_get(pool->spec, "records");
    yyjson_val *current = yyjson_obj_get(pool->records.root, "spec");
    bool have_moved = false;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        have_moved |=
            !tt_str_eq(tt_json_get_str(desired, fields[i]), tt_json_get_str(current, fields[i]));
    }
    return have_moved;
}

bool pool_needs_records(const struct pool *pool)
{
    return pool->replicas > 0 && yyjson_obj_get(pool->spec, "records") != NULL;
}

bool pool_keeps_records(const struct pool *pool)
{
    return pool->records.item != NULL && pool_owns(pool, &pool->records) &&
           !tt_view_is_deleting(&pool->records) && pool_needs_records(pool) &&
           !have_records_moved(pool);
}

int pool_sync_records(struct pool *pool, int64_t excluded, struct tt_err *err)
{
    if (pool->records.item == NULL) {
        return pool_needs_records(pool) ? create_records(pool, excluded, err) : TT_OK;
    }
    if (!pool_owns(pool, &pool->records) || tt_view_is_deleting(&pool->records)) {
        return TT_OK;
    }
    return pool_keeps_records(pool) ? update_records(pool, excluded, err)
                                    : tt_pass_delete(pool->pass, &pool->records, -1, err);
}

/* Reports whether the member's address is in `values`: "spec.values" (may be published at any time)
 * or "status.values" (published). */
static bool has_address(const struct pool *pool, const char *values, const struct member *member)
{
    size_t i, count;
    yyjson_val *value;
    yyjson_arr_foreach(tt_json_get(pool->records.root, values), i, count, value)
    {
        if (tt_str_eq(tt_json_str_of(value), member->address)) {
            return true;
        }
    }
    return false;
}

bool pool_is_unpublished(const struct pool *pool, int64_t leaving)
{
    const struct member *member = &pool->members[leaving];
    if (!pool_owns(pool, &pool->records) || !member->state.has_served) {
        return true;
    }
    bool is_live = !tt_view_is_deleting(&pool->records); /* otherwise it never gets the new ones */
    if (is_live && pool_is_stale(&pool->records)) {
        return false; /* a pending write may include the member */
    }
    for (size_t i = 0; is_live && i < pool->count; i++) {
        const struct member *other = &pool->members[i];
        if ((int64_t)i != leaving && other->state.step == POOL_SERVING && has_v4(other) &&
            !has_address(pool, "status.values", other)) {
            return false;
        }
    }
    return !has_address(pool, "spec.values", member) &&
           !has_address(pool, "status.values", member) &&
           tt_view_condition_true(&pool->records, "Ready", NULL);
}

/* There is no wait for a failed member, which serves no clients, or for a pool without records. */
bool pool_may_be_cached(const struct pool *pool, struct member *member)
{
    uint64_t now_ms = pool->pass->now_ms;
    uint64_t ttl_ms = (uint64_t)tt_json_get_i64(pool->spec, "records.ttl", 0) * 1000;
    if (!pool_needs_records(pool) || !has_v4(member) || !member->state.has_served ||
        member->state.step == POOL_FAILED) {
        return false;
    }
    if (member->unpublished_ms == 0) {
        member->unpublished_ms = now_ms;
    }
    if (now_ms >= member->unpublished_ms + ttl_ms) {
        return false;
    }
    pool_requeue(pool, member->unpublished_ms + ttl_ms - now_ms);
    return true;
}
