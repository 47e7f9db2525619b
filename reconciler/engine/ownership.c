/* The index does not store selectors. A new orphan enqueues every potential owner in its namespace,
 * and each evaluates its own selector. A status-only change of an orphan enqueues nothing. */
#include "reconciler/engine/ownership.h"

#include "base/siphash.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/observer.h"

enum { KEYS_MAX = 1 << 22, TERM_SIZE = 256 };

struct tt_ownership {
    const char *kind;       /* static */
    struct tt_index *owned; /* "<namespace>/<owner uid>", or "<namespace>" for orphans, to keys */
};

struct tt_ownership *tt_ownership_new(const char *kind)
{
    struct tt_ownership *ownership = TT_NEW(struct tt_ownership);
    ownership->kind = kind;
    ownership->owned = tt_index_new("controlled", KEYS_MAX);
    return ownership;
}

void tt_ownership_free(struct tt_ownership *ownership)
{
    if (ownership != NULL) {
        tt_index_free(ownership->owned);
        tt_free(ownership);
    }
}

/* The fields that determine which owner controls an object or may adopt it. */
struct claim {
    char term[TERM_SIZE]; /* in `owned`; "": no object, or another kind owns it */
    uint64_t labels;      /* hash of an orphan's labels; 0: not an orphan */
};

/* Writes the term of the objects in `ns` that name the controller `uid`, or of its orphans if `uid`
 * is NULL. The namespace is part of every term, because a tenant can write any uid in an owner
 * reference. Only a uid that no owner has can be truncated. */
static void write_term(char term[TERM_SIZE], struct tt_str ns, const struct tt_str *uid)
{
    if (uid != NULL) {
        (void)snprintf(term, TERM_SIZE, "%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(*uid));
    } else {
        (void)snprintf(term, TERM_SIZE, "%.*s", TT_STR_ARG(ns));
    }
}

/* Reads the claim of an object and enqueues its controller owner, if that is of the indexed
 * kind. */
static void read_claim(const struct tt_ownership *ownership, struct tt_observer *observer,
                       const struct tt_item *item, struct claim *ret_claim)
{
    struct tt_view view;
    struct tt_str kind;
    struct tt_str name;
    struct tt_str uid;
    *ret_claim = (struct claim){.labels = 0};
    if (!tt_observe_view(observer, item, &view)) {
        return;
    }
    if (tt_view_controller(&view, &kind, &name, &uid)) {
        if (tt_str_eq_c(kind, ownership->kind)) {
            write_term(ret_claim->term, view.ref.ns, &uid);
            tt_observe_object(observer, view.ref.ns, name);
        }
        return;
    }
    TT_AUTO_BUF struct tt_buf labels;
    tt_buf_init(&labels, TT_OBJECT_SIZE_MAX);
    tt_json_write(&labels, tt_json_get(view.root, "metadata.labels"));
    ret_claim->labels = tt_keyed_hash(tt_buf_view(&labels)) | 1;
    write_term(ret_claim->term, view.ref.ns, NULL);
}

/* Reports whether a change leaves the owners and labels unchanged, as status updates do. If so,
 * enqueues the current owner if it is of the indexed kind. */
static bool keeps_claim(const struct tt_ownership *ownership, const struct tt_change *change,
                        struct tt_observer *observer)
{
    const struct tt_str owners = TT_STR("ownerReferences");
    if (tt_observe_same_metadata(observer, change->prev, change->item) &&
        tt_observe_metadata(observer, change->item, &owners, 1) == 0) {
        return true; /* an orphan; neither side was parsed */
    }
    struct tt_view before;
    struct tt_view now;
    struct tt_str kind;
    struct tt_str name;
    struct tt_str uid;
    if (!tt_observe_view(observer, change->prev, &before) ||
        !tt_observe_view(observer, change->item, &now) ||
        !tt_view_has_same(&before, &now, "metadata.ownerReferences") ||
        !tt_view_has_same(&before, &now, "metadata.labels")) {
        return false;
    }
    if (tt_view_controller(&now, &kind, &name, &uid) && tt_str_eq_c(kind, ownership->kind)) {
        tt_observe_object(observer, now.ref.ns, name);
    }
    return true;
}

bool tt_ownership_observe(struct tt_ownership *ownership, const struct tt_change *change,
                          struct tt_observer *observer)
{
    if (keeps_claim(ownership, change, observer)) {
        return false;
    }
    struct claim before;
    struct claim now;
    struct tt_str key = change->item != NULL ? change->item->key : change->prev->key;
    read_claim(ownership, observer, change->prev, &before);
    read_claim(ownership, observer, change->item, &now);
    if (strcmp(before.term, now.term) != 0) {
        tt_index_remove(ownership->owned, tt_str_c(before.term), key);
        tt_index_add(ownership->owned, tt_str_c(now.term), key);
    }
    return now.labels != 0 && now.labels != before.labels;
}

/* The state of one tt_ownership_each call. */
struct visit {
    struct tt_pass *pass; /* borrowed */
    int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err);
    void *ctx;
    struct tt_err *err; /* borrowed */
    int result;         /* the first error */
};

static void visit_key(void *ctx, struct tt_str key)
{
    struct visit *visit = ctx;
    const struct tt_item *item = tt_version_get(visit->pass->version, key);
    struct tt_view view;
    if (visit->result != TT_OK || item == NULL) {
        return;
    }
    visit->result = tt_pass_peek(visit->pass, item, &view, visit->err);
    if (visit->result == TT_OK) {
        visit->result = visit->each(visit->ctx, &view, visit->err);
    }
}

int tt_ownership_each(const struct tt_ownership *ownership, struct tt_pass *pass,
                      const struct tt_view *owner,
                      int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err),
                      void *ctx, struct tt_err *err)
{
    struct visit visit = {.pass = pass, .each = each, .ctx = ctx, .err = err};
    const struct tt_str uid = tt_view_uid(owner);
    char term[TERM_SIZE];
    write_term(term, owner->ref.ns, &uid);
    tt_index_each(ownership->owned, tt_str_c(term), visit_key, &visit);
    write_term(term, owner->ref.ns, NULL);
    tt_index_each(ownership->owned, tt_str_c(term), visit_key, &visit);
    return visit.result;
}
