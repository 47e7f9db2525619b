/* Tests base/map: agreement with a simple model, bounds and iteration. */
#include "base/map.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/rng.h"
#include "base/siphash.h"
#include "tests/support/heap.h"

static unsigned freed;

static void count_free(void *value)
{
    (void)value; /* static values: only count the call */
    freed++;
}

enum { MODEL_KEYS = 200, MODEL_STEPS = 50000 };

static void random_use_agrees_with_a_model(void **state)
{
    (void)state; /* no fixture */
    uint64_t seed = tt_random_u64();
    print_message("seed %llu\n", (unsigned long long)seed);
    struct tt_rng rng;
    tt_rng_seed(&rng, seed);
    struct tt_map *map = tt_map_new(MODEL_KEYS, NULL);
    char values[MODEL_KEYS * 2];
    char *model[MODEL_KEYS] = {NULL};
    size_t count = 0;
    for (unsigned step = 0; step < MODEL_STEPS; step++) {
        char key[16];
        size_t k = tt_rng_below(&rng, MODEL_KEYS);
        struct tt_str name = tt_str(key, (size_t)snprintf(key, sizeof key, "key-%zu", k));
        if (tt_rng_chance(&rng, 0.5)) {
            char *value = &values[tt_rng_below(&rng, sizeof values)];
            assert_int_equal(tt_map_set(map, name, value, NULL), TT_OK);
            count += model[k] ? 0 : 1;
            model[k] = value;
        } else {
            assert_int_equal(tt_map_remove(map, name), model[k] != NULL);
            count -= model[k] ? 1 : 0;
            model[k] = NULL;
        }
        assert_ptr_equal(tt_map_get(map, name), model[k]);
        assert_int_equal(tt_map_count(map), count);
    }
    tt_map_free(map);
}

static void a_full_map_takes_replacements_only(void **state)
{
    (void)state; /* no fixture */
    struct tt_map *map = tt_map_new(1, NULL);
    char a;
    char b;
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(tt_map_set(map, TT_STR("a"), &a, &err), TT_OK);
    assert_int_equal(tt_map_set(map, TT_STR("b"), &b, &err), TT_EBUSY);
    assert_int_equal(tt_map_set(map, TT_STR("a"), &b, &err), TT_OK);
    assert_ptr_equal(tt_map_get(map, TT_STR("a")), &b);
    tt_map_free(map);
}

static void values_are_freed_once_on_replace_remove_and_end(void **state)
{
    (void)state; /* no fixture */
    char values[3];
    freed = 0;
    struct tt_map *map = tt_map_new(8, count_free);
    assert_int_equal(tt_map_set(map, TT_STR("a"), &values[0], NULL), TT_OK);
    assert_int_equal(tt_map_set(map, TT_STR("a"), &values[1], NULL), TT_OK);
    assert_int_equal(freed, 1);
    assert_true(tt_map_remove(map, TT_STR("a")));
    assert_int_equal(freed, 2);
    assert_int_equal(tt_map_set(map, TT_STR(""), &values[2], NULL), TT_OK);
    tt_map_free(map);
    assert_int_equal(freed, 3);
}

static void iteration_sees_each_entry_once_while_removing(void **state)
{
    (void)state; /* no fixture */
    char values[100];
    bool visited[100] = {false};
    struct tt_map *map = tt_map_new(100, NULL);
    for (size_t i = 0; i < 100; i++) {
        char key[8];
        size_t len = (size_t)snprintf(key, sizeof key, "%zu", i);
        assert_int_equal(tt_map_set(map, tt_str(key, len), &values[i], NULL), TT_OK);
    }
    struct tt_str key;
    void *value;
    for (size_t i = 0; tt_map_next(map, &i, &key, &value);) {
        size_t which = (size_t)((char *)value - values);
        assert_false(visited[which]);
        visited[which] = true;
        assert_true(tt_map_remove(map, key));
    }
    assert_int_equal(tt_map_count(map), 0);
    for (size_t i = 0; i < 100; i++) {
        assert_true(visited[i]);
    }
    tt_map_free(map);
}

static void iteration_follows_insertion_order(void **state)
{
    (void)state; /* no fixture */
    char values[300];
    struct tt_map *map = tt_map_new(300, NULL);
    for (size_t i = 0; i < 300; i++) {
        char key[8];
        struct tt_str text = tt_str(key, (size_t)snprintf(key, sizeof key, "%zu", i));
        assert_int_equal(tt_map_set(map, text, &values[i], NULL), TT_OK);
        assert_true(i % 3 == 0 || tt_map_remove(map, text));
    }
    struct tt_str key;
    void *value;
    size_t count = 0;
    for (size_t i = 0; tt_map_next(map, &i, &key, &value); count++) {
        assert_ptr_equal(value, &values[3 * count]);
    }
    assert_int_equal(count, 100);
    tt_map_free(map);
}

static struct tt_str key_of(const uint32_t *number)
{
    return tt_str((const char *)number, sizeof *number);
}

static void sparse_map_shrinks_during_iteration(void **state)
{
    enum { COUNT = 100000, STRIDE = 1000 };
    size_t before = heap_size();
    struct tt_map *map = tt_map_new(COUNT, NULL);
    for (uint32_t i = 0; i < COUNT; i++) {
        assert_int_equal(tt_map_set(map, key_of(&i), state, NULL), TT_OK);
    }
    struct tt_str key;
    void *value;
    uint32_t next = 0;
    size_t cursor = 0;
    while (tt_map_next(map, &cursor, &key, &value)) {
        assert_true(tt_str_eq(key, key_of(&next)));
        while (++next % STRIDE != 0) {
            assert_true(tt_map_remove(map, key_of(&next)));
        }
    }
    assert_int_equal(next, COUNT);
    assert_false(tt_map_next(map, &cursor, &key, &value));
    assert_true(heap_size() < before + (64 << 10));
    assert_int_equal(tt_map_set(map, key_of(&next), state, NULL), TT_OK);
    for (cursor = 0, next = 0; tt_map_next(map, &cursor, &key, &value); next += STRIDE) {
        assert_true(tt_str_eq(key, key_of(&next)));
    }
    assert_int_equal(next, COUNT + STRIDE);
    tt_map_free(map);
}

/* The expected values are from OpenSSL's SIPHASH with c-rounds:1 and d-rounds:3. */
static void the_hash_is_siphash_with_a_random_key(void **state)
{
    (void)state; /* no fixture */
    const uint64_t key[2] = {0x0706050403020100, 0x0f0e0d0c0b0a0908}, zero[2] = {0};
    char bytes[21];
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (char)i;
    }
    assert_int_equal(tt_siphash(key, tt_str(bytes, 0)), 0xabac0158050fc4dc);
    assert_int_equal(tt_siphash(key, tt_str(bytes, 7)), 0xd3927d989bb11140);
    assert_int_equal(tt_siphash(key, tt_str(bytes, 8)), 0x369095118d299a8e);
    assert_int_equal(tt_siphash(key, tt_str(bytes, 21)), 0xb992abfe2b45f844);
    assert_int_not_equal(tt_keyed_hash(TT_STR("a")), tt_siphash(zero, TT_STR("a")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sparse_map_shrinks_during_iteration),
        cmocka_unit_test(iteration_follows_insertion_order),
        cmocka_unit_test(the_hash_is_siphash_with_a_random_key),
        cmocka_unit_test(random_use_agrees_with_a_model),
        cmocka_unit_test(a_full_map_takes_replacements_only),
        cmocka_unit_test(values_are_freed_once_on_replace_remove_and_end),
        cmocka_unit_test(iteration_sees_each_entry_once_while_removing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
