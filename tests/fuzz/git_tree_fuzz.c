/* Fuzzes what reads a Git repository. The input is used as a URL, a ref, a path and a manifest
 * file, and as a listing and a batch of files that the byte 1 separates. */
#include "lib/git/source.h"
#include "lib/git/tree.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); // NOLINT: the name is libFuzzer's

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) // NOLINT
{
    struct tt_str text = tt_str((const char *)data, size), listing = TT_STR(""), path;
    struct tt_git_url url;
    struct tt_git_tree tree;
    TT_AUTO(tt_git_manifests) manifests = tt_git_manifests_new();
    TT_ASSERT(tt_git_parse_url(text, &url, NULL) != TT_OK || url.host.ptr[0] != '-');
    TT_IGNORE(tt_git_check_ref((struct tt_git_ref){TT_GIT_BRANCH, text}, NULL));
    TT_IGNORE(tt_git_parse_path(text, &path, NULL));
    tt_git_manifests_add_file(manifests, TT_STR("a.yaml"), text);
    (void)tt_str_cut(&text, '\1', &listing);
    tt_git_tree_init(&tree, TT_STR("d"));
    tt_git_tree_select(&tree, listing, manifests);
    tt_git_tree_read(&tree, text, manifests);
    tt_git_tree_fini(&tree);
    TT_ASSERT(manifests->object_count + manifests->problem_count > 0);
    return 0;
}
