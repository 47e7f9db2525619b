/* Keeps a sample of the thread's CPU clock that is less than SAMPLE_NS old when a lap begins. */
#include "base/cpu_meter.h"

#include "base/intmath.h"

enum { SAMPLE_NS = 1000000 };

void tt_cpu_meter_start(struct tt_cpu_meter *meter)
{
    (void)tt_cpu_meter_lap(meter); /* the time since the last lap belongs to other work */
}

uint64_t tt_cpu_meter_lap(struct tt_cpu_meter *meter)
{
    uint64_t now_ns = meter->clock != NULL ? tt_clock_ns(meter->clock) : 0;
    uint64_t elapsed_ns = now_ns - meter->lap_ns, used_ns = elapsed_ns;
    meter->lap_ns = now_ns;
    if (now_ns - meter->sampled_ns >= SAMPLE_NS) {
        uint64_t cpu_ns = tt_clock_thread_ns();
        if (used_ns >= SAMPLE_NS) {
            used_ns = tt_u64_min(used_ns, cpu_ns - meter->sampled_cpu_ns);
        }
        meter->sampled_ns = now_ns;
        meter->sampled_cpu_ns = cpu_ns;
    }
    meter->stalled_ns = elapsed_ns - used_ns;
    return used_ns;
}
