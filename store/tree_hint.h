/* Searches the sorted keys of a node without dereferencing most of them.
 * A node's keys are scattered in memory, so a plain binary search costs one cache miss per step.
 * Instead, the node stores the common prefix of its keys and, in one array, the next four bytes of
 * each key as an integer (its word). A search key without that prefix sorts before or after all
 * keys. Otherwise the search runs over the words and compares only keys with an equal word. As long
 * as the words are distinct, a miss reads no key and a hit reads exactly one.
 *
 * Ownership: embedded in nodes.
 * Thread: the node's.
 * Errors: none. */
#ifndef STORE_TREE_HINT_H
#define STORE_TREE_HINT_H

#include "base/str.h"

/* TREE_LEAD_SIZE pads a leaf to the allocator's size class. */
enum { TREE_HINT_MAX = 64, TREE_LEAD_SIZE = 92 };
struct tree_hints {
    uint32_t prefix;           /* length of a prefix common to all keys; may not be the longest */
    char lead[TREE_LEAD_SIZE]; /* start of the prefix; a longer one is read from a key */
    uint32_t words[TREE_HINT_MAX]; /* per key: the four bytes after the prefix, big-endian */
};
/* Returns the key of entry `i` of a node. */
typedef struct tt_str tree_key_at(const void *node, size_t i);
/* The keys of a node, in ascending order. */
struct tree_keys {
    const void *node; /* passed to `at` */
    size_t count;
    tree_key_at *at;
};

/* Starts searching a tree node for `key`, using the hints: the keys' common prefix and four cached
 * bytes of each key. If a hint matches, sets *ret_maybe and returns the first such index, for
 * tree_hints_confirm. Otherwise `key` is absent, and the result is its insert position. */
size_t tree_hints_guess(const struct tree_hints *hints, const struct tree_keys *keys,
                        struct tt_str key, bool *ret_maybe);
/* Completes a search of a tree node by comparing full keys. Call it only if tree_hints_guess set
 * *ret_maybe, with its result as `guess`. Returns the index of the first key that is not less than
 * `key`, and sets *ret_found if it is equal. */
size_t tree_hints_confirm(const struct tree_hints *hints, const struct tree_keys *keys,
                          struct tt_str key, size_t guess, bool *ret_found);
/* Searches a tree node's sorted keys. Returns the index of the first key that is not less than
 * `key`, and sets *ret_found if it is equal. */
size_t tree_hints_find(const struct tree_hints *hints, const struct tree_keys *keys,
                       struct tt_str key, bool *ret_found);
/* Copies a tree node's search hints: the common prefix and the cached bytes of the first `count`
 * keys. An inner node has one key fewer than it has children. */
void tree_hints_copy(struct tree_hints *to, const struct tree_hints *from, size_t count);
/* Rebuilds a tree node's search hints (the common prefix and four bytes of each key) from
 * `keys`. */
void tree_hints_build(struct tree_hints *hints, const struct tree_keys *keys);
/* Updates a tree node's search hints (cached bytes of each key) after an entry was inserted at
 * index `at`. `keys` includes the new entry. */
void tree_hints_insert(struct tree_hints *hints, const struct tree_keys *keys, size_t at);
/* Updates a tree node's search hints (cached bytes of each key) after the entry at index `at` was
 * removed. `count` is the number of remaining entries. */
void tree_hints_remove(struct tree_hints *hints, size_t count, size_t at);
/* Reports whether a tree node's search hints (cached bytes of each key) match `keys`. For tests. */
bool tree_hints_valid(const struct tree_hints *hints, const struct tree_keys *keys);

#endif
