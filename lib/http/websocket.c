/* A frame consists of flags and opcode, a 7-, 16- or 64-bit size, a 4-byte mask and the payload. */
#include "lib/http/websocket.h"

#include <openssl/evp.h>

enum { FIN = 0x80, RESERVED = 0x70, MASKED = 0x80, MASK_SIZE = 4, CONTROL_MAX = 125 };

void tt_websocket_accept(struct tt_str key, char out[TT_WEBSOCKET_ACCEPT_SIZE])
{
    static const char magic[] = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1024);
    tt_buf_str(&text, tt_str_head(key, 512)); /* a valid key has 24 bytes */
    tt_buf_c(&text, magic);
    int ok = EVP_Digest(text.ptr, text.len, digest, &size, EVP_sha1(), NULL);
    TT_ASSERT(ok == 1 && tt_base64_encoded_size(size) == TT_WEBSOCKET_ACCEPT_SIZE - 1);
    (void)tt_base64_encode(digest, size, out);
}

/* Returns the size of the frame header, based on the bytes read so far. */
static size_t expected_head_size(const struct tt_websocket *socket)
{
    size_t size = socket->head_size < 2 ? 0 : socket->head[1] & 0x7fU;
    return 2 + (size == 126 ? 2U : size == 127 ? 8U : 0U) + MASK_SIZE;
}

static int begin_payload(struct tt_websocket *socket)
{
    uint8_t first = socket->head[0];
    unsigned opcode = first & 0x0fU;
    size_t wide = socket->head_size - MASK_SIZE - 2;
    uint64_t size = wide == 0 ? socket->head[1] & 0x7fU : 0;
    for (size_t i = 0; i < wide; i++) {
        size = size << 8 | socket->head[2 + i];
    }
    bool is_control = opcode >= TT_WEBSOCKET_CLOSE;
    bool is_known = opcode <= TT_WEBSOCKET_BINARY || (is_control && opcode <= TT_WEBSOCKET_PONG);
    bool is_orphan = opcode == 0 && socket->kind == 0; /* continuation without a message */
    if ((first & RESERVED) != 0 || (socket->head[1] & MASKED) == 0 || !is_known || is_orphan ||
        (is_control && (size > CONTROL_MAX || (first & FIN) == 0))) {
        return TT_EPROTO;
    }
    if (!is_control && opcode != 0) {
        socket->kind = (enum tt_websocket_kind)opcode;
        socket->is_first = true;
    }
    socket->left = size;
    socket->mask_at = 0;
    socket->in_payload = true;
    return TT_OK;
}

static void read_chunk(struct tt_websocket *socket, struct tt_str *input,
                       struct tt_websocket_chunk *ret_chunk)
{
    unsigned opcode = socket->head[0] & 0x0fU;
    bool is_control = opcode >= TT_WEBSOCKET_CLOSE;
    const uint8_t *mask = socket->head + socket->head_size - MASK_SIZE;
    struct tt_str part = tt_str_head(*input, TT_WEBSOCKET_CHUNK_MAX);
    part = socket->left < part.len ? tt_str_head(part, (size_t)socket->left) : part;
    for (size_t i = 0; i < part.len; i++) {
        socket->chunk[i] = (char)((uint8_t)part.ptr[i] ^ mask[socket->mask_at++ % MASK_SIZE]);
    }
    *input = tt_str_skip(*input, part.len);
    socket->left -= part.len;
    *ret_chunk = (struct tt_websocket_chunk){
        is_control ? (enum tt_websocket_kind)opcode : socket->kind, tt_str(socket->chunk, part.len),
        is_control || socket->is_first};
    socket->is_first = socket->is_first && is_control;
    if (socket->left == 0) {
        socket->in_payload = false;
        socket->head_size = 0;
    }
}

bool tt_websocket_next(struct tt_websocket *socket, struct tt_str *input,
                       struct tt_websocket_chunk *ret_chunk, int *ret_code)
{
    *ret_code = TT_OK;
    while (!socket->in_payload && input->len > 0) {
        /* An invalid header stays complete, so that further input fails again. */
        if (socket->head_size < expected_head_size(socket)) {
            socket->head[socket->head_size++] = (uint8_t)input->ptr[0];
            *input = tt_str_skip(*input, 1);
        }
        if (socket->head_size == expected_head_size(socket)) {
            *ret_code = begin_payload(socket);
            if (*ret_code != TT_OK) {
                return false;
            }
        }
    }
    if (!socket->in_payload || (input->len == 0 && socket->left > 0)) {
        return false;
    }
    read_chunk(socket, input, ret_chunk);
    return true;
}

void tt_websocket_put(struct tt_buf *out, enum tt_websocket_kind kind, struct tt_str first,
                      struct tt_str second)
{
    uint64_t size = first.len + second.len;
    size_t wide = size < 126 ? 0 : size <= UINT16_MAX ? 2 : 8;
    tt_buf_char(out, (char)(FIN | (unsigned)kind));
    tt_buf_char(out, (char)(wide == 0 ? size : wide == 2 ? 126 : 127));
    for (size_t i = wide; i > 0; i--) {
        tt_buf_char(out, (char)(size >> (8 * (i - 1))));
    }
    tt_buf_str(out, first);
    tt_buf_str(out, second);
}
