/* tuttictl events publish, dead-letters, replay and redrive: one request each to a subresource of a
 * Topic or a Subscription. The server validates the events. */
#include "ctl/events/events.h"

#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"
#include "base/rng.h"
#include "ctl/common/output.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { PATH_SIZE_MAX = 4096, BODY_SIZE_MAX = 2 << 20, ARENA_MAX = 64 << 20 };

struct options {
    const char *type, *source, *id, *subject, *data, *file;
    const char *from;
};

void ctl_subresource_path(struct tt_buf *path, const struct ctl_session *session,
                          const char *singular, const char *word, const char *subresource)
{
    tt_buf_init(path, PATH_SIZE_MAX);
    tt_buf_c(path, "/apis/events.tutti.dev/v1/namespaces/");
    tt_uri_encode(path, ctl_session_namespace(session));
    tt_buf_printf(path, "/%ss/", singular);
    tt_uri_encode(path, tt_str_c(ctl_plain_name(word, singular)));
    tt_buf_printf(path, "/%s", subresource);
}

static long long number_in(const struct ctl_response *response, const char *name)
{
    return tt_json_get_i64(yyjson_doc_get_root(response->doc), name, 0);
}

static int prepare_publish(const struct ctl_args *args, struct tt_err *err)
{
    const struct options *options = args->state;
    if (options->file == NULL) {
        return options->type != NULL ? TT_OK
                                     : TT_FAIL(err, TT_EBADREQUEST, "--type or -f is required");
    }
    return options->type || options->source || options->id || options->subject || options->data
               ? TT_FAIL(err, TT_EBADREQUEST, "-f cannot be combined with the options of an event")
               : TT_OK;
}

static int write_event(const struct options *options, const char *id, struct tt_buf *body,
                       struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, ARENA_MAX);
    struct tt_json_writer w;
    char time[TT_TIME_TEXT_SIZE];
    yyjson_doc *data = NULL;
    int r = options->data ? tt_json_read_strict(arena, tt_str_c(options->data), &data, err) : TT_OK;
    if (r != TT_OK) {
        return TT_WRAP(err, r, "--data must be JSON");
    }
    tt_json_begin(&w, body);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "specversion", "1.0");
    tt_json_c(&w, "id", id);
    tt_json_c(&w, "source", options->source != NULL ? options->source : "tuttictl");
    tt_json_c(&w, "type", options->type);
    tt_json_c(&w, "subject", options->subject);
    tt_json_str(&w, "time",
                tt_str(time, tt_time_format_ms(tt_clock_wall_ms(tt_clock_real()), time)));
    tt_json_raw(&w, "data", tt_str_c(data != NULL ? options->data : "null"));
    tt_json_object_end(&w);
    return tt_buf_ok(body) ? TT_OK : TT_TOO_LARGE(err, "the event");
}

static int run_publish(const struct ctl_args *args, struct tt_err *err)
{
    const struct options *options = args->state;
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    char uuid[TT_UUID_TEXT_SIZE];
    tt_uuid_v4(uuid);
    const char *id = options->id != NULL ? options->id : uuid;
    ctl_subresource_path(&path, args->session, "topic", args->words[0], "publish");
    tt_buf_init(&body, BODY_SIZE_MAX);
    int r = options->file == NULL
                ? write_event(options, id, &body, err)
                : tt_file_read(strcmp(options->file, "-") == 0 ? "/dev/stdin" : options->file,
                               BODY_SIZE_MAX, &body, err);
    if (r != TT_OK) {
        return r;
    }
    bool is_batch = tt_str_starts(tt_str_trim(tt_buf_view(&body)), TT_STR("["));
    const struct ctl_request request = {.method = "POST",
                                        .path = tt_buf_view(&path),
                                        .body = tt_buf_view(&body),
                                        .content_type = is_batch
                                                            ? "application/cloudevents-batch+json"
                                                            : "application/cloudevents+json"};
    r = ctl_send_json(args->session, &request, &response, err);
    if (r == TT_OK && options->file == NULL) {
        ctl_print("event %s published\n", id);
    } else if (r == TT_OK) {
        long long count = number_in(&response, "accepted");
        ctl_print("%lld event%s published\n", count, count == 1 ? "" : "s");
    }
    return r;
}

static int prepare_replay(const struct ctl_args *args, struct tt_err *err)
{
    const struct options *options = args->state;
    return options->from != NULL ? TT_OK : TT_FAIL(err, TT_EBADREQUEST, "--from is required");
}

static int post(const struct ctl_args *args, const char *subresource,
                struct ctl_response *ret_response, struct tt_err *err)
{
    const struct options *options = args->state;
    TT_AUTO_BUF struct tt_buf path;
    ctl_subresource_path(&path, args->session, "subscription", args->words[0], subresource);
    if (options->from != NULL) {
        tt_buf_c(&path, "?from=");
        tt_uri_encode(&path, tt_str_c(options->from));
    }
    const struct ctl_request request = {.method = "POST", .path = tt_buf_view(&path)};
    return ctl_send_json(args->session, &request, ret_response, err);
}

static int run_replay(const struct ctl_args *args, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = post(args, "replay", &response, err);
    if (r == TT_OK) {
        long long count = number_in(&response, "count");
        ctl_print("subscription/%s continues at offset %lld, with %lld event%s to read\n",
                  ctl_plain_name(args->words[0], "subscription"), number_in(&response, "cursor"),
                  count, count == 1 ? "" : "s");
    }
    return r;
}

static int run_redrive(const struct ctl_args *args, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = post(args, "redrive", &response, err);
    if (r == TT_OK) {
        long long count = number_in(&response, "count");
        ctl_print("subscription/%s redrives %lld dead letter%s\n",
                  ctl_plain_name(args->words[0], "subscription"), count, count == 1 ? "" : "s");
    }
    return r;
}

static int run_dead_letters(const struct ctl_args *args, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    for (long long from = 0;; from = number_in(&response, "continueFrom")) {
        TT_AUTO_BUF struct tt_buf path;
        ctl_subresource_path(&path, args->session, "subscription", args->words[0], "deadletters");
        tt_buf_printf(&path, "?limit=1000&from=%lld", from);
        int r = ctl_get(args->session, tt_buf_view(&path), &response, err);
        yyjson_val *items = yyjson_obj_get(yyjson_doc_get_root(response.doc), "items"), *item;
        if (r != TT_OK || yyjson_arr_size(items) == 0) {
            return r;
        }
        yyjson_arr_iter letters = yyjson_arr_iter_with(items);
        while ((item = yyjson_arr_iter_next(&letters)) != NULL) {
            TT_AUTO_BUF struct tt_buf line;
            tt_buf_init(&line, BODY_SIZE_MAX);
            ctl_write_compact_json(&line, yyjson_obj_get(item, "event"));
            ctl_print("%s\n", line.ptr);
        }
    }
}

static const struct ctl_option publish_options[] = {
    CTL_OPTION(struct options, type, "type", 0, "TYPE", "Type of the event, such as order.placed"),
    CTL_OPTION(struct options, source, "source", 0, "SOURCE",
               "Producer of the event (default: tuttictl)"),
    CTL_OPTION(struct options, id, "id", 0, "ID", "ID, unique within the source (default: random)"),
    CTL_OPTION(struct options, subject, "subject", 0, "SUBJECT",
               "What the event is about; also its ordering key"),
    CTL_OPTION(struct options, data, "data", 'd', "JSON", "Payload of the event"),
    CTL_OPTION(struct options, file, "filename", 'f', "FILE",
               "File with a CloudEvent or an array of them as JSON; - for standard input"),
    {.name = NULL},
};
static const struct ctl_option replay_options[] = {
    CTL_OPTION(struct options, from, "from", 0, "POSITION",
               "Where to continue: earliest, latest, an offset or an RFC 3339 time"),
    {.name = NULL},
};

#define ONE_OBJECT                                                                                 \
    .state = CTL_ZERO_STATE(struct options), .args_min = 1, .args_max = 1, .needs_session = true

const struct ctl_command ctl_publish_commands[] = {
    {
        .name = "events publish",
        .usage = "TOPIC (--type TYPE | -f FILE) [OPTIONS]",
        .summary = "Publish CloudEvents to a Topic.",
        .help =
            "Returns once the events are stored durably. A Topic ignores an event whose source\n"
            "and ID it has stored in the last five minutes.\n\n"
            "Examples:\n"
            "  tuttictl events publish orders --type order.placed -d '{\"total\": 40}'\n"
            "  tuttictl events publish orders -f events.json",
        .options = publish_options,
        .prepare = prepare_publish,
        .run = run_publish,
        ONE_OBJECT,
    },
    {
        .name = "events dead-letters",
        .usage = "SUBSCRIPTION [OPTIONS]",
        .summary = "Print the events that a Subscription could not deliver.",
        .help = "Prints one CloudEvent as JSON on each line. Its attribute tuttierror has the "
                "reason.\n\n"
                "Examples:\n"
                "  tuttictl events dead-letters billing",
        .run = run_dead_letters,
        ONE_OBJECT,
    },
    {
        .name = "events redrive",
        .usage = "SUBSCRIPTION [OPTIONS]",
        .summary = "Deliver the dead letters of a Subscription again.",
        .help = "An event that fails again becomes a new dead letter.\n\n"
                "Examples:\n"
                "  tuttictl events redrive billing",
        .run = run_redrive,
        ONE_OBJECT,
    },
    {
        .name = "events replay",
        .usage = "SUBSCRIPTION --from POSITION [OPTIONS]",
        .summary = "Deliver the retained events of a Subscription again.",
        .help =
            "Moves the Subscription to a position in its Topic. A position after its current one\n"
            "skips the undelivered events before that.\n\n"
            "Examples:\n"
            "  tuttictl events replay billing --from 2026-03-01T08:00:00Z\n"
            "  tuttictl events replay billing --from latest",
        .options = replay_options,
        .prepare = prepare_replay,
        .run = run_replay,
        ONE_OBJECT,
    },
    {.name = NULL},
};
