/* Runs a fuzz target without libFuzzer, so that it can be built with gcc and AddressSanitizer.
 *
 * Usage: NAME_fuzz [FILE...]. Passes each file to the target, then random mutations of the files
 * (or random bytes if there are none). $TT_SEED selects another sequence of mutations. */
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "base/rng.h"

enum { INPUT_SIZE_MAX = 1 << 20, MUTATION_COUNT = 2000, EDITS_MAX = 4, RANDOM_SIZE_MAX = 256 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint64_t read_seed(void)
{
    const char *text = getenv("TT_SEED");
    return text != NULL ? strtoull(text, NULL, 10) : 1;
}

/* Replaces the C library's function, so that the seed also determines UIDs and hash keys. */
int getentropy(void *buffer, size_t length)
{
    static atomic_uint calls;
    struct tt_rng rng;
    tt_rng_seed(&rng, read_seed() << 32 | atomic_fetch_add(&calls, 1));
    tt_rng_fill(&rng, buffer, length);
    return 0;
}

/* Copies the input to a block of its exact size, so that reading past its end is detected. */
static void run_input(struct tt_str input, struct tt_rng *rng, uint64_t edit_count)
{
    size_t size = input.len;
    if (edit_count > 0 && tt_rng_chance(rng, 0.2)) {
        size = (size_t)tt_rng_range(rng, 0, size);
    }
    uint8_t *data = tt_xmalloc(size > 0 ? size : 1);
    if (size > 0) {
        memcpy(data, input.ptr, size);
    }
    for (uint64_t i = 0; size > 0 && i < edit_count; i++) {
        uint8_t other = data[tt_rng_below(rng, size)];
        data[tt_rng_below(rng, size)] = tt_rng_chance(rng, 0.5) ? other : (uint8_t)tt_rng_u64(rng);
    }
    (void)LLVMFuzzerTestOneInput(data, size); /* a target reports a failure by aborting */
    tt_free(data);
}

static int run_file(const char *path, struct tt_rng *rng, int mutation_count)
{
    struct tt_err err;
    TT_AUTO_BUF struct tt_buf input;
    tt_err_init(&err);
    tt_buf_init(&input, INPUT_SIZE_MAX);
    if (tt_file_read(path, INPUT_SIZE_MAX, &input, &err) != TT_OK) {
        fprintf(stderr, "%s\n", tt_err_cause(&err));
        return 1;
    }
    run_input(tt_buf_view(&input), rng, 0);
    for (int i = 0; i < mutation_count; i++) {
        run_input(tt_buf_view(&input), rng, tt_rng_range(rng, 1, EDITS_MAX));
    }
    return 0;
}

int main(int argc, char **argv)
{
    uint64_t seed = read_seed();
    struct tt_rng rng;
    tt_rng_seed(&rng, seed);
    fprintf(stderr, "TT_SEED=%" PRIu64 "\n", seed);
    for (int i = 1; i < argc; i++) {
        if (run_file(argv[i], &rng, MUTATION_COUNT / argc) != 0) {
            return 1;
        }
    }
    for (int i = 0; argc == 1 && i < MUTATION_COUNT; i++) {
        char bytes[RANDOM_SIZE_MAX];
        tt_rng_fill(&rng, bytes, sizeof bytes);
        run_input(tt_str(bytes, (size_t)tt_rng_range(&rng, 0, sizeof bytes)), &rng, 0);
    }
    return 0;
}
