/* Moves the events of one Subscription forward.
 *
 *   stream ─filter─▶ pending ─attempt─▶ delivered
 *                      ▲─── retry ───┤
 *                                    └─▶ dead letter
 *
 * An Execution, an event for another Topic and a dead letter commit with the progress, and so are
 * created exactly once. An HTTP request is recorded after its response, so a new leader may repeat
 * it. A pending event holds back the later ones with its key. After several events in a row have
 * failed, the target counts as down, and one request at a time probes it. An event that results
 * from other deliveries becomes pending only when the namespace's throttle allows it. */
#include "reconciler/events/delivery.h"

#include "base/elide.h"
#include "base/hash.h"
#include "base/intmath.h"
#include "model/events/offsets.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/engine/streams/publish.h"

enum {
    SLICE_NS = 5000000,
    READ_STEP = 100,              /* matching events that one pass adds to the pending ones */
    WRITES_MAX = 100,             /* of attempts; the rest is for appends, progress and status */
    WRITTEN_SIZE_MAX = 700 << 10, /* with one more event, it still fits into an append */
    DEAD_LETTER_EXTRA_SIZE = 4096,
    SAVE_MS = 100,
    SAVE_SKIPPED_MS = 1000, /* if the cursor has only passed events that do not match */
    BACKOFF_MS_MAX = 300000,
    DOWN_AFTER = 8,
    PROBE_MS_MAX = 5000,
    NO_ROOM_RETRY_MS = 250,
    NO_REQUEST_RETRY_MS = 20,
    PENDING_SHORT_MAX = 16, /* while the namespace is short of space in the store */
    STORE_PARTS = 16,       /* for tt_pass_is_store_filling */
    KEY_SLOTS = 2048,       /* more than twice TT_PENDING_MAX */
};

static void save_within(const struct delivery *delivery, uint64_t delay_ms)
{
    struct subscriber *subscriber = delivery->subscriber;
    uint64_t due_ms = delivery->pass->monotonic_ms + delay_ms;
    subscriber->save_ms =
        subscriber->save_ms > 0 ? tt_u64_min(subscriber->save_ms, due_ms) : due_ms;
}

static void saturate(struct delivery *delivery, uint64_t retry_ms)
{
    delivery->is_saturated = true;
    tt_pass_requeue_after(delivery->pass, retry_ms);
}

/* Reports whether the pass has room and time for one more event. */
static bool may_continue(struct delivery *delivery)
{
    const struct tt_pass *pass = delivery->pass;
    if (pass->write_count >= WRITES_MAX || tt_clock_ns(delivery->clock) > delivery->until_ns ||
        pass->write_size + delivery->forwarded.len + delivery->dead_letters.len >
            WRITTEN_SIZE_MAX) {
        saturate(delivery, 1);
        return false;
    }
    return true;
}

static void note_error(const struct delivery *delivery, const char *message)
{
    struct tt_progress *progress = &delivery->subscriber->progress;
    if (message != progress->error) {
        (void)tt_elide(tt_str_c(message), progress->error, sizeof progress->error);
    }
}

static void note_cause(const struct delivery *delivery, const struct tt_err *cause)
{
    TT_AUTO_FREE char *text = tt_err_text(cause);
    note_error(delivery, text);
}

/* Opens the event `candidate->record` and filters it. An error makes it a dead letter. */
static int examine(struct delivery *delivery, struct tt_candidate *candidate, bool *ret_is_match,
                   struct tt_err *err)
{
    struct tt_pattern_result result = {.is_match = false};
    tt_arena_reset(delivery->scratch);
    candidate->event = NULL;
    candidate->public_offset = tt_offset_of_record(delivery->pass->version, &candidate->record);
    candidate->is_replay = candidate->record.offset < delivery->subscriber->progress.replay_end;
    int r = tt_candidate_open(delivery->scratch, &delivery->filter, candidate, err);
    if (r == TT_OK) {
        r = tt_event_filter_match(delivery->scratch, &delivery->filter, candidate, &result, err);
    }
    *ret_is_match = result.is_match;
    return r;
}

/* Appends the event to `records` with `id` instead of its own record ID, because a duplicate must
 * not vanish in a loop. Returns false and blocks the Subscription if `topic` has no room. */
static bool append_event(struct delivery *delivery, const struct tt_topic *topic,
                         struct tt_buf *records, uint64_t id, struct tt_str text)
{
    struct tt_topic_write write;
    struct tt_err err;
    tt_err_init(&err);
    size_t before = records->len;
    tt_stream_encode(records, id, text);
    if (tt_topic_plan_append(delivery->pass->version, topic, tt_buf_view(records), &write, &err) ==
        TT_OK) {
        return true;
    }
    records->len = before;
    saturate(delivery, before > 0 ? 1 : NO_ROOM_RETRY_MS);
    if (before == 0) {
        delivery->blocked = "TargetFull";
        delivery->blocked_message =
            tt_elide_copy(delivery->pass->arena, tt_str_c(tt_err_cause(&err)), TT_MESSAGE_SIZE);
    }
    return false;
}

/* Makes an examined event a dead letter, with the most recent error. Returns false without room. */
static bool bury(struct delivery *delivery, const struct tt_candidate *candidate, uint32_t attempts)
{
    struct tt_progress *progress = &delivery->subscriber->progress;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, candidate->record.bytes.len + DEAD_LETTER_EXTRA_SIZE);
    struct tt_candidate letter = *candidate; /* a failed filter may have filled the arena */
    letter.public_offset = tt_offset_of_record(delivery->pass->version, &letter.record);
    const struct tt_event_filter plain = {.pattern = NULL};
    tt_arena_reset(delivery->scratch);
    bool is_annotated =
        tt_candidate_open(delivery->scratch, &plain, &letter, NULL) == TT_OK &&
        tt_json_put_str(letter.doc, letter.event, TT_STR(TT_EVENT_ERROR),
                        tt_str_c(progress->error)) &&
        tt_json_put_i64(letter.doc, letter.event, TT_STR(TT_EVENT_ATTEMPTS), attempts);
    if (is_annotated) {
        tt_json_mut_write(&text, letter.event);
    }
    if (!append_event(
            delivery, &delivery->subscription.lanes[TT_LANE_REDRIVE], &delivery->dead_letters, 0,
            is_annotated && tt_buf_ok(&text) ? tt_buf_view(&text) : candidate->record.bytes)) {
        return false;
    }
    progress->dead++;
    return true;
}

static bool forward(struct delivery *delivery, const struct tt_candidate *candidate)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 2 * TT_EVENT_SIZE_MAX);
    (void)tt_json_remove(candidate->event, TT_STR(TT_EVENT_OFFSET));
    (void)tt_json_remove(candidate->event, TT_STR(TT_EVENT_REPLAY));
    tt_json_mut_write(&text, candidate->event);
    return append_event(delivery, &delivery->next_topic, &delivery->forwarded,
                        delivery_id(delivery, candidate), tt_buf_view(&text));
}

/* ---- results ---- */

static void on_delivered(const struct delivery *delivery)
{
    struct subscriber *subscriber = delivery->subscriber;
    subscriber->progress.delivered++;
    subscriber->is_failing = false;
    subscriber->failed_count = 0;
    save_within(delivery, SAVE_MS);
}

static bool is_exhausted(const struct delivery *delivery, const struct tt_pending *pending)
{
    int64_t attempts_max = tt_view_i64(delivery->view, "spec.delivery.maxAttempts", 0);
    return (attempts_max > 0 && pending->attempts >= attempts_max) ||
           delivery->pass->now_ms >=
               pending->since_ms + delivery_duration_ms(delivery, "spec.delivery.maxAge");
}

/* Schedules the retry of a failed attempt. Returns false if the event must not be retried. */
static bool on_failed(const struct delivery *delivery, struct tt_pending *pending,
                      const struct sender_outcome *outcome)
{
    struct subscriber *subscriber = delivery->subscriber;
    struct tt_pass *pass = delivery->pass;
    uint64_t first_ms = delivery_duration_ms(delivery, "spec.delivery.backoff");
    uint64_t delay_ms = tt_u64_min(first_ms << tt_u64_min(pending->attempts, 20), BACKOFF_MS_MAX);
    subscriber->progress.failed++;
    /* The store's clock stays in the future after a leader's clock was ahead. */
    pending->since_ms = tt_u64_min(pending->since_ms, pass->now_ms);
    pending->attempts += pending->attempts < INT32_MAX;
    pending->due_ms =
        pass->monotonic_ms +
        tt_u64_max(tt_rng_range(&pass->rng, (delay_ms + 1) / 2, delay_ms), outcome->retry_after_ms);
    save_within(delivery, SAVE_MS);
    if (outcome->result == SENDER_REJECTED) {
        return false;
    }
    subscriber->is_failing = true;
    subscriber->failed_count += pending->attempts == 1;
    subscriber->probe_ms = pass->monotonic_ms + tt_u64_min(first_ms, PROBE_MS_MAX);
    return !is_exhausted(delivery, pending);
}

/* ---- attempts ---- */

/* The functions of this section return true if the event is no longer pending. */

static bool start_execution(struct delivery *delivery, struct tt_pending *pending,
                            const struct tt_candidate *candidate)
{
    struct tt_err err;
    tt_err_init(&err);
    int r = delivery_start_execution(delivery, candidate, &err);
    if (r == TT_OK) {
        on_delivered(delivery);
        return true;
    }
    if (r == TT_EBUSY) {
        saturate(delivery, delivery->pass->write_count > 0 ? 1 : NO_ROOM_RETRY_MS);
        return false;
    }
    const struct sender_outcome outcome = {.result =
                                               r == TT_EINVALID ? SENDER_REJECTED : SENDER_RETRY};
    note_cause(delivery, &err);
    return !on_failed(delivery, pending, &outcome) && bury(delivery, candidate, pending->attempts);
}

static bool attempt(struct delivery *delivery, struct tt_pending *pending,
                    struct tt_candidate *candidate)
{
    struct tt_err err;
    bool is_match = false;
    tt_err_init(&err);
    if (examine(delivery, candidate, &is_match, &err) != TT_OK) {
        note_cause(delivery, &err);
        return bury(delivery, candidate, pending->attempts);
    }
    if (!is_match) {
        return true; /* the filter has changed */
    }
    if (delivery->kind == TARGET_WORKFLOW) {
        return start_execution(delivery, pending, candidate);
    }
    if (delivery->kind == TARGET_TOPIC) {
        bool is_forwarded = forward(delivery, candidate);
        if (is_forwarded) {
            on_delivered(delivery);
        }
        return is_forwarded;
    }
    if (pending->key != 0 && delivery->dead_letters.len > 0) {
        /* One of them may precede this event, and is attempted again if the commit is lost. */
        saturate(delivery, 1);
        return false;
    }
    pending->request = sender_start(delivery->sender, &delivery->endpoint, candidate,
                                    &delivery->subscriber->requests);
    delivery->running_count += pending->request != NULL;
    if (pending->request == NULL) {
        saturate(delivery, NO_REQUEST_RETRY_MS);
    }
    return false;
}

/* Reads the record of a pending event. Returns false if the Topic has dropped it. */
static bool read_pending(const struct delivery *delivery, const struct tt_pending *pending,
                         struct tt_candidate *ret_candidate)
{
    struct tt_stream_reader reader = {
        .version = delivery->pass->version,
        .name = tt_str_c(delivery->subscription.lanes[pending->lane].stream),
        .offset = pending->offset};
    *ret_candidate = (struct tt_candidate){.lane = pending->lane};
    if (tt_stream_next(&reader, &ret_candidate->record) &&
        ret_candidate->record.offset == pending->offset) {
        return true;
    }
    delivery->subscriber->progress.dropped++;
    return false;
}

static bool settle(struct delivery *delivery, struct tt_pending *pending)
{
    const struct sender_outcome outcome = *sender_outcome(pending->request);
    struct tt_candidate candidate;
    if (outcome.result == SENDER_RUNNING ||
        (outcome.result != SENDER_DELIVERED && !may_continue(delivery))) {
        delivery->running_count++;
        return false;
    }
    sender_release(TT_TAKE(pending->request));
    if (outcome.result == SENDER_DELIVERED) {
        on_delivered(delivery);
        return true;
    }
    note_error(delivery, outcome.message);
    return !on_failed(delivery, pending, &outcome) &&
           (!read_pending(delivery, pending, &candidate) ||
            bury(delivery, &candidate, pending->attempts));
}

/* Reports whether another attempt may start, and otherwise saturates the pass. */
static bool has_capacity(struct delivery *delivery)
{
    const struct subscriber *subscriber = delivery->subscriber;
    uint64_t now_ms = delivery->pass->monotonic_ms;
    bool is_down = subscriber->failed_count >= DOWN_AFTER;
    int64_t window = is_down ? 1 : tt_view_i64(delivery->view, "spec.delivery.maxConcurrency", 1);
    if (is_down && now_ms < subscriber->probe_ms) {
        saturate(delivery, subscriber->probe_ms - now_ms);
    } else if ((int64_t)delivery->running_count >= window) {
        saturate(delivery, 0); /* the end of a request enqueues the Subscription */
    }
    return !delivery->is_saturated && may_continue(delivery);
}

/* Attempts an event that is not held back, if it is due. While the target is down, an event that
 * is too old becomes a dead letter without an attempt. */
static bool advance(struct delivery *delivery, struct tt_pending *pending)
{
    uint64_t now_ms = delivery->pass->monotonic_ms;
    struct tt_candidate candidate;
    if (now_ms < pending->due_ms) {
        tt_pass_requeue_after(delivery->pass, pending->due_ms - now_ms);
        return false;
    }
    bool has_turn = !delivery->is_saturated && has_capacity(delivery);
    if (!has_turn && (delivery->subscriber->failed_count < DOWN_AFTER ||
                      !is_exhausted(delivery, pending) || !may_continue(delivery))) {
        return false;
    }
    if (!read_pending(delivery, pending, &candidate)) {
        return true;
    }
    return has_turn ? attempt(delivery, pending, &candidate)
                    : bury(delivery, &candidate, pending->attempts);
}

/* Returns the slot of `keys` that has `key`, or an empty one. */
static uint32_t *find_key(uint32_t keys[KEY_SLOTS], uint32_t key)
{
    size_t at = key % KEY_SLOTS;
    while (keys[at] != 0 && keys[at] != key) {
        at = (at + 1) % KEY_SLOTS;
    }
    return &keys[at];
}

/* Settles the requests that have ended or, with `starts`, attempts the events that may go next. */
static void visit_pending(struct delivery *delivery, bool starts)
{
    struct tt_progress *progress = &delivery->subscriber->progress;
    uint32_t held[KEY_SLOTS] = {0};
    size_t count = 0;
    for (size_t i = 0; i < progress->pending_count; i++) {
        struct tt_pending pending = progress->pending[i];
        uint32_t *slot = find_key(held, (uint32_t)pending.key);
        bool is_done = pending.request != NULL
                           ? !starts && settle(delivery, &pending)
                           : starts && *slot == 0 && advance(delivery, &pending);
        if (is_done) {
            save_within(delivery, SAVE_MS);
        } else {
            *slot = (uint32_t)pending.key;
            progress->pending[count++] = pending;
        }
    }
    progress->pending_count = count;
}

/* ---- reading ---- */

static uint64_t key_of(const struct delivery *delivery, yyjson_mut_val *event)
{
    yyjson_mut_val *key = yyjson_mut_obj_get(event, "partitionkey");
    key = key != NULL ? key : yyjson_mut_obj_get(event, "subject");
    int64_t number = 0;
    if (key == NULL || tt_str_eq_c(tt_view_str(delivery->view, "spec.ordering"), "None")) {
        return 0;
    }
    char digits[TT_U64_DIGITS_MAX];
    struct tt_str text = tt_json_mut_to_i64(key, &number)
                             ? tt_str(digits, tt_u64_digits((uint64_t)number, digits))
                             : tt_json_mut_str_of(key);
    uint64_t hash = tt_fnv1a_str(TT_FNV_OFFSET_BASIS, text);
    return hash % UINT32_MAX + 1; /* a collision only adds an order */
}

static void add_pending(const struct delivery *delivery, const struct tt_candidate *candidate)
{
    struct tt_progress *progress = &delivery->subscriber->progress;
    bool is_repeated = candidate->is_replay || candidate->lane == TT_LANE_REDRIVE;
    progress->pending =
        tt_xrealloc(progress->pending, (progress->pending_count + 1) * sizeof *progress->pending);
    progress->pending[progress->pending_count++] = (struct tt_pending){
        .lane = candidate->lane,
        .offset = candidate->record.offset,
        .key = key_of(delivery, candidate->event),
        .since_ms = is_repeated ? delivery->pass->now_ms : candidate->record.time_ms};
}

static bool awaits_turn(const struct delivery *delivery)
{
    return delivery->pass->monotonic_ms < delivery->subscriber->throttle.turn_ms;
}

/* Charges an examined event to the namespace. Returns false if it must wait for a turn. */
static bool charge(const struct delivery *delivery, const struct tt_candidate *candidate)
{
    struct subscriber *subscriber = delivery->subscriber;
    if (candidate->lane == TT_LANE_REDRIVE) {
        return true; /* a redrive restarts the hop count */
    }
    int64_t hops = tt_event_hops(candidate->event) - 1; /* without this delivery */
    uint64_t cost =
        throttle_cost(hops, candidate->record.bytes.len, delivery->kind == TARGET_WORKFLOW);
    return throttle_spend(&subscriber->throttle, cost, subscriber->next - candidate->record.offset,
                          delivery->pass->monotonic_ms);
}

/* Filters one new event. Returns false if the cursor must stay before it. For a pull, the consumer
 * moves the cursor past a match. */
static bool admit(struct delivery *delivery, struct tt_candidate *candidate)
{
    struct tt_err err;
    bool is_match = false;
    tt_err_init(&err);
    int r = examine(delivery, candidate, &is_match, &err);
    if (delivery->kind != TARGET_PULL && (r != TT_OK || is_match)) {
        if (!charge(delivery, candidate)) {
            return false;
        }
        add_pending(delivery, candidate);
    } else if (r != TT_OK) {
        note_cause(delivery, &err);
        return bury(delivery, candidate, 0);
    } else if (is_match) {
        return false;
    } else {
        save_within(delivery, delivery->kind == TARGET_PULL ? SAVE_MS : SAVE_SKIPPED_MS);
    }
    return true;
}

static void read_lane(struct delivery *delivery, enum tt_lane lane)
{
    struct tt_progress *progress = &delivery->subscriber->progress;
    struct tt_version *version = delivery->pass->version;
    uint64_t end = tt_subscription_end(version, &delivery->subscription, progress, lane);
    size_t count_max = tt_size_min(progress->pending_count + READ_STEP, delivery->pending_max);
    struct tt_stream_reader reader = {.version = version,
                                      .name = tt_str_c(delivery->subscription.lanes[lane].stream),
                                      .offset = progress->cursors[lane]};
    struct tt_candidate candidate = {.lane = lane};
    while (reader.offset < end && progress->pending_count < count_max && may_continue(delivery) &&
           tt_stream_next(&reader, &candidate.record) && admit(delivery, &candidate)) {
        progress->cursors[lane] = reader.offset;
    }
    if (progress->pending_count == count_max && count_max < delivery->pending_max) {
        tt_pass_requeue_after(delivery->pass, 1);
    }
}

/* Moves a cursor past the records that are no longer retained. A pull has no pending events, so
 * those of an earlier target are read again. */
static void align_cursor(const struct delivery *delivery, enum tt_lane lane)
{
    struct tt_progress *progress = &delivery->subscriber->progress;
    struct tt_str stream = tt_str_c(delivery->subscription.lanes[lane].stream);
    uint64_t first = tt_stream_info(delivery->pass->version, stream).first;
    if (delivery->kind == TARGET_PULL && progress->pending_count > 0) {
        progress->cursors[lane] = tt_progress_floor(progress, lane);
        save_within(delivery, 0);
    }
    if (progress->cursors[lane] < first) {
        bool has_started =
            progress->nonce != 0 || tt_view_str(delivery->view, "status.topicUID").len > 0;
        progress->dropped += has_started ? first - progress->cursors[lane] : 0;
        progress->cursors[lane] = first;
        save_within(delivery, SAVE_SKIPPED_MS);
    }
}

/* Adds the appends, and removes the dead letters that a redrive has finished with. */
static int write_streams(struct delivery *delivery, struct tt_err *err)
{
    struct tt_pass *pass = delivery->pass;
    const struct tt_topic *dead = &delivery->subscription.lanes[TT_LANE_REDRIVE];
    struct tt_str stream = tt_str_c(dead->stream);
    uint64_t floor = tt_progress_floor(&delivery->subscriber->progress, TT_LANE_REDRIVE);
    uint64_t first = tt_stream_plan_trim(pass->version, stream, floor, 0).first;
    int r = first > tt_stream_info(pass->version, stream).first
                ? tt_pass_trim(pass, stream, first, err)
                : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    r = tt_pass_publish(pass, dead, tt_buf_view(&delivery->dead_letters), err);
    if (r != TT_OK) {
        return r;
    }
    return tt_pass_publish(pass, &delivery->next_topic, tt_buf_view(&delivery->forwarded), err);
}

int delivery_run(struct delivery *delivery, struct tt_err *err)
{
    struct tt_progress *progress = &delivery->subscriber->progress;
    delivery->until_ns = tt_clock_ns(delivery->clock) + SLICE_NS;
    visit_pending(delivery, false);
    if (delivery->blocked != NULL) {
        return write_streams(delivery, err);
    }
    align_cursor(delivery, TT_LANE_REDRIVE);
    align_cursor(delivery, TT_LANE_TOPIC);
    while (delivery->kind == TARGET_PULL && progress->pending_count > 0) {
        sender_release(progress->pending[--progress->pending_count].request);
    }
    visit_pending(delivery, true);
    if (!delivery->is_saturated) {
        /* The row lists the pending events, and is exempt from the namespace's share. */
        delivery->pending_max =
            tt_pass_is_store_filling(delivery->pass, delivery->view->ref.ns, STORE_PARTS)
                ? PENDING_SHORT_MAX
                : TT_PENDING_MAX;
        read_lane(delivery, TT_LANE_REDRIVE);
        if (!awaits_turn(delivery)) {
            read_lane(delivery, TT_LANE_TOPIC);
        }
        delivery->is_saturated = false;
        delivery->until_ns = tt_clock_ns(delivery->clock) + SLICE_NS;
        visit_pending(delivery, true);
        if (progress->pending_count < delivery->pending_max && delivery->kind != TARGET_PULL &&
            !delivery->is_saturated && !awaits_turn(delivery) &&
            progress->cursors[TT_LANE_TOPIC] < delivery->subscriber->next) {
            tt_pass_requeue_after(delivery->pass, 1);
        }
    }
    return write_streams(delivery, err);
}
