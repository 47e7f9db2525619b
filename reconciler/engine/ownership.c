/* Selectors are not kept: an orphan that appears wakes every adopter of its namespace, and each
 * looks for itself. Orphans that only change their status wake nobody. */
#include "reconciler/engine/ownership.h"

#include "reconciler/engine/index.h"
#include "reconciler/engine/observer.h"

enum { KEYS_MAX = 1 << 22, TERM_SIZE = 256 };

struct tt_ownership {
    const char *kind;       /* static */
    struct tt_index *owned; /* from an adopter's uid, or "/<namespace>" for none, to objects */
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

/* What decides who controls an object, or may. */
struct claim {
    char term[TERM_SIZE]; /* in `owned`; "": there is no object, or it is another kind's */
    uint64_t labels;      /* a hash of them; 0: somebody controls it */
};

/* Reads it of an object, whose controller is looked at. */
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
            (void)snprintf(ret_claim->term, TERM_SIZE, "%.*s", TT_STR_ARG(uid)); /* is shorter */
            tt_observe_object(observer, view.ref.ns, name);
        }
        return;
    }
    TT_AUTO_BUF struct tt_buf labels;
    tt_buf_init(&labels, TT_OBJECT_SIZE_MAX);
    tt_json_write(&labels, tt_json_get(view.root, "metadata.labels"));
    ret_claim->labels = tt_str_hash(tt_buf_view(&labels)) | 1;
    (void)snprintf(ret_claim->term, TERM_SIZE, "/%.*s", TT_STR_ARG(view.ref.ns)); /* 63 at most */
}

/* Most changes are of a status: they concern the controller there is, if it is one of these. */
static bool keeps_claim(const struct tt_ownership *ownership, const struct tt_change *change,
                        struct tt_observer *observer)
{
    const struct tt_str owners = TT_STR("ownerReferences");
    if (tt_observe_same_metadata(observer, change->prev, change->item) &&
        tt_observe_metadata(observer, change->item, &owners, 1) == 0) {
        return true; /* without parsing either */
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

/* Of one tt_ownership_each. */
struct visit {
    struct tt_pass *pass; /* borrowed */
    /* as given */
    int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err);
    void *ctx;          /* of each */
    struct tt_err *err; /* borrowed */
    int result;         /* of the first that did not return TT_OK */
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
    char orphans[TERM_SIZE];
    (void)snprintf(orphans, sizeof orphans, "/%.*s", TT_STR_ARG(owner->ref.ns)); /* as above */
    tt_index_each(ownership->owned, tt_view_uid(owner), visit_key, &visit);
    tt_index_each(ownership->owned, tt_str_c(orphans), visit_key, &visit);
    return visit.result;
}
