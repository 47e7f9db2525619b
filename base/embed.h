/* A file that the build compiles into the executable (tt_embed in cmake/TuttiEmbed.cmake).
 *
 * Ownership: static and immutable.
 * Thread: any.
 * Errors: none. */
#ifndef BASE_EMBED_H
#define BASE_EMBED_H

#include <stddef.h>

struct tt_embedded_file {
    const char *name;           /* without the folder, for example "pod.json" */
    const unsigned char *bytes; /* followed by a NUL, which size does not count */
    size_t size;
};

#endif
