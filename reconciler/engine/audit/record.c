/* Every write, read and action of a pass gets an event, or the pass fails. The events must fit the
 * part of a transaction that the writes leave free, so changed fields and failed validations are
 * included only in the space that the rest of the events does not need. */
#include "reconciler/engine/audit/record.h"

#include <stdio.h>

#include "api/admission/deputy.h"
#include "api/admission/policy/audit.h"
#include "model/audit/changes.h"
#include "model/audit/secrets.h"
#include "model/object/strategy.h"
#include "store/audit.h"

enum {
    READS_MAX = 64,
    EVENT_FIXED_SIZE = 64, /* numbers, lengths, the verb and the API */
    WITH_CHANGES_SIZE_MAX = 96 << 10,
    EVENTS_SIZE_MAX = 128 << 10,
};
#define SECRETS "o/core/secrets/"

struct tt_pass_read {
    struct tt_pass_read *next;
    struct tt_str key;  /* SECRETS alone: too many to name */
    struct tt_str user; /* "": the controller itself */
    const char *verb;   /* of an action; NULL for a read */
    struct tt_str detail;
};

static struct tt_str keep(struct tt_pass *pass, struct tt_str text)
{
    return text.len > 0 ? tt_str_c(tt_arena_strndup(pass->arena, text.ptr, text.len)) : TT_STR("");
}

static struct tt_str user_of(const struct tt_deputy *deputy)
{
    return deputy != NULL ? deputy->subject.user : TT_STR("");
}

struct tt_str pass_audit_user(struct tt_pass *pass)
{
    return keep(pass, user_of(pass->deputy));
}

/* Reports whether `read` already records that `user` reads `key`. A read on behalf of a user
 * implies that the controller reads the Secret. */
static bool covers(const struct tt_pass_read *read, struct tt_str key, struct tt_str user)
{
    return read->verb == NULL && tt_str_eq(read->key, key) &&
           (user.len == 0 || tt_str_eq(read->user, user));
}

static void add_read(struct tt_pass *pass, struct tt_str key, struct tt_str user)
{
    struct tt_pass_read **link = &pass->reads;
    for (size_t count = 1; *link != NULL; link = &(*link)->next, count++) {
        if (covers(*link, key, user) ||
            count > TT_AUDIT_EVENTS_MAX) { /* the latter fails the pass */
            return;
        }
        key = count == READS_MAX ? TT_STR(SECRETS) : key;
    }
    *link = tt_arena_alloc(pass->arena, sizeof **link); /* a full arena also fails the writes */
    if (*link != NULL) {
        **link = (struct tt_pass_read){.key = keep(pass, key), .user = keep(pass, user)};
    }
}

void tt_pass_audit_read(struct tt_pass *pass, struct tt_str key)
{
    if (tt_str_starts(key, TT_STR(SECRETS))) {
        add_read(pass, key, user_of(pass->deputy));
    }
}

void tt_pass_audit_secret(struct tt_pass *pass, struct tt_str ns, struct tt_str name,
                          struct tt_str user)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), ns, name};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (tt_key_object(&key, &ref, NULL) == TT_OK &&
        tt_version_get(pass->version, tt_buf_view(&key)) != NULL) {
        add_read(pass, tt_buf_view(&key), user);
    }
}

bool tt_pass_audit_save(const struct tt_pass *pass, struct tt_arena *arena,
                        struct tt_pass_read **ret_reads)
{
    *ret_reads = NULL;
    for (const struct tt_pass_read *read = pass->reads; read != NULL; read = read->next) {
        if (read->verb != NULL) {
            continue;
        }
        struct tt_pass_read *copy = tt_arena_alloc(arena, sizeof *copy);
        const char *key = tt_arena_printf(arena, "%.*s", TT_STR_ARG(read->key));
        const char *user = tt_arena_printf(arena, "%.*s", TT_STR_ARG(read->user));
        if (copy == NULL || key == NULL || user == NULL) {
            return false;
        }
        *copy = (struct tt_pass_read){.key = tt_str_c(key), .user = tt_str_c(user)};
        *ret_reads = copy;
        ret_reads = &copy->next;
    }
    return true;
}

static void add_action(struct tt_pass *pass, const char *verb, struct tt_str key,
                       struct tt_str user, struct tt_str detail)
{
    struct tt_pass_read *action = tt_arena_alloc(pass->arena, sizeof *action);
    if (action != NULL) { /* a full arena also fails the writes */
        *action = (struct tt_pass_read){.next = pass->reads,
                                        .key = keep(pass, key),
                                        .user = keep(pass, user),
                                        .verb = verb,
                                        .detail = detail};
        pass->reads = action;
    }
}

void tt_pass_audit_restore(struct tt_pass *pass, const struct tt_pass_read *reads)
{
    for (; reads != NULL; reads = reads->next) {
        if (reads->verb != NULL) {
            add_action(pass, reads->verb, reads->key, reads->user, keep(pass, reads->detail));
        } else if (reads->key.len > 0) { /* a full arena leaves it empty */
            add_read(pass, reads->key, reads->user);
        }
    }
}

void tt_pass_audit_action(struct tt_pass *pass, const char *verb, struct tt_str key,
                          const char *detail)
{
    add_action(pass, verb, key, user_of(pass->deputy), tt_str_c(detail));
}

static void on_effect_secret(void *ctx, struct tt_str ns, struct tt_str name)
{
    struct tt_pass *pass = ctx;
    tt_pass_audit_secret(pass, ns, name, user_of(pass->deputy));
}

void pass_audit_effect(struct tt_pass *pass, const struct tt_view *about, yyjson_val *request)
{
    tt_request_secrets(request, about->ref.ns, on_effect_secret, pass);
}

/* Appends the fields that `write` changes. Returns false if it is not an update, or if the old
 * object cannot be read. Decrypts only for a write on a user's behalf. */
static bool write_changes(const struct tt_pass *pass, const struct tt_pass_write *write,
                          struct tt_buf *out)
{
    const struct tt_item *old = write->kind == TT_OP_PUT && write->mod_revision > 0
                                    ? tt_version_get(pass->version, write->key)
                                    : NULL;
    struct tt_changes_input input = {.after = write->json};
    if (old == NULL || tt_str_starts(write->key, TT_STR("o/core/events/"))) {
        return old != NULL;
    }
    struct tt_object_ref ref;
    input.hides_values =
        !tt_key_parse(write->key, &ref) || tt_strategy_of(ref.group, ref.resource)->is_encrypted;
    bool needs_diff =
        !input.hides_values || write->user.len > 0 || tt_str_starts(write->key, TT_STR(SECRETS));
    if (!needs_diff || !tt_item_json(pass->seal, old, pass->arena, &input.before)) {
        return false;
    }
    tt_changes_write(out, &input);
    return true;
}

static struct tt_str take_validations(const struct tt_pass *pass, struct tt_str key)
{
    return tt_policy_audit_take(pass->reviews, &key, TT_AUDIT_TEXT_SIZE_MAX);
}

static struct tt_str verb_of(const struct tt_pass_write *write)
{
    return write->kind == TT_OP_DELETE ? TT_STR("delete")
           : write->mod_revision == 0  ? TT_STR("create")
                                       : TT_STR("update");
}

static struct tt_str verb_of_read(const struct tt_pass_read *read)
{
    return read->verb != NULL                      ? tt_str_c(read->verb)
           : tt_str_eq(read->key, TT_STR(SECRETS)) ? TT_STR("list")
                                                   : TT_STR("get");
}

/* Appends copies of `event` for the failed validations that did not fit their write's event. */
static void append_validations(const struct tt_pass *pass, struct tt_audit_event event,
                               struct tt_buf *events)
{
    for (size_t i = 0; i < pass->write_count; i++) {
        const struct tt_pass_write *write = &pass->writes[i];
        while (events->len < EVENTS_SIZE_MAX &&
               (event.detail = take_validations(pass, write->key)).len > 0) {
            event.verb = verb_of(write);
            event.key = write->key;
            event.on_behalf_of = write->user;
            event.is_system = write->user.len == 0;
            tt_audit_event_encode(events, &event);
        }
    }
}

/* Returns an upper bound of the size of an event without its detail and changed fields. */
static size_t event_size(const struct tt_audit_event *base, struct tt_str key, struct tt_str user)
{
    return EVENT_FIXED_SIZE + base->user.len + base->owner.len + key.len + user.len;
}

static bool is_object(const struct tt_pass_write *write)
{
    return tt_str_starts(write->key, TT_STR("o/"));
}

/* Returns the number of events that the pass requires, and stores their size in *ret_size. */
static size_t count_required(const struct tt_pass *pass, const struct tt_audit_event *base,
                             size_t *ret_size)
{
    size_t count = 0;
    *ret_size = 0;
    for (size_t i = 0; i < pass->write_count; i++) {
        const struct tt_pass_write *write = &pass->writes[i];
        if (is_object(write)) {
            count++;
            *ret_size += event_size(base, write->key, write->user);
        }
    }
    for (const struct tt_pass_read *read = pass->reads; read != NULL; read = read->next) {
        count++;
        *ret_size += event_size(base, read->key, read->user) + read->detail.len;
    }
    return count;
}

/* Appends a copy of `event` for each object write. `size` is that of the required events. */
static void append_writes(const struct tt_pass *pass, struct tt_audit_event event, size_t size,
                          struct tt_buf *events)
{
    TT_AUTO_BUF struct tt_buf changes;
    tt_buf_init(&changes, TT_CHANGES_BUFFER_SIZE);
    for (size_t i = 0; i < pass->write_count; i++) {
        const struct tt_pass_write *write = &pass->writes[i];
        if (!is_object(write)) {
            continue;
        }
        bool has_room = size < WITH_CHANGES_SIZE_MAX;
        tt_buf_reset(&changes);
        /* A status write is attributed to the controller, not to a user. */
        bool is_report = (has_room || write->user.len > 0) &&
                         write_changes(pass, write, &changes) && changes.len == 0;
        event.verb = verb_of(write);
        event.detail = size < EVENTS_SIZE_MAX ? take_validations(pass, write->key) : TT_STR("");
        event.key = write->key;
        event.on_behalf_of = write->user;
        event.diff = has_room ? tt_buf_view(&changes) : TT_STR("");
        event.is_system = write->user.len == 0 || is_report;
        size += event.detail.len + event.diff.len;
        tt_audit_event_encode(events, &event);
    }
}

int pass_audit_encode(const struct tt_pass *pass, struct tt_buf *events, struct tt_err *err)
{
    char user[128];
    size_t size;
    if (!tt_audit_is_enabled(pass->version)) {
        return TT_OK;
    }
    /* Truncation is harmless. */
    (void)snprintf(user, sizeof user, "system:controller:%s",
                   pass->controller != NULL ? pass->controller : "events");
    struct tt_audit_event event = {
        .user = tt_str_c(user), .api = TT_STR("controller"), .owner = tt_utf8_head(pass->key, 320)};
    if (count_required(pass, &event, &size) > TT_AUDIT_EVENTS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the pass requires more than %d audit records: it reads Secrets on behalf "
                       "of too many users",
                       TT_AUDIT_EVENTS_MAX);
    }
    append_writes(pass, event, size, events);
    for (const struct tt_pass_read *read = pass->reads; read != NULL; read = read->next) {
        event.verb = verb_of_read(read);
        event.detail = read->detail;
        event.key = read->key;
        event.on_behalf_of = read->user;
        event.is_system = read->user.len == 0;
        tt_audit_event_encode(events, &event);
    }
    append_validations(pass, event, events); /* last, so that they cannot displace a read */
    return TT_OK;
}
