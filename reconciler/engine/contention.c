/* A slot remembers the last write of one work queue key to one object: its revision and a
 * fingerprint of the fields that it changed. Computing a fingerprint parses both versions, so it is
 * done only if the key wrote the object several times within seconds and another writer has changed
 * it since.
 *
 * When slots are scarce, a namespace takes them only from itself or from namespaces that hold more,
 * so that one namespace cannot keep the conflicts of others from being detected. */
#include "reconciler/engine/contention.h"

#include <stdio.h>

#include "base/contention.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/siphash.h"
#include "model/object/renames.h"

enum {
    SLOTS = 2048,
    PROBES = 4,
    TENANTS = 1024, /* namespaces are counted by hash, so a few may share a count */
    UNCOMPARED_WRITES = 2,
    MEMBERS_MAX = 1024, /* a larger map is compared as a whole, because lookups are linear */
    FIELD_SIZE = 64,
    CREATION = 1, /* the fingerprint of every creation */
};

struct change {
    uint64_t id;            /* hash of the controller, its key and the object; 0: none */
    uint64_t fingerprint;   /* 0: not a repetition of any write */
    uint32_t tenant;        /* below TENANTS; from the namespace of the object */
    char field[FIELD_SIZE]; /* path of the first changed field; may be truncated */
};
struct slot {
    struct change change;
    uint64_t revision;
    struct tt_contention contention;
    uint32_t write_count; /* up to UNCOMPARED_WRITES */
};
struct tt_contention_table {
    uint32_t held[TENANTS]; /* slots of each tenant */
    struct slot slots[SLOTS];
};
struct contention_writes {
    size_t count;
    struct change changes[]; /* indexed like the writes of the pass */
};

static uint64_t mix(uint64_t hash, uint64_t value)
{
    hash = (hash ^ value) * UINT64_C(0x9e3779b97f4a7c15);
    return (hash ^ (hash >> 32)) + 1;
}

/* ---- fingerprints ---- */

/* Reports whether a metadata field changes with every write, whatever the write is for. */
static bool is_bookkeeping(struct tt_str name)
{
    return tt_str_eq_c(name, "generation") || tt_str_eq_c(name, "managedFields");
}

static uint64_t hash_value(yyjson_val *value)
{
    yyjson_val *key, *member;
    size_t i, n;
    uint64_t hash = value != NULL ? yyjson_get_tag(value) : 0;
    yyjson_obj_foreach(value, i, n, key, member)
    {
        if (!tt_str_eq_c(tt_json_str_of(key), "lastTransitionTime")) {
            hash += mix(tt_keyed_hash(tt_json_str_of(key)), hash_value(member));
        }
    }
    yyjson_arr_foreach(value, i, n, member)
    {
        hash = mix(hash, hash_value(member));
    }
    double number = yyjson_get_num(value);
    uint64_t bits;
    memcpy(&bits, &number, sizeof bits);
    return mix(hash, yyjson_is_str(value) ? tt_keyed_hash(tt_json_str_of(value)) : bits);
}

struct path {
    const struct path *parent; /* NULL at the top level */
    struct tt_str name;
    uint64_t hash;
};

static void write_path(const struct path *path, char field[FIELD_SIZE])
{
    if (path->parent != NULL) {
        write_path(path->parent, field);
    }
    size_t size = strlen(field);
    if (size + 1 < FIELD_SIZE) {
        struct tt_str name = tt_utf8_head(path->name, FIELD_SIZE - size - 2);
        (void)snprintf(field + size, FIELD_SIZE - size, "%s%.*s", size > 0 ? "." : "",
                       TT_STR_ARG(name));
    }
}

static void diff_members(const struct path *path, yyjson_val *old, yyjson_val *new,
                         struct change *change);

/* Adds the path and the new value of each field that differs to the fingerprint. */
static void diff(const struct path *parent, yyjson_val *key, yyjson_val *old, yyjson_val *new,
                 struct change *change)
{
    struct path path = {parent, tt_json_str_of(key), 0};
    path.hash = mix(parent != NULL ? parent->hash : 0, tt_keyed_hash(path.name));
    bool is_skipped = parent == NULL
                          ? tt_str_eq_c(path.name, "status")
                          : parent->parent == NULL && tt_str_eq_c(parent->name, "metadata") &&
                                is_bookkeeping(path.name);
    if (is_skipped) {
        return;
    }
    if (yyjson_is_obj(old) && yyjson_is_obj(new) &&
        yyjson_obj_size(old) + yyjson_obj_size(new) <= MEMBERS_MAX) {
        diff_members(&path, old, new, change);
        return;
    }
    uint64_t hash = hash_value(new);
    if (hash != hash_value(old)) {
        change->fingerprint += mix(path.hash, hash);
        if (change->field[0] == '\0') {
            write_path(&path, change->field);
        }
    }
}

static void diff_members(const struct path *path, yyjson_val *old, yyjson_val *new,
                         struct change *change)
{
    yyjson_val *key, *value;
    size_t i, n;
    yyjson_obj_foreach(new, i, n, key, value)
    {
        diff(path, key, yyjson_obj_getn(old, yyjson_get_str(key), yyjson_get_len(key)), value,
             change);
    }
    yyjson_obj_foreach(old, i, n, key, value)
    {
        if (yyjson_obj_getn(new, yyjson_get_str(key), yyjson_get_len(key)) == NULL) {
            diff(path, key, value, NULL, change);
        }
    }
}

/* Computes the fingerprint of an update. The status counts only if nothing else changes, because
 * a controller's report of a repair may differ each time. */
static void fingerprint_update(struct tt_pass *pass, const struct tt_pass_write *write,
                               struct change *change)
{
    const struct tt_item *item = tt_version_get(pass->version, write->key);
    struct tt_view old;
    yyjson_doc *doc;
    if (item == NULL || tt_pass_peek(pass, item, &old, NULL) != TT_OK || old.root == NULL ||
        yyjson_obj_size(old.root) > MEMBERS_MAX ||
        tt_renames_read(pass->peeked, write->json, &doc, NULL) != TT_OK) {
        return;
    }
    yyjson_val *new = yyjson_doc_get_root(doc);
    yyjson_val *old_status = yyjson_obj_get(old.root, "status");
    diff_members(NULL, old.root, new, change);
    if (change->fingerprint == 0 && yyjson_obj_size(old_status) <= MEMBERS_MAX) {
        const struct path status = {NULL, TT_STR("status"), 0};
        diff_members(&status, old_status, yyjson_obj_get(new, "status"), change);
    }
    if (change->fingerprint != 0) { /* a recreated object needs the same change legitimately */
        change->fingerprint = mix(change->fingerprint, item->create_revision);
    }
}

/* ---- the table ---- */

struct tt_contention_table *contention_table_new(void)
{
    return TT_NEW(struct tt_contention_table);
}

static uint64_t id_of(const struct tt_pass *pass, struct tt_str object)
{
    uint64_t id = tt_keyed_hash(tt_str_c(pass->controller));
    return mix(mix(id, tt_keyed_hash(pass->key)), tt_keyed_hash(object));
}

static struct slot *find(struct tt_contention_table *table, uint64_t id, uint64_t now_ms)
{
    for (size_t i = 0; i < PROBES; i++) {
        struct slot *slot = &table->slots[(id + i) % SLOTS];
        if (slot->change.id == id && now_ms < tt_contention_end_ms(&slot->contention)) {
            return slot;
        }
    }
    return NULL;
}

/* Returns how readily `tenant` may take the slot: the higher the better, or 0 for not at all. */
static uint32_t eviction_rank(const struct tt_contention_table *table, const struct slot *slot,
                              uint32_t tenant, uint64_t now_ms)
{
    if (slot->change.id == 0 || now_ms >= tt_contention_end_ms(&slot->contention)) {
        return UINT32_MAX;
    }
    uint32_t held = table->held[slot->change.tenant];
    if (slot->contention.count == 0) {
        return held >= table->held[tenant] ? SLOTS + held : 0;
    }
    return held > table->held[tenant] + 1 ? held : 0;
}

/* Empties and returns the oldest of the best-ranked slots for `change`, or returns NULL. */
static struct slot *claim(struct tt_contention_table *table, const struct change *change,
                          uint64_t now_ms)
{
    struct slot *best = NULL;
    uint32_t best_rank = 0;
    for (size_t i = 0; i < PROBES; i++) {
        struct slot *slot = &table->slots[(change->id + i) % SLOTS];
        uint32_t rank = eviction_rank(table, slot, change->tenant, now_ms);
        if (rank > best_rank || (best && rank == best_rank && slot->revision < best->revision)) {
            best = slot;
            best_rank = rank;
        }
    }
    if (best != NULL) {
        table->held[best->change.tenant] -= best->change.id != 0;
        table->held[change->tenant]++;
        *best = (struct slot){0};
    }
    return best;
}

uint64_t contention_record(struct tt_contention_table *table,
                           const struct contention_writes *writes, uint64_t revision_first,
                           uint64_t now_ms)
{
    uint64_t until_ms = 0;
    for (size_t i = 0; writes != NULL && i < writes->count; i++) {
        const struct change *change = &writes->changes[i];
        struct slot *slot = change->id != 0 ? find(table, change->id, now_ms) : NULL;
        slot = slot == NULL && change->id != 0 ? claim(table, change, now_ms) : slot;
        if (slot == NULL) {
            continue;
        }
        if (change->fingerprint != 0 && change->fingerprint == slot->change.fingerprint) {
            tt_contention_repeat(&slot->contention, now_ms);
        } else {
            slot->contention = (struct tt_contention){.allowed_ms = now_ms};
        }
        slot->change = *change;
        slot->revision = revision_first + i;
        slot->write_count += slot->write_count < UNCOMPARED_WRITES;
        if (slot->contention.count >= TT_CONTENTION_MIN) {
            until_ms = tt_u64_max(until_ms, tt_contention_end_ms(&slot->contention));
        }
    }
    return until_ms;
}

/* ---- passes ---- */

static struct tt_str describe(struct tt_pass *pass, const struct change *change)
{
    const char *text =
        change->fingerprint == CREATION
            ? "another writer keeps deleting the object"
            : tt_arena_printf(pass->arena, "another writer keeps reverting %s", change->field);
    return tt_str_c(text != NULL ? text : "");
}

static void report(struct tt_pass *pass, const struct tt_object_ref *ref, const struct slot *slot)
{
    struct tt_view view;
    struct tt_str conflict = describe(pass, &slot->change);
    if (tt_pass_get(pass, ref, &view, NULL) == TT_OK) {
        tt_pass_event(pass, &view, TT_EVENT_WARNING, "Contested",
                      "The %s controller has restored this object repeatedly: %.*s",
                      pass->controller, TT_STR_ARG(conflict));
    }
    if (slot->contention.count + 1 == TT_CONTENTION_MIN) {
        TT_LOG(TT_LOG_WARN, "reconciler", "an object is contested",
               TT_F_C("controller", pass->controller), TT_F_STR("resource", ref->resource),
               TT_F_STR("namespace", ref->ns), TT_F_STR("name", ref->name),
               TT_F_STR("conflict", conflict));
    }
}

/* Reports whether delaying the pass affects only one object or namespace, and no deletion. */
static bool may_wait(const struct tt_pass *pass, const struct tt_object_ref *ref)
{
    return !pass->is_essential &&
           (pass->ns.len > 0 || tt_str_eq(pass->key, ref->ns.len > 0 ? ref->ns : ref->name));
}

/* Fills in `change` and returns how long the write must wait. */
static uint64_t review_write(struct tt_pass *pass, const struct tt_pass_write *write,
                             struct change *change)
{
    struct tt_object_ref ref;
    if (!tt_key_parse(write->key, &ref)) {
        return 0; /* an internal row */
    }
    change->id = id_of(pass, write->key);
    change->tenant = (uint32_t)(tt_keyed_hash(ref.ns) % TENANTS);
    const struct slot *slot = find(pass->contention, change->id, pass->monotonic_ms);
    if (write->kind == TT_OP_PUT && write->mod_revision == 0) {
        change->fingerprint = CREATION;
    } else if (write->kind == TT_OP_PUT && slot != NULL && slot->write_count == UNCOMPARED_WRITES &&
               slot->revision != write->mod_revision) {
        fingerprint_update(pass, write, change);
    }
    if (slot == NULL || slot->contention.count + 1 < TT_CONTENTION_MIN ||
        change->fingerprint != slot->change.fingerprint) {
        return 0;
    }
    report(pass, &ref, slot);
    return may_wait(pass, &ref) ? tt_contention_wait_ms(&slot->contention, pass->monotonic_ms) : 0;
}

uint64_t contention_review(struct tt_pass *pass, struct contention_writes **ret_writes)
{
    struct contention_writes *writes =
        tt_xcalloc(1, sizeof *writes + pass->write_count * sizeof writes->changes[0]);
    uint64_t wait_ms = 0;
    for (size_t i = 0; i < pass->write_count; i++) {
        if (pass->writes[i].kind <= TT_OP_DELETE) { /* streams consume no revision */
            struct change *change = &writes->changes[writes->count++];
            wait_ms = tt_u64_max(wait_ms, review_write(pass, &pass->writes[i], change));
        }
    }
    *ret_writes = wait_ms == 0 ? TT_TAKE(writes) : NULL;
    tt_free(writes);
    return wait_ms;
}

struct tt_contested tt_pass_contested(struct tt_pass *pass, const struct tt_object_ref *ref)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    const struct slot *slot = NULL;
    if (pass->contention != NULL && tt_key_object(&key, ref, NULL) == TT_OK) {
        slot = find(pass->contention, id_of(pass, tt_buf_view(&key)), pass->monotonic_ms);
    }
    if (slot == NULL || slot->contention.count < TT_CONTENTION_MIN) {
        return (struct tt_contested){.conflict = TT_STR("")};
    }
    return (struct tt_contested){describe(pass, &slot->change),
                                 tt_contention_wait_ms(&slot->contention, pass->monotonic_ms)};
}
