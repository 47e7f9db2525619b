/* The event type follows from whether the object matches before and after the change. The line is
 * built once, as shared bytes, from the stored text with its resourceVersion spliced in. An object
 * that was deleted or stopped matching is sent in its previous state, with the revision of the
 * change. */
#include "api/watch/event.h"

#include <inttypes.h>
#include <stdio.h>

#include "api/auth/pod_node.h"
#include "api/watch/undecryptable.h"
#include "base/elide.h"
#include "base/log.h"
#include "lib/json/find.h"
#include "lib/json/stored.h"
#include "model/crd/conversion.h"
#include "model/object/status.h"

enum {
    ARENA_CHUNK_SIZE = 16 << 10,
    ARENA_SIZE_MAX = 64 << 20,
    LINE_SIZE_MAX = 4 << 20, /* a 1 MiB object plus its table row */
};
static const char *const event_names[WATCH_EVENT_COUNT] = {"", "ADDED", "MODIFIED", "DELETED"};

void watch_context_init(struct watch_context *context, const struct tt_sealer *sealer,
                        const struct tt_clock *clock)
{
    memset(context, 0, sizeof *context);
    context->arena = tt_arena_new(ARENA_CHUNK_SIZE, ARENA_SIZE_MAX);
    context->other = tt_arena_new(ARENA_CHUNK_SIZE, ARENA_SIZE_MAX);
    context->sealer = sealer;
    context->clock = clock;
}

static void drop_lines(struct watch_context *context)
{
    for (unsigned event = 0; event < WATCH_EVENT_COUNT; event++) {
        for (unsigned form = 0; form < TT_WATCH_FORM_COUNT; form++) {
            tt_bytes_unref(context->lines[event][form]);
            context->lines[event][form] = NULL;
        }
    }
    context->kind = NULL;
}

void watch_context_fini(struct watch_context *context)
{
    drop_lines(context);
    tt_arena_free(context->arena);
    tt_arena_free(context->other);
    context->arena = NULL;
    context->other = NULL;
}

void watch_context_clear(struct watch_context *context)
{
    drop_lines(context);
    tt_arena_reset(context->arena);
    tt_arena_reset(context->other);
    context->now = context->before = (struct watch_side){.item = NULL};
}

void watch_context_set(struct watch_context *context, const struct tt_change *change)
{
    watch_context_clear(context);
    context->revision = change->revision;
    context->now = (struct watch_side){.item = change->item};
    context->before = (struct watch_side){.item = change->prev};
    context->is_compared = false;
}

static struct tt_str side_text(struct watch_context *context, struct watch_side *side)
{
    if (side->read) {
        return side->text;
    }
    side->read = true;
    side->splice = side->item->value.splice;
    struct tt_err err;
    tt_err_init(&err);
    if (tt_item_text(side->item, context->sealer, context->arena, &side->text, &err)) {
        side->text =
            tt_item_placeholder(side->item, context->sealer, context->arena, &side->splice);
        side->is_placeholder = side->text.len > 0;
        TT_LOG(TT_LOG_WARN, "watch", "failed to read object", TT_F_STR("name", side->item->key),
               TT_F_ERR(&err));
    }
    return side->text;
}

static yyjson_val *side_root(struct watch_context *context, struct watch_side *side)
{
    struct tt_str text = side_text(context, side);
    if (!side->parsed) {
        side->parsed = true;
        yyjson_doc *doc = NULL;
        if (text.len > 0 && tt_json_read_stored(context->arena, text, &doc, NULL) == TT_OK) {
            side->root = yyjson_doc_get_root(doc);
        }
    }
    return side->root;
}

static struct tt_str side_node(struct watch_context *context, struct watch_side *side,
                               const struct watch_side *before)
{
    return side->item != NULL ? tt_pod_node(side->item, side_text(context, side), before->item)
                              : TT_STR("");
}

struct tt_str watch_context_node(struct watch_context *context)
{
    return side_node(context, &context->now, &context->before);
}

struct tt_str watch_context_node_before(struct watch_context *context)
{
    return side_node(context, &context->before, &context->now);
}

/* Returns the parsed object, converted to the watch's version if the kind uses a conversion
 * webhook. */
static yyjson_val *root_for(struct watch_context *context, struct watch_side *side,
                            const struct tt_kind *kind)
{
    struct tt_str text = side_text(context, side);
    if (kind == NULL || kind->schema == NULL || !tt_versions_present(text)) {
        return side_root(context, side);
    }
    tt_arena_reset(context->other);
    return tt_versions_read(kind, context->other, text);
}

static bool side_matches(struct watch_context *context, struct watch_side *side,
                         const struct watch_filter *filter)
{
    if (!side->item) {
        return false;
    }
    if (!filter->labels && !filter->fields) {
        return true;
    }
    struct tt_str node; /* fast path for an agent's pods; not for custom resources */
    bool is_builtin = filter->kind == NULL || filter->kind->schema == NULL;
    if (!filter->labels && is_builtin &&
        tt_field_selector_only(filter->fields, "spec.nodeName", &node)) {
        return side_text(context, side).len > 0 &&
               tt_str_eq(side == &context->before ? watch_context_node_before(context)
                                                  : watch_context_node(context),
                         node);
    }
    yyjson_val *root = root_for(context, side, filter->kind);
    if (side->is_placeholder) {
        return true; /* its labels are unknown, and omitting it would report a deletion */
    }
    if (!root) {
        return false;
    }
    if (filter->labels &&
        !tt_label_selector_imatch(filter->labels, tt_json_get(root, "metadata.labels"))) {
        return false;
    }
    return !filter->fields || tt_field_selector_match(filter->fields, root);
}

static bool is_status_change(struct watch_context *context)
{
    if (!context->is_compared) {
        struct tt_str now = side_text(context, &context->now);
        struct tt_str before = side_text(context, &context->before);
        context->is_compared = true;
        context->is_status_only =
            now.len > 0 && tt_json_find_equal_except(now, before, TT_STR("status"));
    }
    return context->is_status_only;
}

bool watch_context_is_unreadable(struct watch_context *context, const struct watch_filter *filter)
{
    return context->now.item != NULL && (side_text(context, &context->now).len == 0 ||
                                         (filter->is_by_name && context->now.is_placeholder));
}

enum watch_event watch_context_event(struct watch_context *context,
                                     const struct watch_filter *filter)
{
    if (filter->is_by_name && watch_context_is_unreadable(context, filter)) {
        return WATCH_NONE;
    }
    bool now = side_matches(context, &context->now, filter);
    bool before = side_matches(context, &context->before, filter);
    if (now && before) {
        return filter->omits_status && is_status_change(context) ? WATCH_NONE : WATCH_MODIFIED;
    }
    if (now) {
        return WATCH_ADDED;
    }
    return before ? WATCH_DELETED : WATCH_NONE;
}

/* Returns the stored text of the previous state if the event depends on it, else "". */
static struct tt_str needed_before(const struct watch_context *context,
                                   const struct watch_filter *filter)
{
    bool is_needed = !context->now.item || filter->labels || filter->fields || filter->omits_status;
    return is_needed && context->before.item ? context->before.item->value.bytes : TT_STR("");
}

bool watch_context_needs_webhook(const struct watch_context *context,
                                 const struct watch_filter *filter)
{
    const struct tt_kind *kind = filter->kind;
    if (kind == NULL || kind->conversion == NULL) {
        return false;
    }
    struct tt_str before = needed_before(context, filter);
    return (context->now.item && !tt_versions_available(kind, context->now.item->value.bytes)) ||
           (before.len > 0 && !tt_versions_available(kind, before));
}

int watch_context_convert(struct watch_context *context, const struct watch_context *from,
                          const struct watch_filter *filter, const struct tt_watch_sink *sink,
                          struct tt_err *err)
{
    const struct tt_change change = {
        .revision = from->revision, .item = from->now.item, .prev = from->before.item};
    watch_context_set(context, &change);
    struct watch_side *sides[] = {&context->now, &context->before};
    struct tt_str texts[] = {change.item ? change.item->value.bytes : TT_STR(""),
                             needed_before(context, filter)};
    int r = sink->convert(sink->ctx, context->arena, texts, err);
    for (size_t i = 0; r == TT_OK && i < 2; i++) {
        const struct tt_item *item = sides[i]->item;
        if (item != NULL && texts[i].len > 0 && texts[i].ptr != item->value.bytes.ptr) {
            sides[i]->read = true;
            sides[i]->text = texts[i];
            sides[i]->splice = (uint32_t)filter->kind->head.len;
        }
    }
    return r;
}

static struct tt_bytes *buf_to_bytes(const struct tt_buf *buf)
{
    return tt_buf_ok(buf) ? tt_bytes_new(buf->ptr, buf->len) : NULL;
}

static uint8_t *put(uint8_t *out, struct tt_str text)
{
    memcpy(out, text.ptr, text.len);
    return out + text.len;
}

/* Builds a plain JSON line directly, without a buffer, because all sizes are known. */
static struct tt_bytes *json_line(const char *event, struct tt_str text, uint32_t splice,
                                  uint64_t revision)
{
    char spliced[TT_SPLICE_SIZE];
    const struct tt_str parts[] = {
        TT_STR("{\"type\":\""),
        tt_str_c(event),
        TT_STR("\",\"object\":"),
        tt_str(text.ptr, splice),
        tt_str(spliced, tt_object_splice(revision, spliced)),
        tt_str_skip(text, splice),
        TT_STR("}\n"),
    };
    size_t size = 0;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        size += parts[i].len;
    }
    uint8_t *out = NULL;
    struct tt_bytes *bytes = tt_bytes_new_uninit(size, &out);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        out = put(out, parts[i]);
    }
    TT_ASSERT(out == bytes->ptr + bytes->size);
    return bytes;
}

static struct tt_bytes *rendered_line(struct watch_context *context, const char *event,
                                      const struct tt_table_row *row, const struct watch_form *form)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, LINE_SIZE_MAX);
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_printf(&buf, "{\"type\":\"%s\",\"object\":", event);
    int r;
    if (form->form == TT_WATCH_TABLE) {
        struct tt_table_list_meta meta = {.revision = row->revision};
        tt_table_begin(&buf, form->kind, &meta, form->columns);
        struct tt_table_style style = {form->kind, form->include, tt_clock_wall_ms(context->clock)};
        r = tt_table_row(&buf, context->other, &style, row, &err);
        tt_table_end(&buf);
    } else {
        r = tt_object_write_metadata(&buf, context->other, row, &err);
    }
    tt_buf_c(&buf, "}\n");
    if (r) {
        TT_LOG(TT_LOG_WARN, "watch", "failed to render object", TT_F_ERR(&err));
        return NULL;
    }
    return buf_to_bytes(&buf);
}

static struct tt_bytes *build_line(struct watch_context *context, enum watch_event event,
                                   const struct watch_form *form)
{
    struct watch_side *side = event == WATCH_DELETED ? &context->before : &context->now;
    TT_ASSERT(side->item != NULL);
    struct tt_str text = side_text(context, side);
    uint32_t splice = side->splice;
    if (text.len <= splice) {
        return NULL;
    }
    /* Any number of watches can each encode the change, so this memory must not accumulate. */
    tt_arena_reset(context->other);
    text = tt_object_text(form->kind, context->other, text, side->item->mod_revision, &splice);
    if (text.len == 0) {
        return NULL;
    }
    if (form->form == TT_WATCH_JSON) {
        return json_line(event_names[event], text, splice, context->revision);
    }
    struct tt_table_row row = {
        .stored = text, .splice = splice, .revision = context->revision, .first = true};
    return rendered_line(context, event_names[event], &row, form);
}

struct tt_bytes *watch_context_line(struct watch_context *context, enum watch_event event,
                                    const struct watch_form *form)
{
    TT_ASSERT(event > WATCH_NONE && event < WATCH_EVENT_COUNT);
    bool common =
        form->form != TT_WATCH_TABLE || (!form->columns && form->include == TT_INCLUDE_METADATA);
    if (form->kind->alias != NULL) {
        return build_line(context, event, form); /* a storage alias cannot share the line */
    }
    if (!context->kind) {
        context->kind = form->kind;
    }
    bool depends_on_kind = form->form != TT_WATCH_JSON || form->kind->schema != NULL;
    if (!common || (depends_on_kind && context->kind != form->kind)) {
        return build_line(context, event, form);
    }
    struct tt_bytes **line = &context->lines[event][form->form];
    if (!*line) {
        *line = build_line(context, event, form);
    }
    return *line ? tt_bytes_ref(*line) : NULL;
}

struct tt_bytes *watch_line_bookmark(const struct tt_kind *kind, enum tt_watch_form form,
                                     uint64_t revision, bool initial_end)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, (size_t)8 * TT_MESSAGE_SIZE); /* JSON escapes take up to six bytes */
    tt_buf_c(&buf, "{\"type\":\"BOOKMARK\",\"object\":{");
    if (form == TT_WATCH_TABLE) {
        tt_buf_c(&buf, "\"kind\":\"Table\",\"apiVersion\":\"meta.k8s.io/v1\","
                       "\"columnDefinitions\":null,\"rows\":[]");
    } else if (form == TT_WATCH_METADATA) {
        tt_buf_c(&buf, "\"kind\":\"PartialObjectMetadata\",\"apiVersion\":\"meta.k8s.io/v1\"");
    } else {
        tt_buf_printf(&buf, "\"kind\":\"%.*s\",\"apiVersion\":\"%.*s\"", TT_STR_ARG(kind->kind),
                      TT_STR_ARG(kind->api_version));
    }
    tt_buf_printf(&buf, ",\"metadata\":{\"resourceVersion\":\"%" PRIu64 "\"", revision);
    if (form != TT_WATCH_TABLE) {
        tt_buf_c(&buf, ",\"creationTimestamp\":null");
        if (initial_end) {
            tt_buf_c(&buf, ",\"annotations\":{\"k8s.io/initial-events-end\":\"true\"}");
        }
    }
    tt_buf_c(&buf, "}}}\n");
    return buf_to_bytes(&buf);
}

static struct tt_bytes *status_line(const struct tt_status *status)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, (size_t)8 * TT_MESSAGE_SIZE); /* JSON escapes take up to six bytes */
    tt_buf_c(&buf, "{\"type\":\"ERROR\",\"object\":");
    tt_status_write(&buf, status);
    tt_buf_c(&buf, "}\n");
    return buf_to_bytes(&buf);
}

struct tt_bytes *watch_line_error(const struct tt_err *err)
{
    const struct tt_status status = {.http_code = 500,
                                     .reason = TT_STR("InternalError"),
                                     .message = tt_str_c(tt_err_cause(err))};
    return status_line(&status);
}

struct tt_bytes *watch_line_expired(uint64_t revision, uint64_t compacted)
{
    char message[96];
    int size = snprintf(message, sizeof message,
                        "too old resource version: %" PRIu64 " (%" PRIu64 ")", revision, compacted);
    TT_ASSERT(size > 0 && (size_t)size < sizeof message);
    struct tt_status status = {
        .http_code = 410, .reason = TT_STR("Expired"), .message = tt_str(message, (size_t)size)};
    return status_line(&status);
}

struct watch_filter watch_filter_of(const struct tt_watch_config *config)
{
    struct watch_filter filter = {config->labels, config->fields, config->kind,
                                  config->omits_status, false};
    if (filter.labels && tt_label_selector_empty(filter.labels)) {
        filter.labels = NULL;
    }
    if (filter.fields && tt_field_selector_empty(filter.fields)) {
        filter.fields = NULL;
    }
    return filter;
}
