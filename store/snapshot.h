/* The frame format shared by the snapshot writer and reader.
 * A frame is {u32 payload size, u32 CRC-32C of the payload, payload}, little-endian. The payload is
 * one SnapshotRecord; proto/snapshot.proto defines their order.
 *
 * Ownership: constants only.
 * Thread: any.
 * Errors: see the reader and the writer. */
#ifndef STORE_SNAPSHOT_H
#define STORE_SNAPSHOT_H

#include "proto/snapshot.pb-c.h"
#include "store/apply.h"

enum {
    STORE_SNAPSHOT_FORMAT = 1,
    STORE_FRAME_HEAD_SIZE = 8,
    STORE_FRAME_SIZE_MAX = 2 << 20,      /* payload; fits the largest row and its envelope */
    STORE_RECORD_SIZE_TARGET = 64 << 10, /* a record is closed at this many bytes */
    STORE_RECORD_COUNT_MAX = 256         /* maximum rows per record */
};
enum { STORE_AUDIT_HEAD_SIZE = sizeof(uint64_t) + TT_AUDIT_HASH_SIZE };

#endif
