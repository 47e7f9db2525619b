/* Implements standard output and the formats that are generated directly from JSON values. */
#include "ctl/common/output.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "base/elide.h"
#include "base/mem.h"
#include "base/printable.h"
#include "lib/json/json.h"
#include "lib/yaml/write.h"

enum { VALUE_SIZE_MAX = 1 << 30 };

int ctl_format_parse(const char *text, enum ctl_format *ret, struct tt_err *err)
{
    static const struct {
        const char *name; /* the value of -o */
        enum ctl_format format;
    } formats[] = {{"wide", CTL_FORMAT_WIDE},
                   {"json", CTL_FORMAT_JSON},
                   {"yaml", CTL_FORMAT_YAML},
                   {"name", CTL_FORMAT_NAME}};
    if (text == NULL) {
        *ret = CTL_FORMAT_TABLE;
        return TT_OK;
    }
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        if (strcmp(text, formats[i].name) == 0) {
            *ret = formats[i].format;
            return TT_OK;
        }
    }
    return TT_FAIL(err, TT_EBADREQUEST,
                   "invalid output format \"%s\": must be json, yaml, name or wide", text);
}

void ctl_write_json(struct tt_buf *buf, const yyjson_val *val)
{
    size_t size = 0;
    char *text = yyjson_val_write_opts(val, YYJSON_WRITE_PRETTY_TWO_SPACES, NULL, &size, NULL);
    if (text == NULL) {
        buf->failed = true;
        return;
    }
    tt_buf_printable_json(buf, tt_str(text, size));
    tt_buf_char(buf, '\n');
    tt_free(text); /* yyjson's default allocator is libc's, like ours */
}

void ctl_write_compact_json(struct tt_buf *buf, yyjson_val *val)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, VALUE_SIZE_MAX);
    tt_json_write(&json, val);
    tt_buf_printable_json(buf, tt_buf_view(&json));
    buf->failed |= !tt_buf_ok(&json);
}

size_t ctl_write_printable(struct tt_buf *buf, struct tt_str text)
{
    return tt_buf_printable(buf, text);
}

void ctl_print_value(enum ctl_format format, yyjson_val *val)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, VALUE_SIZE_MAX);
    if (format == CTL_FORMAT_YAML) {
        tt_yaml_write(&buf, val);
    } else {
        ctl_write_json(&buf, val);
    }
    ctl_print_buf(&buf);
}

double ctl_number(yyjson_val *val)
{
    return yyjson_is_raw(val) ? strtod(yyjson_get_raw(val), NULL) : yyjson_get_num(val);
}

/* Appends `text` as ctl_write_printable does, but keeps newlines and tabs. */
static void write_printable_lines(struct tt_buf *buf, struct tt_str text)
{
    size_t start = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '\n' || text.ptr[i] == '\t') {
            (void)tt_buf_printable(buf, tt_str(text.ptr + start, i - start));
            tt_buf_char(buf, text.ptr[i]);
            start = i + 1;
        }
    }
    (void)tt_buf_printable(buf, tt_str_skip(text, start));
}

void ctl_print_text(FILE *out, struct tt_str text)
{
    TT_AUTO_BUF struct tt_buf shown;
    tt_buf_init(&shown, text.len);
    if (text.len > 0 && isatty(fileno(out)) == 1) {
        write_printable_lines(&shown, text);
        text = tt_buf_view(&shown);
    }
    if (text.len > 0) {
        (void)fwrite(text.ptr, 1, text.len, out); /* ctl_output_end detects failures */
    }
}

void ctl_print_to(FILE *out, const char *fmt, ...)
{
    TT_AUTO_BUF struct tt_buf text;
    va_list args;
    tt_buf_init(&text, VALUE_SIZE_MAX);
    va_start(args, fmt);
    tt_buf_vprintf(&text, fmt, args);
    va_end(args);
    ctl_print_text(out, tt_buf_view(&text));
}

void ctl_print_buf(const struct tt_buf *buf)
{
    ctl_print_text(stdout, tt_buf_view(buf));
    if (!tt_buf_ok(buf)) {
        (void)fflush(stdout); /* keeps the order if both streams go to one file */
        (void)fputs("\nwarning: the output is truncated because of its size\n", stderr);
    }
}

int ctl_output_end(struct tt_err *err)
{
    if (fflush(stdout) != 0 || ferror(stdout)) {
        return TT_FAIL(err, TT_EIO, "cannot write to standard output");
    }
    return TT_OK;
}

bool ctl_is_interactive(void)
{
    return isatty(STDERR_FILENO) == 1;
}

char *ctl_error_text(const struct tt_err *err)
{
    TT_AUTO_FREE char *text = tt_err_text(err);
    TT_AUTO_BUF struct tt_buf shown;
    tt_buf_init(&shown, VALUE_SIZE_MAX);
    write_printable_lines(&shown, tt_str_c(text));
    return tt_str_xdup(tt_buf_view(&shown));
}

void ctl_print_error(const char *prefix, const struct tt_err *err)
{
    TT_AUTO_FREE char *text = ctl_error_text(err);
    (void)fflush(stdout); /* keeps the order if both streams go to one file */
    ctl_print_to(stderr, "%s%s%s\n", prefix != NULL ? prefix : "", prefix != NULL ? ": " : "",
                 text);
}

int ctl_format_parse_data(const char *text, enum ctl_format *ret, struct tt_err *err)
{
    int r = ctl_format_parse(text, ret, err);
    bool is_known = *ret == CTL_FORMAT_TABLE || *ret == CTL_FORMAT_JSON || *ret == CTL_FORMAT_YAML;
    return r != TT_OK || is_known ? r : TT_FAIL(err, TT_EBADREQUEST, "-o must be json or yaml");
}
