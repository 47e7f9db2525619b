/* Finds text on which libfyaml would crash, stall or exhaust memory, without calling libfyaml.
 *
 * Ownership: the text is borrowed, and the result is static.
 * Thread: any.
 * Errors: none. */
#ifndef LIB_YAML_HAZARD_H
#define LIB_YAML_HAZARD_H

#include "base/str.h"

/* Returns why libfyaml must not read `text` and stores the 1-based line, or returns NULL. */
const char *yaml_hazard_find(struct tt_str text, unsigned *ret_line);

#endif
