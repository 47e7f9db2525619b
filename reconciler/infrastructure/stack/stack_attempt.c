/* The memory that an attempt has used also measures its work. Attempts that add writes end the pass
 * once they have used half an arena in total. Other attempts do not count, because the next pass
 * would get no further. */
#include "reconciler/infrastructure/stack/stack_attempt.h"

#include "base/elide.h"
#include "reconciler/engine/attempt/attempt.h"
#include "reconciler/infrastructure/stack/stack_isolation.h"

/* The status shortens messages to the same size if so many are long (stack_status.c). */
enum { LONG_MESSAGES_SIZE_MAX = 8 << 20, SHORT_MESSAGE_SIZE = 512 };

struct attempt {
    struct stack_pass *stack;
    stack_attempt_fn *run;
    void *ctx;
    size_t used_size;
};

static int run_attempt(void *ctx, struct tt_err *err)
{
    struct attempt *attempt = ctx;
    const struct tt_arena *scratch = attempt->stack->world.arena;
    size_t failure_count = tt_arena_failure_count(scratch);
    int r = attempt->run(attempt->stack, attempt->ctx, err);
    attempt->used_size = tt_arena_used(attempt->stack->pass->arena);
    /* A full arena can also appear as a failure to decrypt or convert an object. */
    return r == TT_EUNAVAILABLE && tt_arena_failure_count(scratch) != failure_count ? TT_ETOOLARGE
                                                                                    : r;
}

int stack_attempt_now(struct stack_pass *stack, stack_attempt_fn *run, void *ctx,
                      struct tt_str *ret_failure, struct tt_err *err)
{
    struct attempt attempt = {.stack = stack, .run = run, .ctx = ctx};
    size_t write_count = stack->pass->write_count;
    bool had_failed_read = *stack->has_failed_read;
    *ret_failure = TT_STR("");
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_pass_attempt(stack->pass, run_attempt, &attempt, &cause);
    tt_arena_reset(stack->world.arena);
    stack->writing_size += stack->pass->write_count > write_count ? attempt.used_size : 0;
    if (r == TT_ETOOLARGE) {
        *stack->has_failed_read = had_failed_read;
        stack->has_read_root = false; /* the result may be that of a failed read */
        *ret_failure = TT_STR("the objects that it uses exceed the memory or size limit, or take "
                              "too long to process: reduce their size or number");
        return TT_OK;
    }
    if (r != TT_OK && err != NULL) {
        *err = cause;
    }
    return r;
}

int stack_attempt(struct stack_pass *stack, stack_attempt_fn *run, void *ctx,
                  struct tt_str *ret_failure, struct tt_err *err)
{
    if (stack->pass->write_count > 0 &&
        stack->writing_size + tt_arena_used(stack->arena) > TT_PASS_ARENA_MAX / 2) {
        *ret_failure = TT_STR("");
        return TT_FAIL(err, TT_EBUSY, "the pass is full: continuing in the next one");
    }
    return stack_attempt_now(stack, run, ctx, ret_failure, err);
}

int stack_attempt_object(struct stack_pass *stack, const struct tt_object_ref *ref,
                         stack_attempt_fn *run, void *ctx, struct tt_str *ret_failure,
                         struct tt_err *err)
{
    if (!stack_is_foreign(stack, ref)) {
        return stack_attempt(stack, run, ctx, ret_failure, err);
    }
    const struct tt_pass_savepoint before = tt_pass_save(stack->pass);
    size_t *read_size = stack->world.read_size;
    struct tt_err cause;
    tt_err_init(&cause);
    stack->world.read_size = &stack_namespace_of(stack, ref->ns)->read_size;
    int r = stack_attempt(stack, run, ctx, ret_failure, &cause);
    stack->world.read_size = read_size;
    if (r == TT_OK) {
        return TT_OK;
    }
    if (r == TT_EBUSY || r == TT_EPENDING) {
        *err = cause;
        return r;
    }
    tt_pass_roll_back(stack->pass, &before);
    *ret_failure = stack_keep_message(stack, tt_str_c(tt_err_cause(&cause)));
    return ret_failure->len > 0 ? TT_OK : TT_TOO_LARGE(err, "the stack");
}

int stack_check_time(const struct stack_pass *stack, uint64_t end_ns, struct tt_err *err)
{
    return stack_cpu_ns(stack) <= end_ns
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the attempt has used its CPU time");
}

struct tt_str stack_keep_message(struct stack_pass *stack, struct tt_str message)
{
    size_t size =
        stack->message_size < LONG_MESSAGES_SIZE_MAX ? TT_MESSAGE_SIZE : SHORT_MESSAGE_SIZE;
    stack->message_size += message.len;
    return message.len > 0 ? tt_elide_copy(stack->arena, message, size) : TT_STR("");
}
