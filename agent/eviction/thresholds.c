/* Parses the kubelet's notation, and reads the signals from /proc and statvfs. */
#include "agent/eviction/thresholds.h"

#include <sys/statvfs.h>

#include "agent/metrics/counters.h"
#include "model/schema/quantity.h"

enum { MILLION = 1000000 };

static const char *const signal_names[EVICTION_SIGNALS] = {
    "memory.available",  "pid.available",     "nodefs.available",
    "nodefs.inodesFree", "imagefs.available", "imagefs.inodesFree"};

const char *thresholds_signal_name(enum eviction_signal signal)
{
    return signal_names[signal];
}

static bool parse_amount(struct tt_str text, bool is_milli, int64_t *ret)
{
    struct tt_quantity quantity;
    return tt_quantity_parse(tt_str_trim(text), &quantity) && quantity.nano >= 0 &&
           (is_milli ? tt_quantity_milli(&quantity, ret) : tt_quantity_value(&quantity, ret));
}

static bool parse_threshold(struct tt_str text, struct threshold *threshold)
{
    int64_t milli = 0;
    if (!tt_str_ends(text, TT_STR("%"))) {
        return parse_amount(text, false, &threshold->amount);
    }
    if (!parse_amount(tt_str_head(text, text.len - 1), true, &milli) || milli > 100000) {
        return false;
    }
    /* As in Kubernetes, 100% disables the threshold. */
    threshold->ppm = milli == 100000 ? 0 : milli * 10;
    return true;
}

int thresholds_parse(const char *text, struct threshold ret_hard[EVICTION_SIGNALS],
                     struct tt_err *err)
{
    struct tt_str rest = tt_str_c(text), item;
    for (size_t i = 0; i < EVICTION_SIGNALS; i++) {
        ret_hard[i] = (struct threshold){-1, -1};
    }
    while (rest.len > 0 && tt_str_cut(&rest, ',', &item)) {
        struct tt_str value = item, name = TT_STR("");
        size_t i = 0;
        (void)tt_str_cut(&value, '<', &name);
        while (i < EVICTION_SIGNALS && !tt_str_eq_c(tt_str_trim(name), signal_names[i])) {
            i++;
        }
        if (i == EVICTION_SIGNALS || value.len == 0 || !parse_threshold(value, &ret_hard[i])) {
            return TT_FAIL(
                err, TT_EBADREQUEST,
                "invalid threshold \"%.*s\": expected SIGNAL<AMOUNT or SIGNAL<PERCENT%%, "
                "where SIGNAL is memory.available, pid.available, or "
                "{nodefs,imagefs}.{available,inodesFree}",
                TT_STR_ARG(item));
        }
    }
    return TT_OK;
}

int thresholds_parse_reserved(const char *text, struct reserved *ret_reserved, struct tt_err *err)
{
    struct tt_str rest = tt_str_c(text), item;
    *ret_reserved = (struct reserved){0};
    while (rest.len > 0 && tt_str_cut(&rest, ',', &item)) {
        struct tt_str value = item, name = TT_STR("");
        (void)tt_str_cut(&value, '=', &name);
        name = tt_str_trim(name);
        int64_t *amount = tt_str_eq_c(name, "cpu")                 ? &ret_reserved->cpu_milli
                          : tt_str_eq_c(name, "memory")            ? &ret_reserved->memory
                          : tt_str_eq_c(name, "ephemeral-storage") ? &ret_reserved->storage
                                                                   : NULL;
        if (amount == NULL || value.len == 0 ||
            !parse_amount(value, amount == &ret_reserved->cpu_milli, amount)) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "invalid reservation \"%.*s\": expected cpu, memory or "
                           "ephemeral-storage with an amount, such as memory=1Gi",
                           TT_STR_ARG(item));
        }
        ret_reserved->has_memory |= amount == &ret_reserved->memory;
    }
    return TT_OK;
}

int64_t thresholds_value(const struct threshold *threshold, int64_t capacity)
{
    int64_t share = (int64_t)((tt_i128)capacity * threshold->ppm / MILLION);
    if (threshold->ppm < 0) {
        return threshold->amount > 0 ? threshold->amount : 0;
    }
    return threshold->amount >= 0 && threshold->amount < share ? threshold->amount : share;
}

bool thresholds_is_met(const struct threshold *threshold, struct observation observed)
{
    return observed.capacity > 0 &&
           observed.available < thresholds_value(threshold, observed.capacity);
}

static struct observation observation_of(tt_u128 available, tt_u128 capacity)
{
    /* Some file systems report the largest number to mean that there is no limit. */
    return capacity <= INT64_MAX && available <= capacity
               ? (struct observation){(int64_t)available, (int64_t)capacity}
               : (struct observation){0};
}

/* Reads the space and the inodes of the file system at `path`. */
static void observe_fs(const char *path, struct observation ret[2])
{
    struct statvfs fs;
    if (statvfs(path, &fs) != 0) {
        fs = (struct statvfs){0};
    }
    ret[0] = observation_of((tt_u128)fs.f_bavail * fs.f_frsize, (tt_u128)fs.f_blocks * fs.f_frsize);
    ret[1] = observation_of(fs.f_favail, fs.f_files);
}

void thresholds_observe(const char *node_fs, const char *image_fs,
                        struct observation ret_observed[EVICTION_SIGNALS])
{
    const struct counters_supply memory = counters_memory_supply(""),
                                 pids = counters_pid_supply("");
    ret_observed[EVICTION_MEMORY] = observation_of(memory.available, memory.capacity);
    ret_observed[EVICTION_PIDS] = observation_of(pids.available, pids.capacity);
    observe_fs(node_fs, &ret_observed[EVICTION_NODEFS]);
    observe_fs(image_fs, &ret_observed[EVICTION_IMAGEFS]);
}
