/* Builds the events of ObjectSources. An object that is encrypted at rest, or too large for an
 * event, is reduced to its identity, so no change can block a source or expose a secret. */
#include "reconciler/events/object_event.h"

#include <inttypes.h>

#include "lib/json/build.h"
#include "model/events/event.h"
#include "model/kinds/area.h"

static struct tt_str number_text(struct tt_arena *arena, uint64_t number)
{
    const char *text = tt_arena_printf(arena, "%" PRIu64, number);
    return tt_str_c(text != NULL ? text : "");
}

/* Returns NULL if `item` is NULL or unreadable. */
static yyjson_val *parse(const struct object_batch *batch, const struct tt_item *item)
{
    struct tt_str text;
    yyjson_doc *doc = NULL;
    return tt_item_json(batch->pass->seal, item, batch->scratch, &text) &&
                   tt_json_read(batch->scratch, text, &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

static int encode(struct object_batch *batch, yyjson_mut_doc *doc, yyjson_mut_val *event,
                  uint64_t revision, struct tt_err *err)
{
    const struct tt_view *source = batch->source;
    char time[TT_TIME_TEXT_SIZE];
    const char *id =
        tt_arena_printf(batch->scratch, "%.*s-%" PRIu64, TT_STR_ARG(tt_view_uid(source)), revision);
    const char *path = tt_arena_printf(
        batch->scratch, "/apis/" TT_EVENTS_GROUP "/v1/namespaces/%.*s/objectsources/%.*s",
        TT_STR_ARG(source->ref.ns), TT_STR_ARG(source->ref.name));
    if (event == NULL || id == NULL || path == NULL ||
        !tt_json_set_str(doc, event, "specversion", TT_STR("1.0")) ||
        !tt_json_set_str(doc, event, "id", tt_str_c(id)) ||
        !tt_json_set_str(doc, event, "source", tt_str_c(path)) ||
        !tt_json_set_str(doc, event, "time",
                         tt_str(time, tt_time_format_ms(batch->pass->now_ms, time)))) {
        return TT_TOO_LARGE(err, "the event");
    }
    int r = tt_event_encode_derived(&batch->records, event, batch->publisher, err);
    batch->count += r == TT_OK;
    return r;
}

/* Returns the hop count of the event that started an Execution or its top-level ancestor. */
static int64_t hops_of(const struct object_batch *batch, struct tt_object_ref ref, yyjson_val *root)
{
    int64_t hops = 0;
    ref.name = tt_json_get_str(root, "spec.outermost");
    if (ref.name.len > 0) {
        TT_AUTO_BUF struct tt_buf key;
        tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
        root = tt_key_object(&key, &ref, NULL) == TT_OK
                   ? parse(batch, tt_version_get(batch->pass->version, tt_buf_view(&key)))
                   : NULL;
    }
    yyjson_val *text =
        yyjson_obj_get(tt_json_get(root, "metadata.annotations"), TT_EVENT_HOPS_ANNOTATION);
    return tt_str_to_i64(tt_json_str_of(text), &hops) && hops > 0 && hops <= INT32_MAX ? hops : 0;
}

/* Returns an object as the API does, but without managedFields. */
static yyjson_mut_val *present(const struct object_batch *batch, yyjson_mut_doc *doc,
                               yyjson_val *root, const struct tt_item *item)
{
    yyjson_mut_val *object = yyjson_val_mut_copy(doc, root);
    if (object == NULL) {
        return NULL;
    }
    (void)tt_json_remove_path(object, "metadata.managedFields"); /* it may be absent */
    return tt_json_set_str(doc, object, "metadata.resourceVersion",
                           number_text(batch->scratch, item->mod_revision))
               ? object
               : NULL;
}

static yyjson_mut_val *whole_data(const struct object_batch *batch, yyjson_mut_doc *doc,
                                  const struct tt_change *change, yyjson_val *root, bool has_old)
{
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    yyjson_mut_val *object = present(batch, doc, root, item);
    return has_old
               ? TT_JSON_BUILD(doc, "{object: %, oldObject: %}", TT_IN(object),
                               TT_IN(present(batch, doc, parse(batch, change->prev), change->prev)))
               : TT_JSON_BUILD(doc, "{object: %}", TT_IN(object));
}

static yyjson_mut_val *identity_data(const struct object_batch *batch, yyjson_mut_doc *doc,
                                     const struct tt_object_ref *ref, yyjson_val *root)
{
    const struct tt_kind *kind = batch->selection.kind;
    return TT_JSON_BUILD(doc,
                         "{object: {apiVersion: %, kind: %, "
                         "metadata: {name: %, namespace: %?, uid: %?}}, truncated: true}",
                         TT_IN(kind->api_version), TT_IN(kind->kind), TT_IN(ref->name),
                         TT_IN(ref->ns), TT_IN(tt_json_get_str(root, "metadata.uid")));
}

static bool is_selected(const struct tt_object_selection *selection, yyjson_val *root)
{
    return (selection->labels == NULL ||
            tt_label_selector_imatch(selection->labels, tt_json_get(root, "metadata.labels"))) &&
           tt_field_selector_match(selection->fields, root);
}

int object_batch_add(struct object_batch *batch, const struct tt_change *change, struct tt_err *err)
{
    enum { WITH_OLD, WHOLE, IDENTITY, WITHOUT_SUBJECT };
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    const struct tt_kind *kind = batch->selection.kind;
    struct tt_object_ref ref;
    tt_arena_reset(batch->scratch);
    yyjson_val *root = parse(batch, item);
    if (!tt_key_parse(item->key, &ref) || !is_selected(&batch->selection, root)) {
        return TT_OK;
    }
    bool is_update = change->item != NULL && change->prev != NULL;
    const char *what = is_update ? "updated" : change->item != NULL ? "created" : "deleted";
    struct tt_str type = tt_object_event_type(batch->scratch, kind->kind, what);
    int64_t hops = tt_str_eq_c(kind->kind, "Execution") ? hops_of(batch, ref, root) : 0;
    int r = TT_OK, form = is_update ? WITH_OLD : WHOLE;
    for (form = tt_kind_hooks(kind)->strategy.is_encrypted ? IDENTITY : form;
         form <= WITHOUT_SUBJECT; form++) {
        yyjson_mut_doc *doc = tt_json_new(batch->scratch);
        yyjson_mut_val *data = form < IDENTITY
                                   ? whole_data(batch, doc, change, root, form == WITH_OLD)
                                   : identity_data(batch, doc, &ref, root);
        yyjson_mut_val *event = TT_JSON_BUILD(
            doc, "{type: %, subject: %?, " TT_EVENT_HOPS ": %?, data: %}", TT_IN(type),
            TT_IN(form < WITHOUT_SUBJECT ? ref.name : TT_STR("")), TT_IN(hops), TT_IN(data));
        r = encode(batch, doc, event, change->revision, form == WITHOUT_SUBJECT ? err : NULL);
        if (r == TT_OK) {
            break;
        }
    }
    return r;
}

int object_batch_add_gap(struct object_batch *batch, uint64_t from, uint64_t to, struct tt_err *err)
{
    tt_arena_reset(batch->scratch);
    yyjson_mut_doc *doc = tt_json_new(batch->scratch);
    yyjson_mut_val *event = TT_JSON_BUILD(
        doc, "{type: %, data: {afterRevision: %, untilRevision: %}}",
        TT_IN(tt_object_event_type(batch->scratch, batch->selection.kind->kind, "gap")),
        TT_IN((int64_t)from), TT_IN((int64_t)to));
    return encode(batch, doc, event, to, err);
}
