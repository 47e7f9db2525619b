/* The functions that AWS Step Functions adds to JSONata or changes
 * (docs.aws.amazon.com/step-functions/latest/dg/transforming-data.html). Arguments that must be
 * integers are rounded down. */
#include <math.h>
#include <openssl/evp.h>

#include "lib/jsonata/function.h"

static struct jn_value fn_partition(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    struct jn_value array = call->args[0], chunks = jn_array(run, 0), chunk = JN_NONE;
    double size = floor(jn_number_or(call->args[1], INFINITY));
    if (!(size >= 0)) {
        return jn_fail(run, "D3137: The chunk size of $partition must not be negative");
    }
    for (size_t i = 0; i < jn_count(array) && size > 0 && jn_spend(run, 1); i++) {
        if (i == 0 || (double)jn_count(chunk) >= size) {
            chunk = jn_array(run, 0);
            jn_push(run, chunks, chunk);
        }
        jn_push(run, chunk, jn_item(run, array, i));
    }
    return jn_count(chunks) > 0 ? chunks : JN_NONE;
}

static struct jn_value fn_range(const struct jn_call *call)
{
    double first = floor(call->args[0].number), last = floor(jn_number_or(call->args[1], NAN));
    double step = floor(jn_number_or(call->args[2], 1));
    size_t count = step != 0 ? jn_clamp(floor((last - first) / step) + 1, UINT32_MAX) : 0;
    struct jn_value range = jn_array(call->run, JN_SEQUENCE);
    (void)jn_reserve(call->run, range, count);
    for (size_t i = 0; i < count && jn_scan(call->run, 4); i++) {
        jn_push(call->run, range, jn_number(first + (double)i * step));
    }
    return range;
}

static struct jn_value fn_hash(const struct jn_call *call)
{
    static const struct {
        const char *name;
        const EVP_MD *(*get)(void);
    } algorithms[] = {{"MD5", EVP_md5},
                      {"SHA-1", EVP_sha1},
                      {"SHA-256", EVP_sha256},
                      {"SHA-384", EVP_sha384},
                      {"SHA-512", EVP_sha512}};
    uint8_t digest[EVP_MAX_MD_SIZE];
    char hex[2 * EVP_MAX_MD_SIZE + 1];
    struct tt_str text = jn_text(call->args[0]);
    unsigned size = 0;
    for (size_t i = 0; i < sizeof algorithms / sizeof algorithms[0]; i++) {
        if (tt_str_eq_c(jn_text(call->args[1]), algorithms[i].name) &&
            jn_scan(call->run, 1024 + 2 * text.len) &&
            EVP_Digest(text.ptr, text.len, digest, &size, algorithms[i].get(), NULL) == 1) {
            return jn_string_copy(call->run, tt_str(hex, tt_hex_encode(digest, size, hex)));
        }
    }
    return jn_fail(call->run,
                   "D3137: The algorithm of $hash must be MD5, SHA-1, SHA-256, SHA-384 or SHA-512");
}

static struct jn_value fn_random(const struct jn_call *call)
{
    struct tt_rng seeded;
    uint64_t seed;
    double number = floor(jn_number_or(call->args[0], 0)) + 0.0;
    memcpy(&seed, &number, sizeof seed);
    tt_rng_seed(&seeded, seed);
    return jn_number(tt_rng_unit(jn_is_defined(call->args[0]) ? &seeded : call->run->env.rng));
}

static struct jn_value fn_uuid(const struct jn_call *call)
{
    char text[TT_UUID_TEXT_SIZE];
    tt_rng_uuid(call->run->env.rng, text);
    return jn_string_copy(call->run, tt_str_c(text));
}

static struct jn_value fn_parse(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    struct tt_str text = jn_text(call->args[0]);
    size_t before = tt_arena_used(run->arena);
    struct tt_issues duplicates; /* the last duplicate member wins */
    yyjson_mut_doc *doc = NULL;
    struct tt_err cause;
    tt_err_init(&cause);
    tt_issues_init(&duplicates, run->arena);
    if (!jn_spend(run, 16 + text.len / 2)) {
        return JN_NONE;
    }
    if (tt_json_parse(run->arena, text, TT_JSON_DUPLICATES_REPORT, &duplicates, &doc, &cause)) {
        return jn_fail(run, "D3137: The argument of $parse is not JSON: %s", tt_err_cause(&cause));
    }
    run->memory_size += tt_arena_used(run->arena) - before;
    /* The result must not share values with the document, which is freed with the run. */
    return jn_clone(run, jn_from_json(run, yyjson_mut_doc_get_root(doc)));
}

const struct jn_builtin jn_aws_functions[] = {
    {"partition", "an?", fn_partition, 0, false},
    {"range", "nnn?", fn_range, 0, false},
    {"hash", "s-s", fn_hash, 0, false},
    {"random", "n?", fn_random, 0, true},
    {"uuid", "", fn_uuid, 0, true},
    {"parse", "s-", fn_parse, 0, false},
    {0},
};
