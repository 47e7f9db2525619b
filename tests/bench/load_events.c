/* Builds requests that publish CloudEvents of the configured size to the Topic "bench". */
#include "tests/bench/load.h"

enum { BATCH_COUNT = 100 };

static void write_event(struct load *load, struct load_op *op, uint64_t index)
{
    struct tt_buf *body = &op->body;
    size_t start = body->len;
    char pad[256];
    tt_buf_str(body, TT_STR("{\"specversion\":\"1.0\",\"source\":\"/b\",\"type\":\"t\",\"id\":\""));
    tt_buf_c(body, load->options.prefix);
    tt_buf_char(body, load->phase == LOAD_WARMUP ? 'w' : 'm');
    load_number(body, op->sequence);
    load_number(body, index);
    tt_buf_str(body, TT_STR("\",\"data\":\""));
    load_mark(body, op->start_ns);
    for (size_t size = body->len - start + 2; size < load->options.size; size += sizeof pad) {
        size_t rest = load->options.size - size;
        load_pad(load, pad, rest < sizeof pad ? rest : sizeof pad);
        tt_buf_str(body, tt_str(pad, rest < sizeof pad ? rest : sizeof pad));
    }
    tt_buf_str(body, TT_STR("\"}"));
}

static void publish_path(const struct load *load, struct load_op *op)
{
    tt_buf_str(&op->path, TT_STR("/apis/events.tutti.dev/v1/namespaces/"));
    tt_buf_c(&op->path, load->options.namespace);
    tt_buf_str(&op->path, TT_STR("/topics/bench/publish"));
}

void load_events_publish(struct load *load, struct load_op *op)
{
    publish_path(load, op);
    write_event(load, op, 0);
}

void load_events_batch(struct load *load, struct load_op *op)
{
    publish_path(load, op);
    for (uint64_t i = 0; i < BATCH_COUNT; i++) {
        tt_buf_char(&op->body, i == 0 ? '[' : ',');
        write_event(load, op, i);
    }
    tt_buf_char(&op->body, ']');
}
