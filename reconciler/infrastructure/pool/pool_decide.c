#include "reconciler/infrastructure/pool/pool_decide.h"

enum pool_step pool_step(const struct pool_sight *is)
{
    if (is->is_leaving) {
        return POOL_LEAVING;
    }
    if (is->has_served && !is->is_known) {
        return is->had_failed ? POOL_FAILED : is->was_failing ? POOL_FAILING : POOL_SERVING;
    }
    if (is->has_served && !is->is_joined) {
        return is->is_patience_over ? POOL_FAILED : POOL_FAILING;
    }
    if (is->has_served) {
        return POOL_SERVING;
    }
    if (!is->is_server_ready) {
        return POOL_CREATING;
    }
    if (!is->is_installed) {
        return POOL_INSTALLING;
    }
    return is->is_joined ? POOL_SERVING : POOL_JOINING;
}

struct sums {
    size_t all;       /* members not leaving; the others are subsets */
    size_t good;      /* up to date, neither failed nor stuck */
    size_t preparing; /* have not served yet */
    size_t serving;   /* known to serve, up to date or not */
    size_t served;    /* have served at least once */
    size_t stuck;     /* machine cannot be created */
};

static bool serves(const struct pool_member *member)
{
    return member->step == POOL_SERVING && !member->is_doubtful;
}

static struct sums add_up(const struct pool_member *members, size_t count)
{
    struct sums sums = {0};
    for (size_t i = 0; i < count; i++) {
        const struct pool_member *member = &members[i];
        if (member->step != POOL_LEAVING) {
            sums.all++;
            sums.good += member->step != POOL_FAILED && !member->is_outdated && !member->is_stuck;
            sums.preparing += !member->has_served && !member->is_stuck;
            sums.stuck += member->is_stuck;
            sums.serving += serves(member);
            sums.served += member->has_served;
        }
    }
    return sums;
}

/* Ranks a member for removal, highest first. 0 means that it is removed only if there are too
 * many. */
static unsigned badness(const struct pool_member *member)
{
    if (member->step == POOL_FAILED) {
        return 4;
    }
    if (member->is_outdated || member->is_stuck) {
        return member->has_served ? 2 : 3;
    }
    return member->has_served ? 0 : 1;
}

/* Reports whether enough other members cover for this one. To replace a serving member, they must
 * be serving now. To replace a failed one, they need only have served: if one fails too, it is
 * replaced next. */
static bool may_go(const struct pool_wish *wish, const struct pool_member *member,
                   const struct sums *sums)
{
    bool is_needless = member->is_outdated || member->step == POOL_FAILED;
    if (member->is_stuck && !is_needless) {
        return sums->serving >= wish->replicas;
    }
    if (!is_needless && sums->good <= wish->replicas) {
        return false;
    }
    if (!member->has_served) {
        return true;
    }
    return member->step == POOL_FAILED ? sums->served - 1 >= wish->replicas
                                       : sums->serving - serves(member) >= wish->replicas;
}

/* Reports whether `a` is removed before `b`. Ties go to the latest failure, then to the last
 * name. */
static bool goes_first(const struct pool_member *a, const struct pool_member *b)
{
    return badness(a) != badness(b) ? badness(a) > badness(b) : a->failed_ms >= b->failed_ms;
}

struct pool_choice pool_decide(const struct pool_wish *wish, const struct pool_member *members,
                               size_t count)
{
    struct sums sums = add_up(members, count);
    struct pool_choice choice = {
        .wants_new = sums.good < wish->replicas && (sums.stuck == 0 || wish->has_other_place) &&
                     (sums.all < wish->replicas || sums.preparing < wish->preparing_max),
        .leaving = POOL_NOBODY};
    for (size_t i = 0; i < count; i++) {
        if (members[i].step != POOL_LEAVING && may_go(wish, &members[i], &sums) &&
            (choice.leaving == POOL_NOBODY || goes_first(&members[i], &members[choice.leaving]))) {
            choice.leaving = (int64_t)i;
        }
    }
    return choice;
}
