/* Selectors are not kept: an orphan that appears wakes every adopter of its namespace, and each
 * looks for itself. Orphans that only change their status wake nobody. */
#include "reconciler/containers/workloads/ownership.h"

#include "reconciler/engine/index.h"
#include "reconciler/engine/observer.h"

enum { KEYS_MAX = 1 << 22, TERM_SIZE = 256 };

struct adopters {
    const char *kind; /* static */
    struct tt_index
        *by_ns; /* from a namespace to the keys ("<namespace>/<name>") of its adopters */
    struct tt_index *owned; /* from an adopter's uid, or "/<namespace>" for none, to objects */
};

struct adopters *adopters_new(const char *kind)
{
    struct adopters *adopters = TT_NEW(struct adopters);
    adopters->kind = kind;
    adopters->by_ns = tt_index_new("adopters", KEYS_MAX);
    adopters->owned = tt_index_new("controlled", KEYS_MAX);
    return adopters;
}

void adopters_free(struct adopters *adopters)
{
    if (adopters != NULL) {
        tt_index_free(adopters->by_ns);
        tt_index_free(adopters->owned);
        tt_free(adopters);
    }
}

void adopters_see(struct adopters *adopters, const struct tt_change *change,
                  const struct tt_object_ref *ref, struct tt_observer *observer)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_printf(&key, "%.*s/%.*s", TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
    if (change->item != NULL) {
        tt_index_add(adopters->by_ns, ref->ns, tt_buf_view(&key));
    } else {
        tt_index_remove(adopters->by_ns, ref->ns, tt_buf_view(&key));
    }
    tt_observe_add(observer, tt_buf_view(&key), 0);
}

/* What decides who controls an object, or may. */
struct claim {
    char term[TERM_SIZE]; /* in `owned`; "": there is no object, or it is another kind's */
    uint64_t labels;      /* a hash of them; 0: somebody controls it */
};

/* Reads it of an object, whose controller is looked at. */
static void read_claim(const struct adopters *adopters, struct tt_observer *observer,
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
        if (tt_str_eq_c(kind, adopters->kind)) {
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

static void wake(void *ctx, struct tt_str key)
{
    tt_observe_add(ctx, key, 0);
}

/* Most changes are of a status: they concern the controller there is, if it is one of these. */
static bool keeps_claim(const struct adopters *adopters, const struct tt_change *change,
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
    if (tt_view_controller(&now, &kind, &name, &uid) && tt_str_eq_c(kind, adopters->kind)) {
        tt_observe_object(observer, now.ref.ns, name);
    }
    return true;
}

void adopters_see_owned(struct adopters *adopters, const struct tt_change *change,
                        const struct tt_object_ref *ref, struct tt_observer *observer)
{
    if (keeps_claim(adopters, change, observer)) {
        return;
    }
    struct claim before;
    struct claim now;
    struct tt_str key = change->item != NULL ? change->item->key : change->prev->key;
    read_claim(adopters, observer, change->prev, &before);
    read_claim(adopters, observer, change->item, &now);
    if (strcmp(before.term, now.term) != 0) {
        tt_index_remove(adopters->owned, tt_str_c(before.term), key);
        tt_index_add(adopters->owned, tt_str_c(now.term), key);
    }
    if (now.labels != 0 && now.labels != before.labels) {
        tt_index_each(adopters->by_ns, ref->ns, wake, observer);
    }
}

/* Of one adopters_visit. */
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

int adopters_visit(const struct adopters *adopters, struct tt_pass *pass,
                   const struct tt_view *owner,
                   int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err),
                   void *ctx, struct tt_err *err)
{
    struct visit visit = {.pass = pass, .each = each, .ctx = ctx, .err = err};
    char orphans[TERM_SIZE];
    (void)snprintf(orphans, sizeof orphans, "/%.*s", TT_STR_ARG(owner->ref.ns)); /* as above */
    tt_index_each(adopters->owned, tt_view_uid(owner), visit_key, &visit);
    tt_index_each(adopters->owned, tt_str_c(orphans), visit_key, &visit);
    return visit.result;
}
