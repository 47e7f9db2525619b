/* All certificates in the file are published, because it holds two CAs during a rotation. Any other
 * content is dropped. */
#include "server/ca.h"

#include "base/file.h"
#include "base/log.h"
#include "reconciler/core/core.h"

#define BEGIN TT_STR("-----BEGIN CERTIFICATE-----")
#define END   TT_STR("-----END CERTIFICATE-----")

struct tt_cell *server_ca_new(void)
{
    return tt_cell_new(sizeof(struct tt_ca_bundle));
}

static void copy_certificates(struct tt_str text, struct tt_ca_bundle *ret)
{
    ptrdiff_t begin;
    while ((begin = tt_str_find_str(text, BEGIN)) >= 0) {
        struct tt_str from = tt_str_skip(text, (size_t)begin);
        ptrdiff_t end = tt_str_find_str(from, END);
        size_t size = end < 0 ? 0 : (size_t)end + END.len;
        if (size == 0 || ret->size + size + 1 > sizeof ret->text) {
            return;
        }
        memcpy(ret->text + ret->size, from.ptr, size);
        ret->size += size;
        ret->text[ret->size++] = '\n';
        text = tt_str_skip(from, size);
    }
}

void server_ca_read(struct tt_cell *cell, const char *path)
{
    TT_AUTO_FREE struct tt_ca_bundle *bundle = TT_NEW(struct tt_ca_bundle);
    TT_AUTO_BUF struct tt_buf text = {0};
    struct tt_err err;
    tt_err_init(&err);
    if (tt_file_read(path, sizeof bundle->text, &text, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "server", "cannot read the CA bundle to publish it to namespaces",
               TT_F_ERR(&err));
        return;
    }
    copy_certificates(tt_buf_view(&text), bundle);
    if (bundle->size > 0) {
        tt_cell_write(cell, bundle);
    }
}
