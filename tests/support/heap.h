/* Measures the allocated heap memory of a test, with or without a sanitizer.
 *
 * Ownership: none.
 * Thread: any.
 * Errors: none. */
#ifndef TESTS_SUPPORT_HEAP_H
#define TESTS_SUPPORT_HEAP_H

#include <malloc.h>

size_t sanitizer_heap_size(void) __asm__("__sanitizer_get_current_allocated_bytes")
    __attribute__((weak));

static inline size_t heap_size(void)
{
    if (sanitizer_heap_size != NULL) {
        return sanitizer_heap_size();
    }
    const struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

#endif
