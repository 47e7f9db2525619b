/* Tests which pods may use a cached image, also during a pull and after an interrupted one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>

#include "agent/runtime/pull_records.h"
#include "base/file.h"

static void only_preloaded_images_survive_an_interrupted_pull(void **state)
{
    char root[] = "/tmp/tutti-pulls-XXXXXX", old_id[] = "1", new_id[] = "2";
    char old_tag[] = "docker.io/library/app:1", new_tag[] = "docker.io/library/app:2";
    char *tags[] = {old_tag, new_tag};
    Tutti__Cri__Image old = {.id = old_id, .n_repo_tags = 1, .repo_tags = &tags[0]};
    Tutti__Cri__Image new = {.id = new_id, .n_repo_tags = 1, .repo_tags = &tags[1]};
    Tutti__Cri__Image *images[] = {&old, &new};
    Tutti__Cri__ListImagesResponse present = {.n_images = 1, .images = images};
    const struct rt_auth anonymous = {NULL, NULL}, owner = {"user", "secret"};
    struct pull_records *records;
    (void)state;
    assert_non_null(mkdtemp(root));
    assert_int_equal(pull_records_new(root, &records, NULL), TT_OK);
    assert_int_equal(pull_records_begin(records, "app:2", &present, NULL), TT_OK);
    assert_true(pull_records_allow(records, &old, &anonymous));
    assert_false(pull_records_allow(records, &new, &anonymous));

    pull_records_free(records); /* the agent is killed */
    assert_int_equal(pull_records_new(root, &records, NULL), TT_OK);
    assert_false(pull_records_allow(records, &new, &anonymous));
    assert_int_equal(pull_records_begin(records, "app:2", NULL, NULL), TT_OK); /* no list */
    pull_records_end(records, "app:2", true);
    assert_false(pull_records_allow(records, &new, &anonymous));
    present.n_images = 2; /* a pull that fails does not release the image */
    assert_int_equal(pull_records_begin(records, "app:2", &present, NULL), TT_OK);
    pull_records_end(records, "app:2", true);
    assert_false(pull_records_allow(records, &new, &anonymous));

    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pull_records_begin(records, "app", &present, NULL), TT_OK);
        assert_int_equal(pull_records_add(records, "app", images[i], &owner, NULL), TT_OK);
        pull_records_end(records, "app", true);
    }
    assert_true(pull_records_allow(records, &old, &anonymous));
    assert_true(pull_records_allow(records, &new, &owner));
    assert_false(pull_records_allow(records, &new, &(struct rt_auth){"user", "guess"}));
    new.n_repo_tags = 0; /* a pod can name an image by its ID */
    assert_false(pull_records_allow(records, &new, &anonymous));
    assert_int_equal(pull_records_add(records, "app", &new, &anonymous, NULL), TT_OK);
    assert_true(pull_records_allow(records, &new, &anonymous));
    pull_records_free(records);
    assert_int_equal(tt_dir_remove_tree(root, NULL), TT_OK);
}

static void a_pull_without_a_list_does_not_restrict_a_published_image(void **state)
{
    char root[] = "/tmp/tutti-pulls-XXXXXX", id[] = "1", tag[] = "docker.io/library/app:1";
    char *tags[] = {tag};
    Tutti__Cri__Image image = {.id = id, .n_repo_tags = 1, .repo_tags = tags}, *images = &image;
    const Tutti__Cri__ListImagesResponse present = {.n_images = 1, .images = &images};
    const struct rt_auth anonymous = {NULL, NULL}, tenant = {"user", "secret"};
    struct pull_records *records;
    (void)state;
    assert_non_null(mkdtemp(root));
    assert_int_equal(pull_records_new(root, &records, NULL), TT_OK);
    pull_records_publish(records, &present);
    assert_int_equal(pull_records_begin(records, "app:1", NULL, NULL), TT_OK);
    assert_int_equal(pull_records_add(records, "app:1", &image, &tenant, NULL), TT_OK);
    pull_records_end(records, "app:1", true);
    assert_true(pull_records_allow(records, &image, &anonymous));

    id[0] = '2';
    image.n_repo_tags = 0; /* a running pull has registered only the ID */
    pull_records_publish(records, &present);
    assert_int_equal(pull_records_add(records, "app:1", &image, &tenant, NULL), TT_OK);
    assert_false(pull_records_allow(records, &image, &anonymous));
    pull_records_free(records);
    assert_int_equal(tt_dir_remove_tree(root, NULL), TT_OK);
}

static void a_running_pull_does_not_make_a_preloaded_image_removable(void **state)
{
    char root[] = "/tmp/tutti-pulls-XXXXXX", id[] = "1", tag[] = "docker.io/library/app:1";
    char alias[64], *tags[] = {tag, alias};
    Tutti__Cri__Image image = {.id = id, .n_repo_tags = 1, .repo_tags = tags}, *images = &image;
    const Tutti__Cri__ListImagesResponse present = {.n_images = 1, .images = &images};
    struct pull_records *records;
    (void)state;
    assert_non_null(mkdtemp(root));
    assert_int_equal(pull_records_new(root, &records, NULL), TT_OK);
    assert_int_equal(pull_records_begin(records, "app:slow", &present, NULL), TT_OK);
    image.n_repo_tags = 2;
    for (int i = 0; i < 20; i++) {
        (void)snprintf(alias, sizeof alias, "docker.io/library/alias%d:1", i);
        assert_int_equal(pull_records_add(records, alias, &image, &(struct rt_auth){0}, NULL),
                         TT_OK);
    }
    assert_ptr_equal(pull_records_preloaded_name(records, &image), tag);
    assert_false(pull_records_has_pulled(records, &image, tag));
    assert_false(pull_records_may_remove(records, &image, "pause"));
    pull_records_free(records);
    assert_int_equal(tt_dir_remove_tree(root, NULL), TT_OK);
}

static void pulls_do_not_change_where_an_image_is_preloaded(void **state)
{
    char root[] = "/tmp/tutti-pulls-XXXXXX", id[] = "1", tag[] = "docker.io/library/app:1";
    char alias[] = "docker.io/tenant/app:1", *tags[] = {alias, tag};
    Tutti__Cri__Image image = {.id = id, .n_repo_tags = 2, .repo_tags = tags}, *images = &image;
    const Tutti__Cri__ListImagesResponse present = {.n_images = 1, .images = &images};
    struct pull_records *records;
    (void)state;
    assert_non_null(mkdtemp(root));
    assert_int_equal(pull_records_new(root, &records, NULL), TT_OK);
    /* An interrupted pull adds the alias, and a failed pull then removes the intent. */
    assert_int_equal(pull_records_begin(records, alias, NULL, NULL), TT_OK);
    pull_records_end(records, alias, false);
    assert_int_equal(pull_records_begin(records, alias, &present, NULL), TT_OK);
    pull_records_end(records, alias, true);
    assert_ptr_equal(pull_records_preloaded_name(records, &image), tag);
    assert_true(pull_records_has_pulled(records, &image, alias));
    /* The image is public before it has an origin record. */
    assert_int_equal(pull_records_add(records, alias, &image, &(struct rt_auth){0}, NULL), TT_OK);
    pull_records_publish(records, &present);
    assert_int_equal(pull_records_begin(records, tag, NULL, NULL), TT_OK);
    assert_int_equal(pull_records_add(records, tag, &image, &(struct rt_auth){0}, NULL), TT_OK);
    pull_records_end(records, tag, true);
    assert_false(pull_records_may_remove(records, &image, "pause"));
    assert_ptr_equal(pull_records_preloaded_name(records, &image), tag);
    pull_records_free(records);
    assert_int_equal(tt_dir_remove_tree(root, NULL), TT_OK);
}

static size_t count_files(const char *root)
{
    TT_AUTO_FREE char *pattern = tt_xasprintf("%s/image-pulls/*", root);
    glob_t found;
    size_t count = glob(pattern, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    globfree(&found);
    return count;
}

static void only_records_of_removed_images_are_pruned(void **state)
{
    char root[] = "/tmp/tutti-pulls-XXXXXX", id[] = "1", tag[] = "docker.io/library/app:1";
    char *tags[] = {tag};
    Tutti__Cri__Image image = {.id = id, .n_repo_tags = 1, .repo_tags = tags}, *images = &image;
    const Tutti__Cri__ListImagesResponse with = {.n_images = 1, .images = &images};
    const Tutti__Cri__ListImagesResponse without = {.n_images = 0};
    const struct rt_auth anonymous = {NULL, NULL}, owner = {"user", "secret"};
    const uint64_t delay_ms = PULL_RECORDS_PRUNE_MS;
    struct pull_records *records;
    (void)state;
    assert_non_null(mkdtemp(root));
    assert_int_equal(pull_records_new(root, &records, NULL), TT_OK);
    assert_int_equal(pull_records_add(records, "app", &image, &owner, NULL), TT_OK);
    size_t count = count_files(root);

    pull_records_prune(records, &without, 0); /* requested before the pull ended */
    pull_records_prune(records, &without, delay_ms - 1);
    pull_records_prune(records, &with, delay_ms);
    pull_records_prune(records, &without, 2 * delay_ms);
    assert_int_equal(pull_records_add(records, "app", &image, &owner, NULL), TT_OK);
    pull_records_prune(records, &without, 3 * delay_ms);
    pull_records_runtime_lost(records); /* it restarts without its storage */
    pull_records_prune(records, &without, 4 * delay_ms);
    pull_records_prune(records, &without, 5 * delay_ms);
    assert_int_equal(count_files(root), count);
    assert_false(pull_records_allow(records, &image, &anonymous));
    assert_true(pull_records_allow(records, &image, &owner));

    pull_records_prune(records, &with, 6 * delay_ms);
    pull_records_prune(records, &without, 7 * delay_ms);
    pull_records_prune(records, &without, 8 * delay_ms);
    assert_int_equal(count_files(root), 0);
    assert_int_equal(pull_records_begin(records, "app", &without, NULL), TT_OK);
    assert_false(pull_records_allow(records, &image, &anonymous));
    assert_int_equal(pull_records_add(records, "app", &image, &owner, NULL), TT_OK);
    pull_records_end(records, "app", true);
    assert_false(pull_records_allow(records, &image, &anonymous));
    pull_records_free(records);
    assert_int_equal(tt_dir_remove_tree(root, NULL), TT_OK);
}

static void the_records_of_an_image_are_limited(void **state)
{
    char root[] = "/tmp/tutti-pulls-XXXXXX", id[] = "1", other_id[] = "2", tag[64], password[16];
    char imported[] = "docker.io/library/imported:1", *tags[] = {tag, imported};
    Tutti__Cri__Image images[] = {{.id = id, .n_repo_tags = 1, .repo_tags = tags},
                                  {.id = other_id, .n_repo_tags = 2, .repo_tags = tags}};
    const struct rt_auth anonymous = {NULL, NULL}, auth = {"user", password};
    struct pull_records *records;
    glob_t found = {0};
    (void)state;
    assert_non_null(mkdtemp(root));
    assert_int_equal(pull_records_new(root, &records, NULL), TT_OK);
    for (int i = 0; i < 140; i++) {
        (void)snprintf(tag, sizeof tag, "docker.io/library/app%d:1", i / 2);
        (void)snprintf(password, sizeof password, "%d", i / 2);
        assert_int_equal(pull_records_begin(records, tag, NULL, NULL), TT_OK);
        assert_int_equal(pull_records_add(records, tag, &images[i % 2], &auth, NULL), TT_OK);
        pull_records_end(records, tag, true);
    }
    TT_AUTO_FREE char *pattern = tt_xasprintf("%s/image-pulls/*", root);
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    assert_in_range(found.gl_pathc, 1, 2 * 52);
    globfree(&found);
    assert_true(pull_records_allow(records, &images[0], &auth));
    assert_false(pull_records_allow(records, &images[0], &anonymous));
    assert_true(pull_records_may_remove(records, &images[0], "pause"));
    assert_true(pull_records_allow(records, &images[1], &anonymous));
    assert_false(pull_records_may_remove(records, &images[1], "pause"));
    pull_records_free(records);
    assert_int_equal(tt_dir_remove_tree(root, NULL), TT_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_records_of_removed_images_are_pruned),
        cmocka_unit_test(a_pull_without_a_list_does_not_restrict_a_published_image),
        cmocka_unit_test(a_running_pull_does_not_make_a_preloaded_image_removable),
        cmocka_unit_test(pulls_do_not_change_where_an_image_is_preloaded),
        cmocka_unit_test(the_records_of_an_image_are_limited),
        cmocka_unit_test(only_preloaded_images_survive_an_interrupted_pull)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
