/* The S3 requests of a Map Run. They are ordinary tasks without history events, so they have the
 * credentials and permissions of any AWS task. A file is read in ranges that start at an item
 * boundary. A failed request fails the run with States.ItemReaderFailed or ResultWriterFailed. */
#include <openssl/evp.h>
#include <stdlib.h>

#include "lib/asl/dataset.h"
#include "lib/asl/map_run.h"
#include "lib/asl/states.h"

enum {
    RANGE_SIZE = 32 << 10,
    RANGE_SIZE_MAX = 176 << 10,  /* fits in a task's result as base64 */
    PENDING_SIZE_MAX = 48 << 10, /* bytes of items that are taken from one page */
    KEYS_PER_PAGE = 200,
    FILE_SIZE_MAX = 280 << 10,
    FILES_MAX = 1000, /* of each status; the manifest lists them all */
    TEXT_SIZE_MAX = 4 << 20,
};

static const char *const statuses[] = {"SUCCEEDED", "FAILED"};

static struct tt_str copy_of(struct asl_execution *x, const struct tt_buf *buf)
{
    char *copy =
        tt_buf_ok(buf) ? tt_arena_strndup(x->arena, buf->len > 0 ? buf->ptr : "", buf->len) : NULL;
    x->is_full = x->is_full || copy == NULL;
    return copy != NULL ? tt_str(copy, buf->len) : TT_STR("");
}

struct tt_str asl_map_text(struct asl_execution *x, yyjson_mut_val *val)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    if (val != NULL) {
        tt_json_mut_write(&text, val);
    }
    return copy_of(x, &text);
}

static struct tt_str checked(struct asl_execution *x, const char *text)
{
    x->is_full = x->is_full || text == NULL;
    return tt_str_c(text != NULL ? text : "");
}

struct tt_str asl_map_run_arn(struct asl_execution *x, const struct asl_thread *t)
{
    struct tt_str machine = x->info.machine_id.len > 0 ? x->info.machine_id : TT_STR("");
    struct tt_str label = tt_json_mut_get_str(t->state, "Label");
    struct tt_str id = tt_json_mut_str_of(t->fanout.run->id);
    ptrdiff_t at = tt_str_find_str(machine, TT_STR("stateMachine:"));
    return checked(x, tt_arena_printf(x->arena, "%.*smapRun:%.*s/%.*s:%.*s",
                                      TT_STR_ARG(tt_str_head(machine, at > 0 ? (size_t)at : 0)),
                                      TT_STR_ARG(x->info.machine_name),
                                      TT_STR_ARG(label.len > 0 ? label : TT_STR("Map")),
                                      TT_STR_ARG(id)));
}

bool asl_map_has_records(const struct asl_thread *t)
{
    struct tt_str form = tt_json_mut_get_str(t->state, "ResultWriter.WriterConfig.Transformation");
    return t->fanout.run->target != NULL || tt_str_eq_c(form, "NONE");
}

static void fail(struct asl_map_run *run, struct tt_str cause)
{
    run->error = run->request == ASL_READ ? TT_STR("States.ItemReaderFailed")
                                          : TT_STR("States.ResultWriterFailed");
    run->cause = cause;
}

/* Returns a copy of the parameters without the member `omitted`. */
static yyjson_mut_val *parameters_of(struct asl_execution *x, yyjson_mut_val *given,
                                     const char *omitted)
{
    yyjson_mut_val *copy = tt_json_copy(x->doc, given);
    x->is_full = x->is_full || copy == NULL;
    (void)yyjson_mut_obj_remove_key(copy, omitted);
    return copy;
}

static void set_text(struct asl_execution *x, yyjson_mut_val *input, const char *key,
                     struct tt_str text)
{
    x->is_full |= text.len > 0 && !tt_json_put_str(x->doc, input, tt_str_c(key), text);
}

/* ---- reading ---- */

static bool is_listing(const struct asl_thread *t)
{
    return tt_str_eq_c(tt_json_mut_get_str(t->state, "ItemReader.Resource"), ASL_S3_LIST);
}

static void request_page(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_map_run *run = t->fanout.run;
    yyjson_mut_val *input = parameters_of(x, run->source, "MaxKeys");
    run->request = ASL_READ;
    if (is_listing(t)) {
        asl_put_u64(x, input, "MaxKeys", KEYS_PER_PAGE);
        set_text(x, input, "ContinuationToken", tt_json_mut_str_of(run->cursor));
        asl_request(x, t, TT_STR(ASL_S3_LIST), input);
        return;
    }
    run->page_size = run->page_size > 0 ? run->page_size : RANGE_SIZE;
    const char *range =
        tt_arena_printf(x->arena, "bytes=%llu-%llu", (unsigned long long)run->offset,
                        (unsigned long long)(run->offset + run->page_size - 1));
    set_text(x, input, "Range", checked(x, range));
    set_text(x, input, "IfMatch", tt_json_mut_str_of(run->cursor));
    asl_request(x, t, TT_STR(ASL_S3_GET), input);
}

static void add_pending(struct asl_execution *x, struct asl_map_run *run, yyjson_mut_val *item)
{
    run->pending = run->pending != NULL ? run->pending : yyjson_mut_arr(x->doc);
    x->is_full |= !yyjson_mut_arr_append(run->pending, tt_json_share(x->doc, item));
    run->is_read = ++run->total == run->items_max;
}

static void read_listing(struct asl_execution *x, struct asl_map_run *run, yyjson_mut_val *response)
{
    size_t i, count;
    yyjson_mut_val *object;
    yyjson_mut_arr_foreach(tt_json_member(response, TT_STR("Contents")), i, count, object)
    {
        yyjson_mut_val *item = asl_details(x);
        asl_put_str(x, item, "Etag", tt_json_mut_get_str(object, "ETag"));
        asl_put_str(x, item, "Key", tt_json_mut_get_str(object, "Key"));
        asl_put_u64(x, item, "LastModified",
                    (uint64_t)tt_json_mut_get_i64(object, "LastModified", 0) / 1000);
        asl_put_u64(x, item, "Size", (uint64_t)tt_json_mut_get_i64(object, "Size", 0));
        asl_put_str(x, item, "StorageClass", tt_json_mut_get_str(object, "StorageClass"));
        if (!run->is_read) {
            add_pending(x, run, item);
        }
    }
    run->cursor = tt_json_member(response, TT_STR("NextContinuationToken"));
    run->is_read |= tt_json_mut_str_of(run->cursor).len == 0;
}

static struct tt_str decode(struct asl_execution *x, struct tt_str text)
{
    unsigned char *bytes = text.len > 0 ? asl_alloc(x, text.len) : NULL;
    int size = bytes != NULL ? EVP_DecodeBlock(bytes, (const uint8_t *)text.ptr, (int)text.len) : 0;
    size -= tt_str_ends(text, TT_STR("=")) + tt_str_ends(text, TT_STR("=="));
    return size > 0 ? tt_str((const char *)bytes, (size_t)size) : TT_STR("");
}

static void read_page(struct asl_execution *x, struct asl_thread *t, yyjson_mut_val *response)
{
    struct asl_map_run *run = t->fanout.run;
    struct asl_map_run before = *run;
    struct tt_str page = decode(x, tt_json_mut_get_str(response, "Body"));
    struct asl_dataset d = {.arena = x->arena,
                            .doc = x->doc,
                            .config = tt_json_mut_get(t->state, "ItemReader.ReaderConfig"),
                            .headers = run->headers,
                            .rest = page,
                            .is_start = run->offset == 0,
                            .is_last = page.len < run->page_size,
                            .is_closed = run->is_closed};
    struct tt_err err;
    tt_err_init(&err);
    if (page.len > run->page_size) {
        fail(run, TT_STR("The server ignored the Range header."));
        return;
    }
    run->pending = NULL; /* it is empty */
    for (size_t size = 0; size < PENDING_SIZE_MAX && !run->is_read;) {
        yyjson_mut_val *item;
        if (asl_dataset_next(&d, &item, &err) != TT_OK) {
            *run = before;
            fail(run, checked(x, tt_arena_printf(x->arena, "%s", tt_err_cause(&err))));
            return;
        }
        if (item == NULL) {
            run->is_read = d.is_last;
            break;
        }
        size_t item_size = asl_size(item, x->run->limits->payload_size_max, 1);
        if (item_size > x->run->limits->payload_size_max) {
            *run = before;
            fail(run, TT_STR("An item is too large or nested too deeply."));
            return;
        }
        size += item_size + 1;
        add_pending(x, run, item);
    }
    size_t used = d.is_start ? 0 : page.len - d.rest.len;
    if (used == 0 && !run->is_read && run->page_size == RANGE_SIZE_MAX) {
        fail(run, TT_STR("An item exceeds 176 KiB."));
    }
    run->page_size = used == 0 ? RANGE_SIZE_MAX : RANGE_SIZE;
    run->offset += used;
    run->headers = d.headers;
    run->is_closed = d.is_closed;
    run->cursor = tt_json_member(response, TT_STR("ETag"));
}

/* ---- writing ---- */

static int by_index(const void *a, const void *b)
{
    int64_t left = 0, right = 0;
    (void)tt_json_mut_to_i64(yyjson_mut_arr_get_first(*(yyjson_mut_val *const *)a), &left);
    (void)tt_json_mut_to_i64(yyjson_mut_arr_get_first(*(yyjson_mut_val *const *)b), &right);
    return (left > right) - (left < right);
}

/* Returns the values of the first `count` results, in the order of their items. */
static yyjson_mut_val *values_of(struct asl_execution *x, const struct asl_thread *t,
                                 yyjson_mut_val *list, size_t count)
{
    bool is_flat = tt_str_eq_c(
        tt_json_mut_get_str(t->state, "ResultWriter.WriterConfig.Transformation"), "FLATTEN");
    yyjson_mut_val **entries = asl_alloc(x, (count + 1) * sizeof(yyjson_mut_val *));
    yyjson_mut_val *out = yyjson_mut_arr(x->doc), *entry = yyjson_mut_arr_get_first(list);
    if (entries == NULL) {
        return out;
    }
    for (size_t i = 0; i < count; i++, entry = entry->next) {
        entries[i] = entry;
    }
    qsort(entries, count, sizeof(yyjson_mut_val *), by_index);
    for (size_t i = 0; i < count; i++) {
        yyjson_mut_val *value = yyjson_mut_arr_get_last(entries[i]);
        bool is_spread = is_flat && yyjson_mut_is_arr(value);
        size_t left = is_spread ? yyjson_mut_arr_size(value) : 1;
        value = is_spread ? yyjson_mut_arr_get_first(value) : value;
        for (; left > 0; left--, value = value->next) {
            x->is_full |= !yyjson_mut_arr_append(out, tt_json_share(x->doc, value));
        }
    }
    return out;
}

static bool is_lines(const struct asl_thread *t)
{
    return tt_str_eq_c(tt_json_mut_get_str(t->state, "ResultWriter.WriterConfig.OutputType"),
                       "JSONL");
}

static struct tt_str lines_of(struct asl_execution *x, yyjson_mut_val *values)
{
    size_t i, count;
    yyjson_mut_val *value;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    yyjson_mut_arr_foreach(values, i, count, value)
    {
        tt_json_mut_write(&text, value);
        tt_buf_char(&text, '\n');
    }
    return copy_of(x, &text);
}

static struct tt_str key_of(struct asl_execution *x, const struct asl_map_run *run,
                            struct tt_str file)
{
    struct tt_str prefix = tt_json_mut_get_str(run->target, "Prefix");
    bool has_slash = prefix.len == 0 || tt_str_ends(prefix, TT_STR("/"));
    return checked(x, tt_arena_printf(x->arena, "%.*s%s%.*s/%.*s",
                                      TT_STR_ARG(prefix.len > 0 ? prefix : TT_STR("")),
                                      has_slash ? "" : "/", TT_STR_ARG(tt_json_mut_str_of(run->id)),
                                      TT_STR_ARG(file)));
}

static struct tt_str file_key(struct asl_execution *x, const struct asl_thread *t, size_t status,
                              size_t number)
{
    const char *name = tt_arena_printf(x->arena, "%s_%zu.json%s", statuses[status], number,
                                       is_lines(t) ? "l" : "");
    return key_of(x, t->fanout.run, checked(x, name));
}

static void put_file(struct asl_execution *x, struct asl_thread *t, struct tt_str key,
                     struct tt_str body)
{
    struct asl_map_run *run = t->fanout.run;
    if (body.len > FILE_SIZE_MAX) {
        fail(run, TT_STR("A result, with its input, exceeds 280 KiB. Set WriterConfig's "
                         "Transformation to COMPACT, or use smaller batches."));
        return;
    }
    unsigned char *encoded = asl_alloc(x, body.len / 3 * 4 + 8);
    yyjson_mut_val *input = parameters_of(x, run->target, "Prefix");
    if (encoded != NULL) {
        int size = EVP_EncodeBlock(encoded, (const uint8_t *)body.ptr, (int)body.len);
        set_text(x, input, "Key", key);
        set_text(x, input, "Body", tt_str((const char *)encoded, (size_t)size));
        run->writing_size = body.len;
        asl_request(x, t, TT_STR(ASL_S3_PUT), input);
    }
}

static size_t entry_size(yyjson_mut_val *entry)
{
    return asl_size(yyjson_mut_arr_get_last(entry), SIZE_MAX / 2, 1) + 1;
}

static void write_results(struct asl_execution *x, struct asl_thread *t, size_t status)
{
    struct asl_map_run *run = t->fanout.run;
    struct asl_map_results *results = &run->results[status];
    size_t i, count, size = 0, number = yyjson_mut_arr_size(results->files);
    yyjson_mut_val *entry;
    run->request = ASL_WRITE_SUCCEEDED + status;
    run->writing_count = 0;
    if (number == FILES_MAX) {
        fail(run, TT_STR("The results need more than 1,000 files. Reduce the outputs."));
        return;
    }
    yyjson_mut_arr_foreach(results->list, i, count, entry)
    {
        size += entry_size(entry);
        run->writing_count += i == 0 || size <= 2 * ASL_RESULTS_FILE_SIZE;
    }
    yyjson_mut_val *values = values_of(x, t, results->list, run->writing_count);
    put_file(x, t, file_key(x, t, status, number),
             is_lines(t) ? lines_of(x, values) : asl_map_text(x, values));
}

static void write_manifest(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_map_run *run = t->fanout.run;
    yyjson_mut_val *manifest = asl_details(x), *files = asl_details(x), *size;
    size_t i, count;
    for (size_t status = 0; status < 2; status++) {
        yyjson_mut_val *list = yyjson_mut_arr(x->doc);
        yyjson_mut_arr_foreach(run->results[status].files, i, count, size)
        {
            yyjson_mut_val *file = asl_details(x);
            asl_put_str(x, file, "Key", file_key(x, t, status, i));
            asl_put(x, file, "Size", size);
            x->is_full |= !yyjson_mut_arr_append(list, file);
        }
        asl_put(x, files, statuses[status], list);
    }
    asl_put(x, files, "PENDING", yyjson_mut_arr(x->doc));
    asl_put_str(x, manifest, "DestinationBucket", tt_json_mut_get_str(run->target, "Bucket"));
    asl_put_str(x, manifest, "MapRunArn", asl_map_run_arn(x, t));
    asl_put(x, manifest, "ResultFiles", files);
    run->request = ASL_WRITE_MANIFEST;
    put_file(x, t, key_of(x, run, TT_STR("manifest.json")), asl_map_text(x, manifest));
}

/* Removes the results that the last request wrote. */
static void record_file(struct asl_execution *x, struct asl_map_run *run)
{
    struct asl_map_results *results = &run->results[run->request == ASL_WRITE_FAILED];
    for (uint64_t i = 0; i < run->writing_count && yyjson_mut_arr_size(results->list) > 0; i++) {
        yyjson_mut_val *entry = yyjson_mut_arr_remove_first(results->list);
        size_t size = entry_size(entry);
        int64_t items = 0;
        (void)tt_json_mut_to_i64(yyjson_mut_arr_get(entry, 1), &items);
        results->size -= size < results->size ? size : results->size;
        run->items.written += (uint64_t)items;
        run->children.written++;
    }
    results->size = yyjson_mut_arr_size(results->list) > 0 ? results->size : 0;
    x->is_full |= !yyjson_mut_arr_add_uint(x->doc, results->files, run->writing_size);
}

yyjson_mut_val *asl_map_result(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_map_run *run = t->fanout.run;
    if (run->target == NULL) {
        yyjson_mut_val *list = run->results[0].list;
        yyjson_mut_val *values = values_of(x, t, list, yyjson_mut_arr_size(list));
        struct tt_str text = is_lines(t) ? lines_of(x, values) : TT_STR_NONE;
        return text.ptr != NULL ? yyjson_mut_strn(x->doc, text.ptr, text.len) : values;
    }
    yyjson_mut_val *result = asl_details(x), *details = asl_details(x);
    asl_put_str(x, details, "Bucket", tt_json_mut_get_str(run->target, "Bucket"));
    asl_put_str(x, details, "Key", key_of(x, run, TT_STR("manifest.json")));
    asl_put_str(x, result, "MapRunArn", asl_map_run_arn(x, t));
    asl_put(x, result, "ResultWriterDetails", details);
    return result;
}

/* ---- requests ---- */

void asl_map_request(struct asl_execution *x, struct asl_thread *t, bool is_done)
{
    struct asl_map_run *run = t->fanout.run;
    for (size_t status = 0; status < 2 && run->target != NULL; status++) {
        if (run->results[status].size >= (is_done ? 1 : ASL_RESULTS_FILE_SIZE)) {
            write_results(x, t, status);
            return;
        }
    }
    if (!run->is_read && run->selected == run->total) {
        request_page(x, t);
    } else if (is_done && run->target != NULL && !run->is_written) {
        write_manifest(x, t);
    }
}

static void on_failure(struct asl_execution *x, struct asl_thread *t,
                       const struct tt_asl_signal *signal)
{
    struct asl_map_run *run = t->fanout.run;
    struct tt_str cause = signal->cause.len > 0 ? signal->cause : signal->error;
    /* S3 rejects a range that starts at the end of the file. */
    if (run->request == ASL_READ && !is_listing(t) && cause.len > 0 &&
        tt_str_find_str(cause, TT_STR("Status Code: 416")) >= 0) {
        read_page(x, t, NULL);
    } else {
        fail(run, cause);
    }
}

void asl_map_response(struct asl_execution *x, struct asl_thread *t,
                      const struct tt_asl_signal *signal)
{
    struct asl_map_run *run = t->fanout.run;
    yyjson_mut_doc *doc = NULL;
    if (signal->kind != TT_ASL_TASK_SUCCEEDED && signal->kind != TT_ASL_TASK_FAILED) {
        return;
    }
    t->job = (struct asl_job){.number = 0};
    asl_ready(x, t, ASL_FANOUT);
    if (signal->kind == TT_ASL_TASK_FAILED) {
        on_failure(x, t, signal);
    } else if (run->request == ASL_WRITE_MANIFEST) {
        run->is_written = true;
    } else if (run->request != ASL_READ) {
        record_file(x, run);
    } else if (tt_json_parse(x->arena, signal->output, TT_JSON_DUPLICATES_REJECT, NULL, &doc,
                             NULL) != TT_OK) {
        fail(run, TT_STR("The response is not valid JSON."));
    } else if (is_listing(t)) {
        read_listing(x, run, yyjson_mut_doc_get_root(doc));
    } else {
        read_page(x, t, yyjson_mut_doc_get_root(doc));
    }
}
