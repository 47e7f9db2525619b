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
    size_t all;       /* members that are not leaving */
    size_t good;      /* of them, those to keep: not failed, of the template */
    size_t preparing; /* likewise, those that have yet to serve */
    size_t serving;   /* likewise, whatever their template, for certain */
    size_t served;    /* likewise, once at least */
    size_t stuck;     /* whose machines cannot be made */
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

/* The higher, the sooner it should go; 0: it should stay unless there are too many. */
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

/* Do enough others do its work? For one that serves they must serve now. For one that has failed it
 * is enough that its successor has served: if that fails as well, it is the next to be replaced. */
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

/* Among equals the one that failed last, then the last by name. */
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
