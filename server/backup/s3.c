/* Each request runs on an event loop of its own, on the calling thread. The file is mapped for the
 * upload and read back in ranges, so memory use does not depend on its size. */
#include "server/backup/s3.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "ctl/cluster/backup_file.h"
#include "lib/curl/client.h"
#include "lib/tls/pki.h"
#include "lib/xml/xml.h"

enum {
    RANGE_SIZE = 8 << 20,
    RANGES_MAX = 640,        /* 5 GiB, the limit of an upload */
    FILE_SIZE_MAX = 1 << 20, /* credentials and CAs */
    URL_SIZE_MAX = 8192,
    ARENA_CHUNK = 64 << 10,
    ARENA_MAX = 64 << 20,
    PAGES_MAX = 1000,
    TIMEOUT_MS = 120000,
    UPLOAD_BYTES_PER_MS = 256, /* slowest upload that does not time out */
    POLL_MS = 100,
    HASH_SIZE = 32,
};

struct exchange {
    /* The request. */
    const char *action; /* the IAM action, for messages */
    const char *method;
    const char *name;  /* of the object, or NULL for the bucket */
    const char *query; /* canonical; used if `name` is NULL */
    const char *range; /* value of the Range header, or NULL */
    struct tt_str body;
    struct tt_buf *response; /* receives the body; may be NULL */
    /* The state while it runs. */
    const struct backup_s3 *s3;
    struct tt_web_request request;
    struct tt_loop *loop;
    struct tt_web_client *client;
    struct tt_web_call *call; /* NULL once it is cancelled or done */
    struct tt_timer poll;
    struct tt_err *err;
    int code;
};

static int fail_status(const struct tt_web_result *end, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    const struct xml_node *root = NULL;
    if (xml_read(arena, end->body, &root, NULL) != TT_OK) {
        root = NULL;
    }
    return TT_FAIL(err, TT_EUNAVAILABLE, "status %u %.*s: %.*s", end->status,
                   TT_STR_ARG(xml_text(root, "Code")), TT_STR_ARG(xml_text(root, "Message")));
}

static void responded(void *ctx, const struct tt_web_result *end)
{
    struct exchange *exchange = ctx;
    exchange->call = NULL;
    if (end->code != TT_OK) {
        exchange->code = TT_FAIL(exchange->err, end->code, "%s", end->message);
    } else if (end->status == 416 && exchange->range != NULL) { /* beyond the end of the object */
        tt_buf_reset(exchange->response);
    } else if (end->status / 100 != 2) {
        exchange->code = fail_status(end, exchange->err);
    } else if (exchange->response != NULL) {
        tt_buf_reset(exchange->response);
        tt_buf_str(exchange->response, end->body);
    }
    tt_loop_stop(exchange->loop);
}

static void poll_fired(struct tt_timer *timer)
{
    struct exchange *exchange = TT_CONTAINER_OF(timer, struct exchange, poll);
    if (exchange->call != NULL && atomic_load(exchange->s3->is_stopping)) {
        tt_web_cancel(TT_TAKE(exchange->call));
    }
}

static void loop_started(void *ctx)
{
    struct exchange *exchange = ctx;
    const struct tt_web_limits limits = {.calls_max = 1};
    tt_timer_init(&exchange->poll, exchange->loop, poll_fired);
    tt_timer_start(&exchange->poll, POLL_MS, POLL_MS);
    exchange->client = tt_web_client_new(exchange->loop, &limits);
    exchange->code =
        tt_web_start(exchange->client, &exchange->request, &exchange->call, exchange->err);
    if (exchange->code != TT_OK) {
        tt_loop_stop(exchange->loop);
    }
}

static void loop_stopping(void *ctx)
{
    struct exchange *exchange = ctx;
    tt_timer_close(&exchange->poll, NULL);
    tt_web_client_close(exchange->client);
}

/* Returns the value of `key` in the default profile of an AWS credentials file, or "". */
static struct tt_str credential(struct tt_str text, const char *key)
{
    struct tt_str line, name;
    bool is_default = true;
    while (tt_str_cut(&text, '\n', &line)) {
        line = tt_str_trim(line);
        if (tt_str_starts(line, TT_STR("["))) {
            is_default = tt_str_eq_c(line, "[default]");
        } else if (is_default && tt_str_cut(&line, '=', &name) &&
                   tt_str_eq_c(tt_str_trim(name), key)) {
            return tt_str_trim(line);
        }
    }
    return TT_STR_NONE;
}

static void write_url(const struct exchange *exchange, struct tt_buf *url)
{
    const struct backup_options *o = exchange->s3->options;
    struct tt_str endpoint = tt_str_c(o->s3_endpoint);
    if (o->s3_endpoint == NULL) {
        tt_buf_printf(url, "https://s3.%s.amazonaws.com", o->s3_region);
    }
    tt_buf_str(url, tt_str_head(endpoint, endpoint.len - tt_str_ends(endpoint, TT_STR("/"))));
    tt_buf_printf(url, "/%.*s", TT_STR_ARG(o->bucket));
    if (exchange->name == NULL) {
        tt_buf_printf(url, "?%s", exchange->query);
    } else if (o->folder.len == 0) {
        tt_buf_printf(url, "/%s", exchange->name);
    } else {
        tt_buf_printf(url, "/%.*s/%s", TT_STR_ARG(o->folder), exchange->name);
    }
}

static int run(struct exchange *exchange, struct tt_str credentials, struct tt_str ca_pem)
{
    TT_AUTO_FREE char *scope = tt_xasprintf("aws:amz:%s:s3", exchange->s3->options->s3_region);
    TT_AUTO_BUF struct tt_buf url = {0};
    uint8_t hash[HASH_SIZE];
    char hex[2 * HASH_SIZE + 1];
    if (EVP_Digest(exchange->body.ptr, exchange->body.len, hash, NULL, EVP_sha256(), NULL) != 1) {
        return TT_FAIL(exchange->err, TT_EINTERNAL, "SHA-256 failed");
    }
    (void)tt_hex_encode(hash, sizeof hash, hex); /* fixed size */
    const struct tt_web_header all[] = {
        {TT_STR("x-amz-content-sha256"), tt_str_c(hex)}, /* required by S3 */
        {TT_STR("x-amz-security-token"), credential(credentials, "aws_session_token")},
        {TT_STR("Content-Type"), tt_str_c(exchange->body.len ? "application/octet-stream" : "")},
        {TT_STR("Range"), tt_str_c(exchange->range)}};
    struct tt_web_header headers[sizeof all / sizeof all[0]];
    size_t count = 0;
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        headers[count] = all[i];
        count += all[i].value.len > 0;
    }
    tt_buf_init(&url, URL_SIZE_MAX);
    write_url(exchange, &url);
    exchange->request = (struct tt_web_request){
        .method = tt_str_c(exchange->method),
        .url = tt_buf_view(&url),
        .headers = headers,
        .header_count = count,
        .body = exchange->body,
        .auth = TT_WEB_AUTH_SIGV4,
        .user = credential(credentials, "aws_access_key_id"),
        .secret = credential(credentials, "aws_secret_access_key"),
        .scope = tt_str_c(scope),
        .ca_pem = ca_pem,
        .timeout_ms = (uint32_t)(TIMEOUT_MS + exchange->body.len / UPLOAD_BYTES_PER_MS),
        .response_size_max = RANGE_SIZE,
        .allows_plain = true,
        .done = responded,
        .ctx = exchange};
    const struct tt_loop_config config = {.name = "backup",
                                          .mailbox_max = 16,
                                          .on_start = loop_started,
                                          .on_stop = loop_stopping,
                                          .ctx = exchange,
                                          .stall_ms_max = TIMEOUT_MS};
    exchange->loop = tt_loop_new(&config, exchange->err);
    if (exchange->loop == NULL) {
        return TT_EINTERNAL;
    }
    tt_loop_run_here(exchange->loop);
    tt_loop_free(exchange->loop);
    return exchange->code;
}

static int send_request(const struct backup_s3 *s3, struct exchange exchange, struct tt_err *err)
{
    const struct backup_options *o = s3->options;
    TT_AUTO_BUF struct tt_buf ca = {0};
    struct tt_buf credentials = {0};
    exchange.s3 = s3;
    exchange.err = err;
    int r = atomic_load(s3->is_stopping)
                ? TT_FAIL(err, TT_ECANCELED, "the server is stopping")
                : tt_file_read(o->s3_credentials, FILE_SIZE_MAX, &credentials, err);
    if (r == TT_OK && o->s3_ca != NULL) {
        r = tt_file_read(o->s3_ca, FILE_SIZE_MAX, &ca, err);
    }
    if (r == TT_OK) {
        r = run(&exchange, tt_buf_view(&credentials), tt_buf_view(&ca));
    }
    tt_pki_buf_wipe(&credentials);
    return r == TT_OK ? TT_OK : TT_WRAP(err, r, "%s on %s", exchange.action, o->s3);
}

/* ---- operations ---- */

static void write_escaped(struct tt_buf *buf, struct tt_str text)
{
    static const char plain[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~";
    for (size_t i = 0; i < text.len; i++) {
        if (memchr(plain, text.ptr[i], sizeof plain - 1) != NULL) {
            tt_buf_char(buf, text.ptr[i]);
        } else {
            tt_buf_printf(buf, "%%%02X", (unsigned char)text.ptr[i]);
        }
    }
}

/* Lists one page. `token` selects the page; it is replaced by that of the next page, or emptied. */
static int list_page(const struct backup_s3 *s3, struct tt_buf *token,
                     struct backup_catalog *catalog, struct tt_err *err)
{
    const struct tt_str path = s3->options->folder;
    TT_AUTO_FREE char *folder = tt_xasprintf("%.*s%s", TT_STR_ARG(path), path.len > 0 ? "/" : "");
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    TT_AUTO_BUF struct tt_buf query;
    TT_AUTO_BUF struct tt_buf body;
    const struct xml_node *root = NULL;
    tt_buf_init(&query, URL_SIZE_MAX);
    tt_buf_init(&body, RANGE_SIZE);
    if (token->len > 0) {
        tt_buf_c(&query, "continuation-token=");
        write_escaped(&query, tt_buf_view(token));
        tt_buf_char(&query, '&');
    }
    tt_buf_c(&query, "list-type=2&prefix=");
    write_escaped(&query, tt_str_c(folder));
    tt_buf_c(&query, catalog->prefix);
    TT_AUTO_FREE char *text = tt_str_xdup(tt_buf_view(&query));
    const struct exchange list = {
        .action = "s3:ListBucket", .method = "GET", .query = text, .response = &body};
    int r = send_request(s3, list, err);
    if (r == TT_OK) {
        r = xml_read(arena, tt_buf_view(&body), &root, err);
    }
    if (r != TT_OK) {
        return r;
    }
    for (const struct xml_node *node = root->first; node != NULL; node = node->next) {
        struct tt_str key = xml_text(node, "Key");
        if (tt_str_eq_c(node->name, "Contents") && tt_str_starts(key, tt_str_c(folder))) {
            backup_catalog_add(catalog, tt_str_skip(key, strlen(folder)));
        }
    }
    tt_buf_reset(token);
    tt_buf_str(token, xml_text(root, "NextContinuationToken"));
    return TT_OK;
}

int backup_s3_list(const struct backup_s3 *s3, struct backup_catalog *catalog, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf token;
    tt_buf_init(&token, URL_SIZE_MAX);
    int r = list_page(s3, &token, catalog, err);
    for (int pages = 1; r == TT_OK && token.len > 0 && pages < PAGES_MAX; pages++) {
        r = list_page(s3, &token, catalog, err);
    }
    return r;
}

int backup_s3_delete(const struct backup_s3 *s3, const char *name, struct tt_err *err)
{
    const struct exchange delete = {.action = "s3:DeleteObject", .method = "DELETE", .name = name};
    return send_request(s3, delete, err);
}

/* Reads RANGE_SIZE bytes from offset `at` into `body`, or fewer at the end of the object. */
static int read_range(const struct backup_s3 *s3, const char *name, size_t at, struct tt_buf *body,
                      struct tt_err *err)
{
    char range[64];
    (void)snprintf(range, sizeof range, "bytes=%zu-%zu", at, at + RANGE_SIZE - 1);
    const struct exchange get = {
        .action = "s3:GetObject", .method = "GET", .name = name, .range = range, .response = body};
    return send_request(s3, get, err);
}

static int download(const struct backup_s3 *s3, const char *name, FILE *file, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, RANGE_SIZE);
    for (size_t i = 0; i < RANGES_MAX && (i == 0 || body.len == RANGE_SIZE); i++) {
        int r = read_range(s3, name, i * RANGE_SIZE, &body, err);
        if (r != TT_OK) {
            return r;
        }
        if (body.len > 0 && (fwrite(body.ptr, body.len, 1, file) != 1 || fflush(file) != 0)) {
            return TT_FAIL_ERRNO(err, errno, "write the download of %s", name);
        }
    }
    return TT_OK;
}

int backup_s3_verify(const struct backup_s3 *s3, const char *name, const char *part,
                     struct tt_err *err)
{
    struct ctl_stream_info info;
    int fd = open(part, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    FILE *file = fd >= 0 ? fdopen(fd, "wb") : NULL;
    int r =
        file != NULL ? download(s3, name, file, err) : TT_FAIL_ERRNO(err, errno, "open %s", part);
    if (file != NULL) {
        (void)fclose(file); /* already flushed */
    } else if (fd >= 0) {
        (void)close(fd); /* nothing was written */
    }
    if (r == TT_OK) {
        r = ctl_backup_verify(part, &info, NULL, err);
    }
    (void)unlink(part); /* the next backup overwrites it */
    return r == TT_OK ? TT_OK : TT_WRAP(err, r, "verify the object %s", name);
}

static int compare(const struct backup_s3 *s3, const char *name, struct tt_str bytes,
                   struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, RANGE_SIZE);
    for (size_t at = 0; at < bytes.len; at += RANGE_SIZE) {
        int r = read_range(s3, name, at, &body, err);
        if (r != TT_OK) {
            return r;
        }
        if (!tt_str_eq(tt_buf_view(&body), tt_str_head(tt_str_skip(bytes, at), RANGE_SIZE))) {
            return TT_FAIL(err, TT_ECORRUPT, "the object %s differs from the uploaded file", name);
        }
    }
    return TT_OK;
}

int backup_s3_upload(const struct backup_s3 *s3, const char *path, const char *name,
                     struct tt_err *err)
{
    struct stat info = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    void *map = fd >= 0 && fstat(fd, &info) == 0
                    ? mmap(NULL, (size_t)info.st_size, PROT_READ, MAP_SHARED, fd, 0)
                    : MAP_FAILED;
    int r = map == MAP_FAILED ? TT_FAIL_ERRNO(err, errno, "read %s", path) : TT_OK;
    if (fd >= 0) {
        (void)close(fd); /* opened read-only */
    }
    if (r != TT_OK) {
        return r;
    }
    const struct exchange put = {.action = "s3:PutObject",
                                 .method = "PUT",
                                 .name = name,
                                 .body = tt_str(map, (size_t)info.st_size)};
    r = send_request(s3, put, err);
    if (r == TT_OK) {
        r = compare(s3, name, put.body, err);
    }
    if (r != TT_OK) {
        TT_IGNORE(backup_s3_delete(s3, name, NULL)); /* the first error is the one to report */
    }
    (void)munmap(map, put.body.len); /* a valid mapping */
    return r;
}
