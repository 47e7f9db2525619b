/* Signs a request with Signature Version 4. libcurl's signer cannot serve arbitrary operations:
 * its versions disagree on how to escape the path and sort the query (ADR 0457). */
#include "lib/aws/model.h"

#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <stdlib.h>

#include "base/clock.h"

enum { DIGEST_SIZE = 32, HEX_SIZE = 2 * DIGEST_SIZE + 1, TEXT_SIZE_MAX = 1 << 20 };

static void hash(struct tt_str text, char hex[HEX_SIZE])
{
    uint8_t digest[DIGEST_SIZE];
    int ok = EVP_Digest(text.ptr, text.len, digest, NULL, EVP_sha256(), NULL);
    TT_ASSERT(ok == 1);
    (void)tt_hex_encode(digest, sizeof digest, hex);
}

static int compare_entries(const void *left, const void *right)
{
    const struct tt_aws_header *a = left, *b = right;
    int order = tt_str_cmp(a->name, b->name);
    return order != 0 ? order : tt_str_cmp(a->value, b->value);
}

static void write_query(struct tt_buf *out, struct tt_str query)
{
    TT_AUTO_FREE struct tt_aws_header *fields = tt_xcalloc(query.len / 2 + 1, sizeof *fields);
    struct tt_str field;
    size_t count = 0;
    while (query.len > 0 && tt_str_cut(&query, '&', &field)) {
        (void)tt_str_cut(&field, '=', &fields[count].name); /* every field has one */
        fields[count++].value = field;
    }
    qsort(fields, count, sizeof *fields, compare_entries);
    for (size_t i = 0; i < count; i++) {
        tt_buf_printf(out, "%s%.*s=%.*s", i > 0 ? "&" : "", TT_STR_ARG(fields[i].name),
                      TT_STR_ARG(fields[i].value));
    }
}

/* Appends the canonical headers to `out` and their names to `names`. */
static void write_headers(struct tt_buf *out, struct tt_buf *names, struct tt_arena *arena,
                          const struct tt_aws_request *request, struct tt_str host)
{
    struct tt_aws_header sorted[TT_AWS_HEADERS_MAX + 1] = {{TT_STR("host"), host}};
    size_t count = 1;
    for (size_t i = 0; i < request->header_count; i++) {
        struct tt_str name = request->headers[i].name;
        char *lower = tt_arena_strndup(arena, name.ptr, name.len);
        for (size_t n = 0; lower != NULL && n < name.len; n++) {
            lower[n] = lower[n] >= 'A' && lower[n] <= 'Z' ? (char)(lower[n] | 0x20) : lower[n];
        }
        out->failed |= lower == NULL;
        sorted[count++] = (struct tt_aws_header){tt_str_c(lower != NULL ? lower : ""),
                                                 tt_str_trim(request->headers[i].value)};
    }
    qsort(sorted, count, sizeof *sorted, compare_entries);
    for (size_t i = 0; i < count; i++) {
        struct tt_str value = sorted[i].value;
        tt_buf_printf(names, "%s%.*s", i > 0 ? ";" : "", TT_STR_ARG(sorted[i].name));
        tt_buf_printf(out, "%.*s:", TT_STR_ARG(sorted[i].name));
        for (size_t n = 0; n < value.len; n++) {
            if (value.ptr[n] != ' ' || value.ptr[n - 1] != ' ') { /* the first is not a space */
                tt_buf_char(out, value.ptr[n]);
            }
        }
        tt_buf_char(out, '\n');
    }
}

/* Appends the path, which every service except S3 escapes a second time, and returns the host as
 * the HTTP client sends it. */
static struct tt_str write_path(struct tt_buf *out, struct tt_str endpoint, struct tt_str path,
                                bool is_s3)
{
    bool is_plain = tt_str_starts(endpoint, TT_STR("http://"));
    struct tt_str rest = tt_str_skip(endpoint, is_plain ? 7 : 8);
    struct tt_str port = is_plain ? TT_STR(":80") : TT_STR(":443");
    ptrdiff_t slash = tt_str_find(rest, '/');
    struct tt_str host = slash >= 0 ? tt_str_head(rest, (size_t)slash) : rest;
    aws_escape(out, tt_str_skip(rest, host.len), is_s3 ? "/%" : "/");
    aws_escape(out, path, is_s3 ? "/%" : "/");
    return tt_str_head(host, host.len - (tt_str_ends(host, port) ? port.len : 0));
}

/* Derives the key from each part of the scope in turn, and signs `text` with it. */
static void sign_text(struct tt_str secret, struct tt_str scope, struct tt_str text,
                      char hex[HEX_SIZE])
{
    TT_AUTO_FREE char *first = tt_xasprintf("AWS4%.*s", TT_STR_ARG(secret));
    uint8_t key[DIGEST_SIZE], next[DIGEST_SIZE];
    struct tt_str current = tt_str_c(first), part;
    size_t first_size = current.len;
    for (bool is_last = false; !is_last; current = tt_str((const char *)key, sizeof key)) {
        is_last = !tt_str_cut(&scope, '/', &part);
        part = is_last ? text : part;
        const uint8_t *done = HMAC(EVP_sha256(), current.ptr, (int)current.len,
                                   (const uint8_t *)part.ptr, part.len, next, NULL);
        TT_ASSERT(done != NULL);
        memcpy(key, next, sizeof key);
    }
    OPENSSL_cleanse(first, first_size);
    (void)tt_hex_encode(key, sizeof key, hex);
}

static bool add_header(struct tt_aws_request *request, const char *name, struct tt_str value)
{
    if (value.ptr == NULL || request->header_count == TT_AWS_HEADERS_MAX ||
        tt_aws_header(request->headers, request->header_count, tt_str_c(name)).ptr != NULL) {
        return false;
    }
    request->headers[request->header_count++] = (struct tt_aws_header){tt_str_c(name), value};
    return true;
}

int tt_aws_sign(struct tt_arena *arena, const struct tt_aws_signer *signer, struct tt_str endpoint,
                struct tt_aws_request *request, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO_BUF struct tt_buf names;
    char now[TT_TIME_TEXT_SIZE], body_hash[HEX_SIZE], hex[HEX_SIZE];
    bool is_s3 = tt_str_eq_c(signer->service, "s3");
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_init(&names, TEXT_SIZE_MAX);
    (void)tt_time_format(signer->now_ms, now);
    hash(request->body, body_hash);
    const char *date = tt_arena_printf(arena, "%.4s%.2s%.2sT%.2s%.2s%.2sZ", now, now + 5, now + 8,
                                       now + 11, now + 14, now + 17);
    const char *scope =
        tt_arena_printf(arena, "%.4s%.2s%.2s/%.*s/%.*s/aws4_request", now, now + 5, now + 8,
                        TT_STR_ARG(signer->region), TT_STR_ARG(signer->service));
    if (scope == NULL || !add_header(request, "X-Amz-Date", tt_str_c(date)) ||
        (signer->session.len > 0 &&
         !add_header(request, "X-Amz-Security-Token", signer->session)) ||
        (is_s3 && !add_header(request, "X-Amz-Content-SHA256",
                              tt_str_c(tt_arena_printf(arena, "%s", body_hash))))) {
        return TT_FAIL(err, TT_EINVALID, "the request sets a header that its signature needs");
    }
    tt_buf_printf(&text, "%.*s\n", TT_STR_ARG(request->method));
    struct tt_str host = write_path(&text, endpoint, request->path, is_s3);
    tt_buf_char(&text, '\n');
    write_query(&text, request->query);
    tt_buf_char(&text, '\n');
    write_headers(&text, &names, arena, request, host);
    tt_buf_printf(&text, "\n%.*s\n%s", TT_STR_ARG(tt_buf_view(&names)), body_hash);
    if (!tt_buf_ok(&text)) {
        return TT_TOO_LARGE(err, "the request");
    }
    hash(tt_buf_view(&text), hex);
    tt_buf_reset(&text);
    tt_buf_printf(&text, "AWS4-HMAC-SHA256\n%s\n%s\n%s", date, scope, hex);
    sign_text(signer->key, tt_str_c(scope), tt_buf_view(&text), hex);
    const char *value = tt_arena_printf(
        arena, "AWS4-HMAC-SHA256 Credential=%.*s/%s, SignedHeaders=%s, Signature=%s",
        TT_STR_ARG(signer->key_id), scope, names.ptr, hex);
    return add_header(request, "Authorization", tt_str_c(value))
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID, "the request sets a header that its signature needs");
}
