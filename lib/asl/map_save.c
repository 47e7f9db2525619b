/* Serializes a Map Run as one object, whose members are named after those of the struct. */
#include <stddef.h>

#include "lib/asl/map_run.h"

#define MEMBER(name)                                                                               \
    {                                                                                              \
#name, offsetof(struct asl_map_run, name)                                                  \
    }

struct member {
    const char *key; /* part of the stored format */
    size_t offset;
};

static const struct member values[] = {
    MEMBER(id),
    MEMBER(source),
    MEMBER(target),
    MEMBER(batch_input),
    MEMBER(tolerated_percentage),
    MEMBER(pending),
    MEMBER(headers),
    MEMBER(cursor),
    MEMBER(batch),
    MEMBER(results[0].list),
    MEMBER(results[0].files),
    MEMBER(results[1].list),
    MEMBER(results[1].files),
};
static const struct member numbers[] = {
    MEMBER(tolerated_count),
    MEMBER(concurrency),
    MEMBER(items_max),
    MEMBER(batch_items_max),
    MEMBER(batch_size_max),
    MEMBER(start_ms),
    MEMBER(offset),
    MEMBER(page_size),
    MEMBER(is_closed),
    MEMBER(total),
    MEMBER(is_read),
    MEMBER(selected),
    MEMBER(batch_size),
    MEMBER(items.started),
    MEMBER(items.succeeded),
    MEMBER(items.failed),
    MEMBER(items.written),
    MEMBER(children.started),
    MEMBER(children.succeeded),
    MEMBER(children.failed),
    MEMBER(children.written),
    MEMBER(results[0].size),
    MEMBER(results[1].size),
    MEMBER(request),
    MEMBER(writing_count),
    MEMBER(writing_size),
    MEMBER(is_written),
};

void asl_map_run_save(struct tt_json_writer *w, const struct asl_map_run *run)
{
    tt_json_object(w, "run");
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        yyjson_mut_val *val;
        memcpy(&val, (const char *)run + values[i].offset, sizeof(yyjson_mut_val *));
        if (val != NULL && (val != run->pending || run->source != NULL)) {
            tt_json_raw(w, values[i].key, TT_STR(""));
            tt_json_mut_write(w->buf, val);
        }
    }
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        uint64_t number;
        memcpy(&number, (const char *)run + numbers[i].offset, sizeof number);
        if (number > 0) {
            tt_json_u64(w, numbers[i].key, number);
        }
    }
    tt_json_object_end(w);
}

struct asl_map_run *asl_map_run_load(struct asl_execution *x, yyjson_mut_val *saved)
{
    struct asl_map_run *run = saved != NULL ? asl_alloc(x, sizeof *run) : NULL;
    for (size_t i = 0; run != NULL && i < sizeof values / sizeof values[0]; i++) {
        yyjson_mut_val *val = tt_json_member(saved, tt_str_c(values[i].key));
        memcpy((char *)run + values[i].offset, &val, sizeof(yyjson_mut_val *));
    }
    for (size_t i = 0; run != NULL && i < sizeof numbers / sizeof numbers[0]; i++) {
        int64_t number = 0;
        (void)tt_json_mut_to_i64(tt_json_member(saved, tt_str_c(numbers[i].key)), &number);
        memcpy((char *)run + numbers[i].offset, &number, sizeof number);
    }
    return run;
}
