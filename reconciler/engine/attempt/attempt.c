/* These members of a pass can point into its arena, so an attempt must copy or reset each of them:
 * writes, relied, side_writes, reads, edited_text and reviews->rejection. Events, webhook calls,
 * peeked views and the protection cache have their own memory. */
#include "reconciler/engine/attempt/attempt.h"

#include "api/admission/review.h"
#include "reconciler/engine/audit/record.h"

enum { ARENA_CHUNK = 16 << 10, RETRY_MS = 30000 };

/* Moves *text to the arena. Returns false if the arena is full. */
static bool keep(struct tt_arena *arena, struct tt_str *text)
{
    const char *copy = text->len > 0 ? tt_arena_strndup(arena, text->ptr, text->len) : "";
    text->ptr = text->ptr != NULL ? copy : NULL;
    return copy != NULL;
}

static void restore_side_writes(struct tt_pass *pass, const struct tt_pass_savepoint *before)
{
    pass->side_write_count = before->side_write_count;
    memcpy(pass->side_writes, before->side_writes, sizeof pass->side_writes);
}

/* Moves the side writes that admission has added or replaced to pass->arena. */
static bool keep_side_writes(struct tt_pass *pass, const struct tt_pass_savepoint *before)
{
    bool ok = true;
    for (size_t i = 0; ok && i < pass->side_write_count; i++) {
        struct tt_txn_op *op = &pass->side_writes[i];
        bool is_same = i < before->side_write_count &&
                       op->value.bytes.ptr == before->side_writes[i].value.bytes.ptr;
        ok = keep(pass->arena, &op->key) && keep(pass->arena, &op->value.key_id) &&
             (is_same || keep(pass->arena, &op->value.bytes));
    }
    return ok;
}

/* Moves the attempt's part of the transaction to pass->arena. Returns false if that is full. */
static bool keep_transaction(struct tt_pass *pass, const struct tt_pass_savepoint *before)
{
    bool ok = true;
    for (size_t i = before->write_count; ok && i < pass->write_count; i++) {
        struct tt_pass_write *write = &pass->writes[i];
        ok = keep(pass->arena, &write->key) && keep(pass->arena, &write->json) &&
             keep(pass->arena, &write->user);
    }
    for (size_t i = before->relied_count; ok && i < pass->relied_count; i++) {
        ok = keep(pass->arena, &pass->relied[i].key);
    }
    if (pass->write_count == before->write_count) {
        restore_side_writes(pass, before); /* they would belong to no write */
        return ok;
    }
    return ok && keep_side_writes(pass, before);
}

struct tt_pass_savepoint tt_pass_save(const struct tt_pass *pass)
{
    struct tt_pass_savepoint now = {.write_count = pass->write_count,
                                    .relied_count = pass->relied_count,
                                    .event_count = pass->event_count,
                                    .side_write_count = pass->side_write_count};
    memcpy(now.side_writes, pass->side_writes, sizeof pass->side_writes);
    return now;
}

void tt_pass_roll_back(struct tt_pass *pass, const struct tt_pass_savepoint *before)
{
    tt_pass_truncate(pass, before->write_count);
    pass->relied_count = before->relied_count;
    pass->event_count = before->event_count;
    restore_side_writes(pass, before);
}

int tt_pass_attempt(struct tt_pass *pass, int (*run)(void *ctx, struct tt_err *err), void *ctx,
                    struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, TT_PASS_ARENA_MAX);
    const struct tt_pass_savepoint before = tt_pass_save(pass);
    struct tt_arena *outer = pass->arena;
    struct tt_pass_read *outer_reads = TT_TAKE(pass->reads);
    tt_arena_hold_secret(arena);
    tt_arena_hold_secret(outer); /* it receives the writes, which may be Secrets */
    pass->arena = arena;
    int r = run(ctx, err);
    const struct tt_pass_read *reads = pass->reads;
    pass->arena = outer;
    pass->reads = outer_reads;
    pass->edited = NULL;
    if (pass->reviews != NULL) {
        pass->reviews->rejection = TT_STR("");
    }
    tt_pass_audit_restore(pass, reads); /* even a failure can depend on a Secret */
    if (r != TT_ETOOLARGE && tt_arena_failure_count(arena) == 0 &&
        keep_transaction(pass, &before)) {
        return r;
    }
    tt_pass_roll_back(pass, &before);
    if (r == TT_ETOOLARGE) {
        return r;
    }
    if (err != NULL) {
        tt_err_init(err);
    }
    return TT_FAIL(err, TT_ETOOLARGE, "the pass exceeds its memory limit of %d MiB",
                   TT_PASS_ARENA_MAX >> 20);
}

bool tt_pass_attempt_or_report(struct tt_pass *pass, const struct tt_item *item, const char *reason,
                               int (*run)(void *ctx, struct tt_err *err), void *ctx)
{
    const struct tt_pass_savepoint before = tt_pass_save(pass);
    struct tt_view view;
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_pass_attempt(pass, run, ctx, &cause) == TT_OK) {
        return true;
    }
    tt_pass_roll_back(pass, &before);
    if (tt_pass_peek(pass, item, &view, NULL) == TT_OK) {
        tt_pass_event(pass, &view, TT_EVENT_WARNING, reason, "%s", tt_err_cause(&cause));
    }
    tt_pass_requeue_after(pass, RETRY_MS);
    return false;
}
