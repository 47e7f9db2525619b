/* The pause image is written in the format of `docker save`, around the executable that the build
 * embeds (pause/main.c). Its bytes are the same at every start, so importing it again adds nothing.
 */
#include "agent/dev/containerd.h"

#include <linux/magic.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <sys/vfs.h>
#include <tar.h>
#include <unistd.h>

#include "base/embed.h"
#include "base/file.h"

#define PAUSE_IMAGE "tutti.local/pause:1"
#define CNI_CONFIG  "containerd/cni.d/00-tutti.conflist"

#if defined(__x86_64__)
#define ARCHITECTURE "amd64"
#elif defined(__aarch64__)
#define ARCHITECTURE "arm64"
#else
#error "add the OCI name of this architecture"
#endif

extern const struct tt_embedded_file dev_pause_files[];

enum {
    DIR_LENGTH_MAX = 80, /* a socket path has at most 104 bytes */
    ARCHIVE_MAX = 4 << 20,
    TAR_BLOCK = 512,
};

/* A ustar header (POSIX.1-2017, pax). Numbers are octal text. */
struct tar_header {
    char name[100], mode[8], uid[8], gid[8], size[12], mtime[12], checksum[8], type;
    char link[100], magic[6], version[2], unused[247];
};
_Static_assert(sizeof(struct tar_header) == TAR_BLOCK, "a header fills one block");

static const char ZEROS[2 * TAR_BLOCK] = {0}; /* padding, and the end of an archive */

static void tar_add(struct tt_buf *tar, const char *name, struct tt_str content)
{
    struct tar_header header = {
        .mode = "0000555", .type = REGTYPE, .magic = TMAGIC, .version = {'0', '0'}};
    unsigned sum = 0;
    (void)snprintf(header.name, sizeof header.name, "%s", name);
    (void)snprintf(header.size, sizeof header.size, "%011o", (unsigned)content.len);
    memset(header.checksum, ' ', sizeof header.checksum);
    for (size_t i = 0; i < sizeof header; i++) {
        sum += ((const unsigned char *)&header)[i];
    }
    (void)snprintf(header.checksum, sizeof header.checksum, "%06o", sum & 0777777);
    tt_buf_append(tar, &header, sizeof header);
    tt_buf_str(tar, content);
    tt_buf_append(tar, ZEROS, (TAR_BLOCK - content.len % TAR_BLOCK) % TAR_BLOCK);
}

static int write_pause_image(const struct dev_state *state, const char *path, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf layer;
    TT_AUTO_BUF struct tt_buf image;
    unsigned char digest[SHA256_DIGEST_LENGTH];
    char hex[2 * SHA256_DIGEST_LENGTH + 1];
    tt_buf_init(&layer, ARCHIVE_MAX);
    tt_buf_init(&image, ARCHIVE_MAX);
    tar_add(&layer, "pause",
            tt_str((const char *)dev_pause_files[0].bytes, dev_pause_files[0].size));
    tt_buf_append(&layer, ZEROS, sizeof ZEROS);
    (void)SHA256((const unsigned char *)layer.ptr, layer.len, digest);
    hex[tt_hex_encode(digest, sizeof digest, hex)] = '\0';
    const char *config =
        dev_format(state,
                   "{\"architecture\":\"" ARCHITECTURE "\",\"os\":\"linux\","
                   "\"config\":{\"Entrypoint\":[\"/pause\"]},"
                   "\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[\"sha256:%s\"]}}",
                   hex);
    tar_add(&image, "layer.tar", tt_buf_view(&layer));
    tar_add(&image, "config.json", tt_str_c(config));
    tar_add(&image, "manifest.json",
            TT_STR("[{\"Config\":\"config.json\",\"RepoTags\":[\"" PAUSE_IMAGE "\"],"
                   "\"Layers\":[\"layer.tar\"]}]"));
    tt_buf_append(&image, ZEROS, sizeof ZEROS);
    TT_ASSERT(tt_buf_ok(&image));
    return tt_file_write_atomic(path, tt_buf_view(&image), 0600, err);
}

int dev_containerd_import_pause(const struct dev_state *state, struct tt_err *err)
{
    const char *socket = dev_path(state, DEV_CONTAINERD_SOCKET);
    if (!tt_path_exists(socket)) { /* ctr would wait a second before its next attempt */
        return TT_FAIL(err, TT_EUNAVAILABLE, "containerd is not listening");
    }
    return dev_command(state,
                       DEV_ARGV("ctr", "--address", socket, "--namespace", "k8s.io", "images",
                                "import", "--no-unpack", dev_path(state, "containerd/pause.tar")),
                       NULL, NULL, err);
}

int dev_containerd_check(const struct dev_state *state, struct tt_err *err)
{
    static const char *const programs[] = {"containerd", "containerd-shim-runc-v2", "ctr", "runc"};
    for (size_t i = 0; i < sizeof programs / sizeof programs[0]; i++) {
        if (!dev_has_program(state, programs[i])) {
            return TT_FAIL(err, TT_ENOTFOUND,
                           "%s is not in $PATH; install the packages containerd and runc",
                           programs[i]);
        }
    }
    if (strlen(state->dir) > DIR_LENGTH_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the path of the data directory is too long for a socket; select a "
                       "--data-dir of at most %d characters",
                       DIR_LENGTH_MAX);
    }
    return TT_OK;
}

/* Returns "overlayfs" on file systems that are known to support it, and otherwise "native", which
 * copies layers. The root file system of a container, for example, does not support it. */
static const char *snapshotter(const char *dir)
{
    struct statfs fs;
    uint32_t type = statfs(dir, &fs) == 0 ? (uint32_t)fs.f_type : 0;
    bool is_supported = type == EXT4_SUPER_MAGIC || type == XFS_SUPER_MAGIC ||
                        type == BTRFS_SUPER_MAGIC || type == F2FS_SUPER_MAGIC ||
                        type == TMPFS_MAGIC;
    return is_supported ? "overlayfs" : "native";
}

static const char *configuration(const struct dev_state *state)
{
    const char *dir = dev_path(state, "containerd");
    return dev_format(state,
                      "# Written by \"tuttid dev\" at every start.\n"
                      "version = 2\n"
                      "root = \"%s/root\"\n"
                      "state = \"" DEV_CONTAINERD_STATE "\"\n"
                      "disabled_plugins = [\"io.containerd.internal.v1.opt\", "
                      "\"io.containerd.snapshotter.v1.aufs\"]\n"
                      "[grpc]\n"
                      "address = \"%s\"\n"
                      "[plugins.\"io.containerd.grpc.v1.cri\"]\n"
                      "sandbox_image = \"" PAUSE_IMAGE "\"\n"
                      "disable_apparmor = %s\n"
                      "restrict_oom_score_adj = true\n"
                      "netns_mounts_under_state_dir = true\n"
                      "cni = {bin_dir = \"%s/cni\", conf_dir = \"%s/cni.d\"}\n"
                      "registry = {config_path = \"/etc/containerd/certs.d\"}\n"
                      "containerd = {snapshotter = \"%s\"}\n",
                      dir, dev_path(state, DEV_CONTAINERD_SOCKET),
                      dev_has_program(state, "apparmor_parser") ? "false" : "true", dir, dir,
                      snapshotter(state->dir));
}

int dev_containerd_start(const struct dev_state *state, struct dev_process *process, pid_t init,
                         struct tt_err *err)
{
    const char *config = dev_path(state, "containerd/config.toml");
    /* Both files signal readiness, so those of the previous start must go. */
    (void)unlink(dev_path(state, DEV_CONTAINERD_SOCKET));
    (void)unlink(dev_path(state, CNI_CONFIG));
    int r = tt_dir_create(dev_path(state, "containerd/cni.d"), 0700, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_file_write_atomic(config, tt_str_c(configuration(state)), 0600, err);
    if (r != TT_OK) {
        return r;
    }
    r = dev_process_start(state, process, init,
                          DEV_ARGV("containerd", "--config", config, "--log-level", "warn"), err);
    return r != TT_OK ? r : write_pause_image(state, dev_path(state, "containerd/pause.tar"), err);
}

int dev_containerd_check_cni(const struct dev_state *state, struct tt_err *err)
{
    return tt_path_exists(dev_path(state, CNI_CONFIG))
               ? TT_OK
               : TT_FAIL(err, TT_EUNAVAILABLE, "the agent has not set up the pod network");
}

bool dev_containerd_has(const struct dev_state *state, const char *id)
{
    static const char cri[] = "containerd/root/io.containerd.grpc.v1.cri";
    TT_AUTO_FREE char *container = tt_xasprintf("%s/%s/containers/%s", state->dir, cri, id);
    TT_AUTO_FREE char *sandbox = tt_xasprintf("%s/%s/sandboxes/%s", state->dir, cri, id);
    return tt_path_exists(container) || tt_path_exists(sandbox);
}
