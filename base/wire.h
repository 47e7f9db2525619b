/* Reads canonical protobuf messages into views and writes them in place.
 *
 * Canonical means that fields appear once each and in ascending order, varints are minimal, and
 * tags are one byte (field numbers 1 to 15). Both protobuf-c and these functions write this form. A
 * reader that must also accept other valid encodings falls back to protobuf-c when one of these
 * functions fails.
 *
 * Ownership: views borrow the input bytes.
 * Thread: any.
 * Errors: false; the read position is then undefined. */
#ifndef BASE_WIRE_H
#define BASE_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/str.h"

enum { TT_WIRE_VARINT = 0, TT_WIRE_FIXED64 = 1, TT_WIRE_BYTES = 2 };
/* Builds the tag for a field number from 1 to 15. */
#define TT_WIRE_TAG(number, type) ((uint8_t)((number) << 3 | (type)))

struct tt_wire {
    const uint8_t *at;  /* next byte */
    const uint8_t *end; /* one past the last byte */
};
static inline struct tt_wire tt_wire_of(struct tt_str bytes)
{
    const uint8_t *at = (const uint8_t *)(const void *)bytes.ptr;
    return (struct tt_wire){at, bytes.len > 0 ? at + bytes.len : at};
}
static inline bool tt_wire_done(const struct tt_wire *wire)
{
    return wire->at == wire->end;
}
/* Consumes `tag` if it is the next byte, and returns whether it was. */
static inline bool tt_wire_tag(struct tt_wire *wire, uint8_t tag)
{
    if (wire->at == wire->end || *wire->at != tag) {
        return false;
    }
    wire->at++;
    return true;
}
/* Consumes a minimally encoded protobuf varint of at most 64 bits into *ret. Returns false if it is
 * malformed. This is the slow path of tt_wire_varint. */
bool tt_wire_long_varint(struct tt_wire *wire, uint64_t *ret);
static inline bool tt_wire_varint(struct tt_wire *wire, uint64_t *ret)
{
    if (wire->at != wire->end && *wire->at < 0x80) {
        *ret = *wire->at++;
        return true;
    }
    return tt_wire_long_varint(wire, ret);
}
static inline bool tt_wire_bytes(struct tt_wire *wire, struct tt_str *ret)
{
    uint64_t size;
    if (!tt_wire_varint(wire, &size) || size > (size_t)(wire->end - wire->at)) {
        return false;
    }
    *ret = tt_str((const char *)wire->at, (size_t)size);
    wire->at += size;
    return true;
}
/* Reads an optional protobuf varint field with `tag` into *ret. If another tag or the end follows,
 * returns true and leaves *ret unchanged. Returns false if the value is malformed or exceeds
 * `max`. */
static inline bool tt_wire_maybe_varint(struct tt_wire *wire, uint8_t tag, uint64_t max,
                                        uint64_t *ret)
{
    uint64_t value;
    if (!tt_wire_tag(wire, tag)) {
        return true;
    }
    if (!tt_wire_varint(wire, &value) || value > max) {
        return false;
    }
    *ret = value;
    return true;
}
/* Reads an optional length-delimited protobuf field with `tag` into *ret, which borrows the input.
 * If another tag or the end follows, returns true and leaves *ret unchanged. Returns false if the
 * field is malformed or longer than `size_max`. */
static inline bool tt_wire_maybe_bytes(struct tt_wire *wire, uint8_t tag, size_t size_max,
                                       struct tt_str *ret)
{
    struct tt_str value;
    if (!tt_wire_tag(wire, tag)) {
        return true;
    }
    if (!tt_wire_bytes(wire, &value) || value.len > size_max) {
        return false;
    }
    *ret = value;
    return true;
}

/* Returns the number of bytes that `value` takes as a protobuf varint. Writers compute the size
 * first and then fill a buffer of exactly that size with the put functions, each of which returns
 * the position of the next byte. */
static inline size_t tt_wire_varint_size(uint64_t value)
{
    return (size_t)(70 - __builtin_clzll(value | 1)) / 7; /* significant bits / 7, rounded up */
}
/* Returns the encoded size of a length-delimited field with `bytes` bytes of payload, including its
 * one-byte tag and its length. */
static inline size_t tt_wire_field_size(size_t bytes)
{
    return 1 + tt_wire_varint_size(bytes) + bytes;
}
static inline uint8_t *tt_wire_put_varint(uint8_t *at, uint64_t value)
{
    for (; value >= 0x80; value >>= 7) {
        *at++ = (uint8_t)(value | 0x80);
    }
    *at++ = (uint8_t)value;
    return at;
}
static inline uint8_t *tt_wire_put_number(uint8_t *at, uint8_t tag, uint64_t value)
{
    *at++ = tag;
    return tt_wire_put_varint(at, value);
}
static inline uint8_t *tt_wire_put_bytes(uint8_t *at, uint8_t tag, struct tt_str bytes)
{
    at = tt_wire_put_number(at, tag, bytes.len);
    if (bytes.len > 0) {
        memcpy(at, bytes.ptr, bytes.len);
    }
    return at + bytes.len;
}

#endif
