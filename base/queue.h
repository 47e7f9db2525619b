/* An intrusive list, and the bounded multi-producer, single-consumer mailbox that delivers messages
 * to a thread.
 *
 * Threads exchange only owned or immutable messages. Posting to a full mailbox fails; the producer
 * keeps the message and either responds "busy" or drops it.
 *
 * Ownership: the mailbox owns a posted message until it is passed to `run`.
 * Thread: post from any thread; drain only on the owner's.
 * Errors: TT_EBUSY if the mailbox is full, TT_ECLOSED if it is closed. */
#ifndef BASE_QUEUE_H
#define BASE_QUEUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

/* A doubly linked intrusive list. An empty head or an unlinked node points to itself. */
struct tt_list {
    struct tt_list *next; /* in the head: the first node */
    struct tt_list *prev; /* in the head: the last node */
};
static inline void tt_list_init(struct tt_list *list)
{
    list->next = list;
    list->prev = list;
}
static inline bool tt_list_empty(const struct tt_list *list)
{
    return list->next == list;
}
static inline void tt_list_push_back(struct tt_list *head, struct tt_list *node)
{
    node->prev = head->prev;
    node->next = head;
    head->prev->next = node;
    head->prev = node;
}
static inline void tt_list_remove(struct tt_list *node)
{
    node->prev->next = node->next;
    node->next->prev = node->prev;
    node->next = node;
    node->prev = node;
}
static inline struct tt_list *tt_list_pop_front(struct tt_list *head)
{
    struct tt_list *node = head->next;
    if (node == head) {
        return NULL;
    }
    tt_list_remove(node);
    return node;
}

/* The header to embed in a message. `run` is called on the consumer's thread and takes ownership of
 * the message. */
struct tt_msg {
    struct tt_msg *next;             /* used by the queue that holds the message */
    void (*run)(struct tt_msg *msg); /* called once */
};

struct tt_mailbox;
/* Creates a mailbox, a cross-thread queue of at most `count_max` messages, not counting responses.
 * The first post after tt_mailbox_drain or a successful tt_mailbox_sleep, and the first post ever,
 * calls wake(ctx) on the posting thread. `wake` may be NULL, and must not block. It can
 * arrive after the message has run, but not after tt_mailbox_close has returned. */
struct tt_mailbox *tt_mailbox_new(size_t count_max, void (*wake)(void *ctx), void *ctx);
/* Frees a mailbox, which must be drained and closed. */
void tt_mailbox_free(struct tt_mailbox *box);
int tt_mailbox_post(struct tt_mailbox *box, struct tt_msg *msg) TT_MUST_USE;
/* Queues the response `msg` for the mailbox's consumer, even if the mailbox is full, because
 * responses are bounded by the requests in flight. Returns TT_ECLOSED if the mailbox is closed. */
int tt_mailbox_post_response(struct tt_mailbox *box, struct tt_msg *msg) TT_MUST_USE;
/* Posts the responses from `first` to `last`, linked by `next`, with a single wakeup, even if the
 * mailbox is full. Returns TT_ECLOSED if the mailbox is closed. */
int tt_mailbox_post_responses(struct tt_mailbox *box, struct tt_msg *first,
                              struct tt_msg *last) TT_MUST_USE;
/* Runs the messages that were queued at the time of the call and returns their number. The next
 * post, even one from a running message, wakes the consumer again. */
size_t tt_mailbox_drain(struct tt_mailbox *box);
/* Runs the queued messages and returns their number. Later posts do not wake the consumer until
 * tt_mailbox_sleep returns true. Use it in a consumer that checks the mailbox again before
 * sleeping. */
size_t tt_mailbox_drain_awake(struct tt_mailbox *box);
/* Prepares the consumer to sleep; it does not block. Returns true if the mailbox is empty, in which
 * case the next post wakes the consumer. Returns false if the consumer must drain it first. */
bool tt_mailbox_sleep(struct tt_mailbox *box);
/* Closes the mailbox, so that later posts fail with TT_ECLOSED. Queued messages remain and must
 * still be drained. */
void tt_mailbox_close(struct tt_mailbox *box);
/* Returns the current number of queued messages, excluding responses, for metrics. */
size_t tt_mailbox_count(struct tt_mailbox *box);

#endif
