/* The Events of a pass. Their strings are copied to a separate arena that outlives the rest of the
 * pass, because Events are recorded only after the commit. */
#include "reconciler/engine/pass.h"

#include "base/elide.h"

enum { EVENT_ARENA_CHUNK = 4 << 10, EVENT_ARENA_MAX = 1 << 20 /* further events are dropped */ };

/* Copies *text into the event arena. Returns false if the arena is full. */
static bool keep_text(struct tt_pass *pass, struct tt_str *text)
{
    text->ptr = tt_arena_strndup(pass->event_arena, text->len > 0 ? text->ptr : "", text->len);
    return text->ptr != NULL;
}

void tt_pass_event(struct tt_pass *pass, const struct tt_view *about, enum tt_pass_event_type type,
                   const char *reason, const char *fmt, ...)
{
    const struct tt_kind *kind = tt_pass_kind(pass, &about->ref);
    if (kind == NULL || pass->event_count == TT_PASS_EVENTS_MAX) {
        return; /* Events are best effort */
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, (size_t)4 * TT_MESSAGE_SIZE);
    va_list args;
    va_start(args, fmt);
    tt_buf_vprintf(&text, fmt, args);
    va_end(args);
    char message[TT_EVENT_MESSAGE_MAX + 1];
    size_t size = tt_elide(tt_buf_view(&text), message, sizeof message);
    struct tt_event_occurrence note = {.api_version = kind->api_version,
                                       .kind = kind->kind,
                                       .ns = about->ref.ns,
                                       .name = about->ref.name,
                                       .uid = tt_view_uid(about),
                                       .component = pass->component != NULL ? pass->component
                                                                            : "tutti-server",
                                       .warning = type == TT_EVENT_WARNING,
                                       .message = tt_str(message, size)};
    if (pass->event_arena == NULL) {
        pass->event_arena = tt_arena_new(EVENT_ARENA_CHUNK, EVENT_ARENA_MAX);
    }
    note.reason = tt_arena_strndup(pass->event_arena, reason, strlen(reason));
    if (note.reason != NULL && keep_text(pass, &note.ns) && keep_text(pass, &note.name) &&
        keep_text(pass, &note.uid) && keep_text(pass, &note.message)) {
        pass->events[pass->event_count++] = note;
    }
}
