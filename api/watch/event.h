/* Converts a store change to watch events: its type for a given selector, and its line in each
 * format.
 * A context caches what is derived from a change for all watches: the decrypted text, the parsed
 * document and the encoded lines.
 *
 * Ownership: lines are shared bytes; everything else lives in the context's arena until the next
 * change.
 * Thread: the broadcaster's.
 * Errors: an unreadable value is logged and produces no event, except that an undecryptable object
 * is sent as a placeholder (api/watch/undecryptable.h). */
#ifndef API_WATCH_EVENT_H
#define API_WATCH_EVENT_H

#include "api/watch/broadcaster.h"

enum watch_event { WATCH_NONE, WATCH_ADDED, WATCH_MODIFIED, WATCH_DELETED, WATCH_EVENT_COUNT };

/* The state of an item before or after a change. */
struct watch_side {
    const struct tt_item *item; /* NULL: absent */
    bool read, parsed;          /* text / root were computed */
    struct tt_str text;         /* "" if unreadable */
    yyjson_val *root;           /* NULL if unreadable */
    uint32_t splice;            /* of text */
    bool is_placeholder;        /* text stands for an undecryptable object */
};
struct watch_context {
    struct tt_arena *arena;           /* reset for each change */
    const struct tt_sealer *sealer;   /* borrowed; NULL: encrypted objects are skipped */
    const struct tt_clock *clock;     /* borrowed; for ages in tables */
    uint64_t revision;                /* revision of the change and its events */
    struct watch_side now, before;    /* text and root are computed on demand */
    bool is_compared, is_status_only; /* cached result: only the status differs */
    struct tt_arena *other;           /* owned; scratch for one match or one line */
    const struct tt_kind *kind;       /* kind of the cached lines; others encode their own */
    /* Cached lines by event and format, each holding a reference. NULL: not encoded yet. */
    struct tt_bytes *lines[WATCH_EVENT_COUNT][TT_WATCH_FORM_COUNT];
};
/* Selects the changes that a watch sees. */
struct watch_filter {
    const struct tt_label_selector *labels; /* NULL: everything */
    const struct tt_field_selector *fields; /* NULL: everything */
    const struct tt_kind *kind;             /* version to match against; NULL: as stored */
    bool omits_status;                      /* skip status-only changes */
    bool is_by_name;                        /* skip placeholders: the client wants the data */
};

void watch_context_init(struct watch_context *context, const struct tt_sealer *sealer,
                        const struct tt_clock *clock);
void watch_context_fini(struct watch_context *context);
void watch_context_set(struct watch_context *context, const struct tt_change *change);
/* Frees the decrypted text, parsed objects and encoded watch events that are cached for the current
 * store change. */
void watch_context_clear(struct watch_context *context);
/* Returns the event that a watch with `filter` sees for the current change (watch_context_set). An
 * object that starts or stops matching is ADDED or DELETED. WATCH_NONE means no event. */
enum watch_event watch_context_event(struct watch_context *context,
                                     const struct watch_filter *filter);
/* Returns the node that the changed pod is bound to after the change, or "", without parsing the
 * pod. The result is valid until the next change. */
struct tt_str watch_context_node(struct watch_context *context);
/* Returns the node that the changed pod was bound to before the change, or "", without parsing the
 * pod. The result is valid until the next change. */
struct tt_str watch_context_node_before(struct watch_context *context);
/* The output format of a watch. */
struct watch_form {
    const struct tt_kind *kind;    /* borrowed from the watch's own snapshot */
    enum tt_watch_form form;       /* representation of the object */
    enum tt_table_include include; /* for tables: includeObject */
    bool columns;                  /* for tables: column definitions; first event only */
};
/* Returns the current change encoded as one line of a watch response, with the type `event` (not
 * WATCH_NONE) and the format `form`, or NULL if the object cannot be read or encoded. WATCH_DELETED
 * carries the object's previous state. The caller owns the returned reference. */
struct tt_bytes *watch_context_line(struct watch_context *context, enum watch_event event,
                                    const struct watch_form *form);

/* Returns the JSON line of a BOOKMARK watch event at `revision`, or NULL if it is too large.
 * `initial_end` marks it as the end of the initial events, except in the Table format. The caller
 * owns the returned reference. */
struct tt_bytes *watch_line_bookmark(const struct tt_kind *kind, enum tt_watch_form form,
                                     uint64_t revision, bool initial_end);
/* Returns the JSON line of an ERROR watch event (410 Expired), for a watch at `revision` whose
 * history was compacted up to `compacted`. The caller owns the returned reference. */
struct tt_bytes *watch_line_expired(uint64_t revision, uint64_t compacted);
/* Returns the line of an ERROR watch event with the root cause of `err` and the status 500,
 * whatever its code, or NULL if it is too large. The caller owns the returned reference. */
struct tt_bytes *watch_line_error(const struct tt_err *err);
/* Reports whether a watch with `filter` needs a conversion webhook for the current change. */
bool watch_context_needs_webhook(const struct watch_context *context,
                                 const struct watch_filter *filter);
/* Sets `context` to the change of `from`, which may be the same context, with its objects converted
 * to the version of filter->kind by sink->convert. Returns the result of that callback, which is
 * TT_EPENDING until the webhook responds. The context is then valid only for that sink's watch. */
int watch_context_convert(struct watch_context *context, const struct watch_context *from,
                          const struct watch_filter *filter, const struct tt_watch_sink *sink,
                          struct tt_err *err) TT_MUST_USE;
/* Reports whether the object's state after the change cannot be decrypted and no placeholder can
 * replace it, because there is none or filter->is_by_name is set. Returns false for a deletion. */
bool watch_context_is_unreadable(struct watch_context *context, const struct watch_filter *filter);
/* Builds the filter of a watch. Drops empty selectors, so that objects need not be parsed. */
struct watch_filter watch_filter_of(const struct tt_watch_config *config);

#endif
