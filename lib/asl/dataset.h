/* Splits a file into the items of a distributed Map, one part of the file at a time. The formats
 * are those of ReaderConfig: a JSON array, JSON Lines and CSV. Source: AWS, "ItemReader (Map)".
 *
 * Ownership: items are allocated in the document's arena.
 * Thread: one.
 * Errors: TT_EBADREQUEST for a malformed file; TT_ETOOLARGE if the arena is exhausted. */
#ifndef LIB_ASL_DATASET_H
#define LIB_ASL_DATASET_H

#include "lib/json/json.h"

struct asl_dataset {
    struct tt_arena *arena;
    yyjson_mut_doc *doc;
    yyjson_mut_val *config;  /* the ReaderConfig */
    yyjson_mut_val *headers; /* CSV column names; NULL: the next row has them */
    struct tt_str rest;      /* the unparsed bytes; advances by whole items */
    bool is_start;           /* `rest` is at the start of the file */
    bool is_last;            /* `rest` extends to the end of the file */
    bool is_closed;          /* the JSON array has ended */
};

/* Parses the next item into *ret_item, which is NULL if `rest` holds no complete item. A CSV row
 * becomes an object keyed by column name: missing fields are "", and extra fields are dropped. */
int asl_dataset_next(struct asl_dataset *d, yyjson_mut_val **ret_item,
                     struct tt_err *err) TT_MUST_USE;
/* Returns TT_EBADREQUEST if the array of CSV column names has more than 1000 entries or contains
 * duplicates. */
int asl_dataset_check_headers(yyjson_mut_val *headers, struct tt_err *err) TT_MUST_USE;
/* Returns the character that a CSVDelimiter such as "PIPE" names, or '\0'. */
char asl_dataset_delimiter(struct tt_str name);

#endif
