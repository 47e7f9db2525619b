/* The kubelet's formula, lowered by 500 and applied to the requests of the whole pod. */
#include "agent/memory/oom_score.h"

#include <unistd.h>

#include "base/intmath.h"

enum { GUARANTEED = -997, BURSTABLE_MIN = 3, BEST_EFFORT = 500 };

int oom_score_of(const struct pod *pod)
{
    const char *qos = pod_qos(pod);
    if (strcmp(qos, "Burstable") != 0) {
        return strcmp(qos, "Guaranteed") == 0 ? GUARANTEED : BEST_EFFORT;
    }
    /* The cap keeps small requests significant on a large node. */
    uint64_t capacity = tt_u64_min(
        (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE), UINT64_C(8) << 30);
    uint64_t part = tt_u64_min((uint64_t)pod_requests(pod).memory, capacity) * 1000 / capacity;
    return BEST_EFFORT - (int)tt_u64_min(part + 1, BEST_EFFORT - BURSTABLE_MIN);
}
