/* A key has an entry only while objects remain after a review. The entry counts these objects
 * instead of naming them, so its size is constant.
 *
 * Failure: if the list of objects changes during a round, some are reviewed twice, and others wait
 * for the next round. */
#include "reconciler/engine/admission/round.h"

#include "api/admission/review.h"
#include "base/intmath.h"
#include "base/map.h"
#include "reconciler/engine/pass_capacity.h"

enum {
    ENTRIES_MAX = 1400000, /* as many as a controller's queue holds */
    /* Objects per pass that match a webhook. Their calls run concurrently (api/admission/async.c),
     * so a webhook that hangs delays the pass by only one timeout. */
    WEBHOOK_OBJECTS_MAX = 16,
    CONTINUE_MS = 200, /* between the passes of a round */
    BACKOFF_MS_MIN = 2000,
};

struct tt_rounds {
    struct tt_map *by_key; /* owned; struct entry */
    uint64_t backoff_ms_max;
};

struct entry {
    uint64_t inputs;
    size_t skip_count;
    uint32_t seed;
    uint64_t backoff_ms; /* after the last complete round; 0: none is complete */
    uint64_t retry_ms;   /* monotonic start of the next round; 0: this one is incomplete */
};

struct tt_rounds *tt_rounds_new(uint64_t backoff_ms_max)
{
    struct tt_rounds *rounds = TT_NEW(struct tt_rounds);
    rounds->by_key = tt_map_new(ENTRIES_MAX, tt_free);
    rounds->backoff_ms_max = backoff_ms_max;
    return rounds;
}

void tt_rounds_free(struct tt_rounds *rounds)
{
    if (rounds != NULL) {
        tt_map_free(rounds->by_key);
        tt_free(rounds);
    }
}

void tt_rounds_clear(struct tt_rounds *rounds)
{
    tt_map_free(rounds->by_key);
    rounds->by_key = tt_map_new(ENTRIES_MAX, tt_free);
}

static struct entry *find_entry(const struct tt_rounds *rounds, const struct tt_pass *pass)
{
    return tt_map_count(rounds->by_key) > 0 ? tt_map_get(rounds->by_key, pass->key) : NULL;
}

struct tt_round tt_round_begin(struct tt_rounds *rounds, const struct tt_pass *pass,
                               uint64_t inputs)
{
    struct entry *entry = find_entry(rounds, pass);
    if (pass->reviews != NULL && pass->reviews->webhooks != NULL) {
        inputs ^= pass->reviews->webhooks->changed_at;
    }
    if (entry != NULL && entry->inputs != inputs) {
        *entry = (struct entry){.inputs = inputs};
    } else if (entry != NULL && entry->retry_ms != 0 && entry->retry_ms <= pass->monotonic_ms) {
        entry->skip_count = 0;
        entry->retry_ms = 0;
    }
    if (entry == NULL || entry->skip_count == 0) {
        return (struct tt_round){.inputs = inputs, .seed = (uint32_t)pass->replay.seed};
    }
    return (struct tt_round){
        .inputs = inputs, .skip_count = entry->skip_count, .seed = entry->seed};
}

bool tt_pass_is_depleted(const struct tt_pass *pass)
{
    /* Admission returns TT_EBUSY at half of the arena, and the caller builds its object first. */
    bool lacks_memory =
        tt_arena_used(pass->arena) > TT_PASS_ARENA_MAX / 4 && pass_capacity_has_grown(pass);
    return lacks_memory || tt_reviews_is_depleted(pass->reviews) ||
           pass->admission_scanned_size >= TT_ADMISSION_SCANNED_SIZE_MAX;
}

bool tt_round_defer(struct tt_round *round, const struct tt_pass *pass)
{
    if (round->position < round->skip_count) {
        round->position++;
        return true;
    }
    /* A depleted pass that has writes ends with TT_EBUSY instead, and continues immediately. The
     * first object is always reviewed, because another round may have spent the budget. */
    round->is_full |= round->webhook_count == WEBHOOK_OBJECTS_MAX ||
                      (round->position > round->skip_count && pass->write_count == 0 &&
                       tt_pass_is_depleted(pass));
    round->position += !round->is_full;
    return round->is_full;
}

void tt_round_skip(struct tt_round *round)
{
    round->position += !round->is_full;
}

/* Reports whether the rules of a webhook match, and its selectors too if review->old is set. */
static bool matches_any(const struct tt_webhooks *webhooks, struct tt_admission *admission,
                        const struct tt_review *review)
{
    const struct tt_kind *as = NULL;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && as == NULL && i < webhooks->count; i++) {
        struct tt_review_filter filter = webhooks->items[i].filter;
        filter.has_selectors &= review->old != NULL;
        r = tt_filter_match(&filter, admission, review, &as, NULL);
    }
    return as != NULL;
}

/* Reports whether the rules and selectors of a webhook match the deletion of the object. */
static bool matches_webhook(const struct tt_pass *pass, const struct tt_view *view)
{
    const struct tt_webhooks *webhooks = pass->reviews != NULL ? pass->reviews->webhooks : NULL;
    if (webhooks == NULL || webhooks->count == 0 || view->root == NULL) {
        return false;
    }
    struct tt_review_cache cache = {.ns = NULL};
    struct tt_admission admission = {.version = pass->version, .kinds = pass->kinds};
    struct tt_review review = {.operation = TT_REVIEW_DELETE,
                               .kind = tt_pass_kind(pass, &view->ref),
                               .ns = view->ref.ns,
                               .name = view->ref.name,
                               .cache = &cache};
    if (review.kind == NULL || !matches_any(webhooks, &admission, &review)) {
        return false; /* without copying the object */
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(16 << 10, TT_PASS_ARENA_MAX);
    tt_arena_hold_secret(scratch);
    admission.arena = scratch;
    if (tt_json_mutable(scratch, view->root, &review.doc, NULL) != TT_OK) {
        return false;
    }
    review.old = yyjson_mut_doc_get_root(review.doc);
    return matches_any(webhooks, &admission, &review);
}

/* Reports whether a policy may need the object's conversion webhook to review its deletion. */
static bool may_convert(const struct tt_pass *pass, const struct tt_view *view)
{
    const struct tt_webhooks *webhooks = pass->reviews != NULL ? pass->reviews->webhooks : NULL;
    if (webhooks == NULL || webhooks->policies.bindings == NULL ||
        !tt_webhooks_affect(webhooks, view->ref.group)) {
        return false;
    }
    const struct tt_kind *kind = tt_pass_kind(pass, &view->ref);
    return kind != NULL && kind->conversion != NULL;
}

int tt_round_review_delete(struct tt_round *round, struct tt_pass *pass, const struct tt_view *view,
                           const struct tt_deputy *deputy, struct tt_err *err)
{
    if (tt_view_is_deleting(view)) {
        return TT_OK;
    }
    if (tt_round_defer(round, pass)) {
        return TT_FAIL(err, TT_EPENDING, "waiting for admission");
    }
    round->webhook_count += matches_webhook(pass, view) || may_convert(pass, view);
    int r = tt_pass_review_delete(pass, view, deputy, err);
    round->position -= r == TT_OK; /* the next pass does not offer a deleted object */
    return r;
}

void tt_round_end(struct tt_rounds *rounds, struct tt_pass *pass, const struct tt_round *round)
{
    if (pass->is_pending) {
        return; /* the pass is repeated with the responses */
    }
    struct entry *entry = find_entry(rounds, pass);
    if (!round->is_full && (round->position == 0 || rounds->backoff_ms_max == 0)) {
        if (entry != NULL) {
            (void)tt_map_remove(rounds->by_key, pass->key); /* it exists */
        }
        return;
    }
    if (entry == NULL) {
        entry = TT_NEW(struct entry);
        if (tt_map_set(rounds->by_key, pass->key, entry, NULL) != TT_OK) {
            tt_free(entry);
            return;
        }
    }
    entry->inputs = round->inputs;
    entry->skip_count = round->position;
    entry->seed = round->seed;
    if (round->is_full) {
        entry->retry_ms = 0;
        tt_pass_requeue_after(pass, CONTINUE_MS);
        return;
    }
    if (entry->retry_ms == 0) {
        entry->backoff_ms = tt_u64_min(
            entry->backoff_ms > 0 ? 2 * entry->backoff_ms : BACKOFF_MS_MIN, rounds->backoff_ms_max);
        entry->retry_ms = pass->monotonic_ms + entry->backoff_ms;
    }
    tt_pass_requeue_after(pass, entry->retry_ms - pass->monotonic_ms);
}
