/* Implements "audit verify". Each server has its own copy of the log, so each is asked to verify
 * it. Failure: a copy that is damaged, or that cannot be verified, makes the command fail. */
#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { PATH_SIZE_MAX = 2048, OUTPUT_SIZE_MAX = 1 << 20, TIMEOUT_MS = 30 * 60 * 1000 };

struct verify_options {
    const char *expect, *output;
    bool only_one;
};

struct verification {
    struct ctl_request request;
    enum ctl_format format;
    struct tt_buf out; /* lines, or the items of a JSON array */
    size_t damaged_count, unverified_count;
};

static void add_report(struct verification *self, yyjson_val *report)
{
    struct tt_buf *out = &self->out;
    bool is_intact = yyjson_is_true(yyjson_obj_get(report, "intact"));
    yyjson_val *item;
    size_t i, count;
    long long total = 0;
    self->damaged_count += !is_intact;
    if (self->format != CTL_FORMAT_TABLE) {
        tt_buf_c(out, out->len > 0 ? "," : "{\"items\":[");
        ctl_write_compact_json(out, report);
        return;
    }
    yyjson_arr_foreach(yyjson_obj_get(report, "chains"), i, count, item)
    {
        total += tt_json_get_i64(item, "verified", 0);
    }
    (void)ctl_write_printable(out, tt_json_get_str(report, "server"));
    tt_buf_printf(out, ": %s, %lld records verified\n", is_intact ? "intact" : "DAMAGED", total);
    yyjson_arr_foreach(yyjson_obj_get(report, "problems"), i, count, item)
    {
        tt_buf_c(out, "  ");
        (void)ctl_write_printable(out, tt_json_str_of(item));
        tt_buf_char(out, '\n');
    }
}

static void verify_other(struct verification *self, const struct ctl_args *args, yyjson_val *server)
{
    TT_AUTO(ctl_session) session = NULL;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct tt_err err;
    tt_err_init(&err);
    int r = ctl_session_open_at(&args->common, tt_json_get_str(server, "address"), &session, &err);
    if (r == TT_OK) { /* unlike the verification, this gives up on a stopped server soon */
        r = ctl_send(session, &(struct ctl_request){.method = "GET", .path = TT_STR("/livez")},
                     &response, &err);
    }
    if (r == TT_OK) {
        r = ctl_send_json(session, &self->request, &response, &err);
    }
    if (r == TT_OK) {
        add_report(self, yyjson_doc_get_root(response.doc));
    } else {
        self->unverified_count++;
        ctl_print_error(yyjson_get_str(yyjson_obj_get(server, "name")), &err);
    }
}

static void print_reports(struct verification *self, yyjson_val *first)
{
    if (self->format != CTL_FORMAT_TABLE) {
        tt_buf_c(&self->out, "]}");
        yyjson_doc *doc = yyjson_read(self->out.ptr, self->out.len, 0);
        ctl_print_value(self->format, yyjson_doc_get_root(doc));
        yyjson_doc_free(doc);
        return;
    }
    if (self->damaged_count == 0) {
        tt_buf_c(&self->out, "Checkpoint for --expect: ");
        (void)ctl_write_printable(&self->out, tt_json_get_str(first, "checkpoint"));
        tt_buf_char(&self->out, '\n');
    }
    ctl_print_buf(&self->out);
}

static int run_verify(const struct ctl_args *args, struct tt_err *err)
{
    const struct verify_options *options = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, PATH_SIZE_MAX);
    tt_buf_c(&path, "/tutti/v1/audit/verify");
    if (options->expect != NULL) {
        tt_buf_c(&path, "?expect=");
        tt_uri_encode(&path, tt_str_c(options->expect));
    }
    struct verification self = {
        .request = {.method = "GET", .path = tt_buf_view(&path), .timeout_ms = TIMEOUT_MS}};
    int r = ctl_format_parse_data(options->output, &self.format, err);
    if (r == TT_OK) {
        r = ctl_get(args->session, TT_STR("/version"), &response, err);
    }
    if (r == TT_OK) {
        r = ctl_send_json(args->session, &self.request, &response, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *first = yyjson_doc_get_root(response.doc), *server;
    bool is_only_one = options->only_one || args->common.site != NULL;
    yyjson_val *others = is_only_one ? NULL : yyjson_obj_get(first, "otherServers");
    size_t i, count;
    tt_buf_init(&self.out, OUTPUT_SIZE_MAX);
    add_report(&self, first);
    yyjson_arr_foreach(others, i, count, server)
    {
        verify_other(&self, args, server);
    }
    print_reports(&self, first);
    tt_buf_fini(&self.out);
    if (self.damaged_count > 0) {
        return TT_FAIL(err, TT_ECORRUPT, "the audit log is damaged on %zu of %zu servers",
                       self.damaged_count, 1 + yyjson_arr_size(others));
    }
    return self.unverified_count == 0
               ? TT_OK
               : TT_FAIL(err, TT_EUNAVAILABLE,
                         "%zu of %zu servers could not be verified; --one-server skips them",
                         self.unverified_count, 1 + yyjson_arr_size(others));
}

static const struct ctl_option verify_options[] = {
    CTL_OPTION(struct verify_options, expect, "expect", 0, "CHECKPOINT",
               "Require the log to still contain what an earlier run verified"),
    CTL_OPTION(struct verify_options, only_one, "one-server", 0, NULL,
               "Verify only the server that receives the request"),
    CTL_OPTION(struct verify_options, output, "output", 'o', "FORMAT",
               "Output format: json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_audit_verify_commands[] = {
    {
        .name = "audit verify",
        .usage = "[OPTIONS]",
        .summary = "Check that the audit log has not been altered.",
        .help = "Makes every server hash its copy of the audit log, and fails if one was edited,\n"
                "truncated or reordered. Store the printed checkpoint outside the cluster: with\n"
                "--expect, a later run also detects a log that was rewritten on all servers.\n\n"
                "Examples:\n"
                "  tuttictl audit verify\n"
                "  tuttictl audit verify --expect \"$(cat checkpoint)\"",
        .options = verify_options,
        .state = CTL_ZERO_STATE(struct verify_options),
        .needs_session = true,
        .run = run_verify,
    },
    {.name = NULL},
};
