/* One step of a rolling update.
 *
 * The new set grows until all sets together have desired + surge_max replicas. The old sets shrink
 * while at least desired - unavailable_max pods stay available; their unavailable pods are removed
 * first. Each step uses only the current state, and the steps converge on the new set at `desired`
 * and the old sets at 0. */
#include "reconciler/containers/workloads/rollout.h"

#include "base/err.h"
#include "base/intmath.h"
#include "base/str.h"

static int64_t least(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static int64_t not_negative(int64_t a)
{
    return a > 0 ? a : 0;
}

static int64_t total(const struct rollout_set *sets, size_t count, bool next)
{
    int64_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += next ? sets[i].next : sets[i].replicas;
    }
    return sum;
}

static void grow_new(const struct rollout_limits *limits, struct rollout_set *sets, size_t count)
{
    struct rollout_set *fresh = &sets[0];
    if (fresh->replicas >= limits->desired) {
        fresh->next = limits->desired; /* scale down immediately */
        return;
    }
    int64_t headroom = limits->desired + limits->surge_max - total(sets, count, false);
    fresh->next =
        fresh->replicas + least(not_negative(headroom), limits->desired - fresh->replicas);
}

static int64_t take(struct rollout_set *set, int64_t at_most)
{
    int64_t taken = least(set->next, not_negative(at_most));
    set->next -= taken;
    return taken;
}

static void shrink_old(const struct rollout_limits *limits, struct rollout_set *sets, size_t count)
{
    int64_t available_min = limits->desired - limits->unavailable_max;
    int64_t fresh_missing = not_negative(sets[0].next - sets[0].available);
    /* Unavailable pods of the new set reduce the budget, so that old pods stay. */
    int64_t budget = total(sets, count, true) - available_min - fresh_missing;
    for (size_t i = 1; i < count && budget > 0; i++) {
        budget -= take(&sets[i], least(budget, not_negative(sets[i].next - sets[i].available)));
    }
    int64_t available = 0;
    for (size_t i = 0; i < count; i++) {
        available += least(sets[i].available, sets[i].next);
    }
    int64_t excess = not_negative(available - available_min);
    for (size_t i = 1; i < count && excess > 0; i++) {
        excess -= take(&sets[i], excess);
    }
}

/* Orders sets for proportional scaling: larger first, then newer when growing and older when
 * shrinking. */
static bool scales_before(const struct rollout_set *sets, size_t a, size_t b, bool grows)
{
    if (sets[a].replicas != sets[b].replicas) {
        return sets[a].replicas > sets[b].replicas;
    }
    /* Index 0 is the newest; the others are oldest first. */
    bool is_newer = a == 0 || (b != 0 && a > b);
    return is_newer == grows;
}

/* Returns the next set to scale, or `count` if none is left. Unprocessed sets have a negative
 * `next`. */
static size_t next_to_scale(const struct rollout_set *sets, size_t count, bool grows)
{
    size_t found = count;
    for (size_t i = 0; i < count; i++) {
        bool waits = sets[i].next < 0 && sets[i].replicas > 0;
        if (waits && (found == count || scales_before(sets, i, found, grows))) {
            found = i;
        }
    }
    return found;
}

/* Scales the sets proportionally, with rounding; the largest set takes the remainder. Source:
 * proportional scaling of Kubernetes Deployments. */
static void scale_in_proportion(const struct rollout_limits *limits, struct rollout_set *sets,
                                size_t count)
{
    int64_t whole = limits->desired > 0 ? limits->desired + limits->surge_max : 0;
    int64_t to_give = whole - total(sets, count, false), given = 0;
    size_t first = count, at;
    for (size_t i = 0; i < count; i++) {
        sets[i].next = sets[i].replicas > 0 ? -1 : 0;
    }
    while ((at = next_to_scale(sets, count, to_give > 0)) < count) {
        int64_t now = sets[at].replicas;
        tt_i128 before = limits->max_before; /* from an annotation, so it can be any number */
        tt_i128 scaled = (2 * (tt_i128)now * whole + before) / (2 * before); /* rounded */
        int64_t share = (int64_t)(scaled < INT32_MAX ? scaled : INT32_MAX) - now;
        int64_t left = to_give - given;
        share = (to_give > 0) == (share < left) ? share : left;
        sets[at].next = not_negative(now + share);
        given += share;
        first = first == count ? at : first;
    }
    if (first < count) {
        sets[first].next = not_negative(sets[first].next + to_give - given);
    }
    for (size_t i = 0; i < count; i++) { /* no maxSurge makes a set grow beyond the Deployment */
        int64_t max = sets[i].replicas > limits->desired ? sets[i].replicas : limits->desired;
        sets[i].next = least(sets[i].next, max);
    }
}

/* Handles a scaling event. A single active set gets the full size; several share it. */
static void scale(const struct rollout_limits *limits, struct rollout_set *sets, size_t count)
{
    size_t active = 0, last = 0;
    for (size_t i = 0; i < count; i++) {
        active += sets[i].replicas > 0;
        last = sets[i].replicas > 0 ? i : last;
    }
    if (active > 1) {
        scale_in_proportion(limits, sets, count);
    } else {
        sets[last].next = limits->desired;
    }
}

void rollout_next(const struct rollout_limits *limits, struct rollout_set *sets, size_t count)
{
    TT_ASSERT(count > 0);
    TT_ASSERT(limits->desired >= 0 && limits->surge_max >= 0 && limits->unavailable_max >= 0);
    for (size_t i = 0; i < count; i++) {
        sets[i].next = sets[i].replicas;
    }
    if (limits->max_before > 0 && (limits->paused || !limits->recreate)) {
        scale(limits, sets, count);
        return;
    }
    if (limits->paused) {
        bool has_pods = total(sets, count, false) > 0;
        sets[0].next = has_pods ? sets[0].replicas : limits->desired; /* scaled up from 0 */
        return;
    }
    if (limits->recreate) {
        for (size_t i = 1; i < count; i++) {
            sets[i].next = 0;
        }
        sets[0].next = limits->old_pods > 0 ? sets[0].replicas : limits->desired;
        return;
    }
    if (!limits->resumes) {
        grow_new(limits, sets, count);
        shrink_old(limits, sets, count);
    }
}

static bool resolve(const char *text, int64_t desired, bool round_up, int64_t *ret)
{
    struct tt_str s = tt_str_c(text);
    int64_t number;
    if (tt_str_ends(s, TT_STR("%"))) {
        if (!tt_str_to_i64(tt_str_head(s, s.len - 1), &number) || number < 0 || number > 1000) {
            return false;
        }
        *ret = round_up ? (desired * number + 99) / 100 : desired * number / 100;
        return true;
    }
    if (!tt_str_to_i64(s, &number) || number < 0) {
        return false;
    }
    *ret = least(number, INT32_MAX);
    return true;
}

bool rollout_resolve(const char *surge, const char *unavailable, struct rollout_limits *limits)
{
    if (!resolve(surge, limits->desired, true, &limits->surge_max) ||
        !resolve(unavailable, limits->desired, false, &limits->unavailable_max)) {
        return false;
    }
    limits->unavailable_max = least(limits->unavailable_max, limits->desired);
    if (limits->surge_max == 0 && limits->unavailable_max == 0) {
        limits->unavailable_max = 1;
    }
    return true;
}
