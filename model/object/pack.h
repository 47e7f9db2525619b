/* Packs JSON text by storing its long runs of base64 as bytes, so that a Secret with 1 MiB of data
 * fits a value of the store. Unlike compression, the result does not reveal how repetitive the data
 * is, and a small stored value cannot expand to a large one.
 *
 * Ownership: results are appended to the caller's buffer, which the caller wipes.
 * Thread: any.
 * Errors: overflow is reported through the buffer. */
#ifndef MODEL_OBJECT_PACK_H
#define MODEL_OBJECT_PACK_H

#include "base/buf.h"

/* Returns the number of bytes that tt_pack appends for `text`. */
size_t tt_pack_size(struct tt_str text);
/* Appends the packed form of `text`, which must be smaller than 4 GiB. */
void tt_pack(struct tt_str text, struct tt_buf *buf);
/* Reports whether `bytes` starts with the marker byte of a packed form, which JSON text never does.
 * Does not validate the rest. */
bool tt_is_packed(struct tt_str bytes);
/* Appends the text that `packed` was made from. The caller checks tt_is_packed first, and `buf` for
 * overflow afterwards. Returns false if `packed` is malformed; `buf` may then hold part of the
 * text. */
bool tt_unpack(struct tt_str packed, struct tt_buf *buf);

#endif
