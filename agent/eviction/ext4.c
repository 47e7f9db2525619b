/* Reads the inode bitmaps and tables from the block device, whose page cache ext4 keeps current.
 * The file system's own list of orphans would be shorter, but a pod could break it for a reader by
 * closing files. Nothing is written, and the kernel validates each inode that is opened. */
#include "agent/eviction/ext4.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/mem.h"

enum {
    SUPER_OFFSET = 1024,
    SUPER_SIZE = 1024,
    BLOCK_LOG_MAX = 6, /* 64 KiB */
    INODE_SIZE_MIN = 128,
    DESCRIPTOR_SIZE_32 = 32,
    DESCRIPTOR_SIZE_64 = 64,
    CHUNK_SIZE = 64 << 10,
    FILEID_INO32_GEN = 1,
    COMPAT_SPARSE_SUPER2 = 0x200,
    INCOMPAT_META_BG = 0x10,
    INCOMPAT_64BIT = 0x80,
    RO_COMPAT_SPARSE_SUPER = 0x1,
    BG_INODE_UNINIT = 0x1,
};
enum { /* offsets in the superblock */
       S_INODES_COUNT = 0x0,
       S_FIRST_DATA_BLOCK = 0x14,
       S_LOG_BLOCK_SIZE = 0x18,
       S_BLOCKS_PER_GROUP = 0x20,
       S_INODES_PER_GROUP = 0x28,
       S_FIRST_INO = 0x54,
       S_INODE_SIZE = 0x58,
       S_FEATURE_COMPAT = 0x5c,
       S_FEATURE_INCOMPAT = 0x60,
       S_FEATURE_RO_COMPAT = 0x64,
       S_DESC_SIZE = 0xfe,
       S_FIRST_META_BG = 0x104,
};
enum { BG_INODE_BITMAP = 0x4, BG_INODE_TABLE = 0x8, BG_FLAGS = 0x12, BG_HIGH_HALVES = 0x20 };
enum { I_MODE = 0x0, I_LINKS_COUNT = 0x1a, I_GENERATION = 0x64 };

struct reader {
    int device;
    uint64_t block_size, blocks_per_group, first_data_block;
    uint64_t first_meta_group; /* the descriptor blocks from this one on are in their groups */
    uint32_t group_count, inodes_per_group, first_inode, inode_size, descriptor_size;
    uint8_t bitmap[CHUNK_SIZE], table[CHUNK_SIZE];
};

static uint32_t le16_at(const uint8_t *bytes, size_t offset)
{
    return bytes[offset] | (uint32_t)bytes[offset + 1] << 8;
}

static uint32_t le32_at(const uint8_t *bytes, size_t offset)
{
    return le16_at(bytes, offset) | le16_at(bytes, offset + 2) << 16;
}

static bool read_at(const struct reader *reader, uint64_t offset, uint8_t *out, size_t size)
{
    return pread(reader->device, out, size, (off_t)offset) == (ssize_t)size;
}

/* Opens the block device of `directory` if it holds ext4. Returns -1 otherwise. */
static int open_device(int directory)
{
    char path[320], target[256] = "";
    struct statfs fs;
    struct stat file, device;
    if (fstatfs(directory, &fs) != 0 || fs.f_type != EXT4_SUPER_MAGIC ||
        fstat(directory, &file) != 0) {
        return -1;
    }
    (void)snprintf(path, sizeof path, "/sys/dev/block/%u:%u", major(file.st_dev),
                   minor(file.st_dev));
    const char *name = readlink(path, target, sizeof target - 1) > 0 ? strrchr(target, '/') : NULL;
    if (name == NULL) {
        return -1;
    }
    (void)snprintf(path, sizeof path, "/dev%s", name);
    bool is_same =
        stat(path, &device) == 0 && S_ISBLK(device.st_mode) && device.st_rdev == file.st_dev;
    return is_same ? open(path, O_RDONLY | O_CLOEXEC) : -1;
}

/* Reads the layout of the file system. Returns false if it is not supported. */
static bool read_super(struct reader *reader)
{
    uint8_t super[SUPER_SIZE];
    if (!read_at(reader, SUPER_OFFSET, super, sizeof super) ||
        le32_at(super, S_LOG_BLOCK_SIZE) > BLOCK_LOG_MAX ||
        le32_at(super, S_INODES_PER_GROUP) == 0) {
        return false;
    }
    uint32_t incompat = le32_at(super, S_FEATURE_INCOMPAT);
    bool has_meta_groups = (incompat & INCOMPAT_META_BG) != 0;
    reader->block_size = (uint64_t)SUPER_SIZE << le32_at(super, S_LOG_BLOCK_SIZE);
    reader->blocks_per_group = le32_at(super, S_BLOCKS_PER_GROUP);
    reader->first_data_block = le32_at(super, S_FIRST_DATA_BLOCK);
    reader->first_meta_group = has_meta_groups ? le32_at(super, S_FIRST_META_BG) : UINT64_MAX;
    reader->inodes_per_group = le32_at(super, S_INODES_PER_GROUP);
    reader->group_count = le32_at(super, S_INODES_COUNT) / reader->inodes_per_group;
    reader->first_inode = le32_at(super, S_FIRST_INO);
    reader->inode_size = le16_at(super, S_INODE_SIZE);
    reader->descriptor_size =
        (incompat & INCOMPAT_64BIT) != 0 ? le16_at(super, S_DESC_SIZE) : DESCRIPTOR_SIZE_32;
    /* With sparse_super alone, no backup of the superblock precedes a meta group's descriptors. */
    bool is_sparse = (le32_at(super, S_FEATURE_RO_COMPAT) & RO_COMPAT_SPARSE_SUPER) != 0 &&
                     (le32_at(super, S_FEATURE_COMPAT) & COMPAT_SPARSE_SUPER2) == 0;
    return (is_sparse || !has_meta_groups) && reader->inode_size >= INODE_SIZE_MIN &&
           reader->inodes_per_group <= 8 * CHUNK_SIZE &&
           reader->descriptor_size >= DESCRIPTOR_SIZE_32 &&
           reader->descriptor_size < reader->block_size;
}

static uint64_t descriptor_offset(const struct reader *reader, uint32_t group)
{
    uint64_t per_block = reader->block_size / reader->descriptor_size, index = group / per_block;
    uint64_t block = index > 0 && index >= reader->first_meta_group
                         ? reader->first_data_block + index * per_block * reader->blocks_per_group
                         : SUPER_OFFSET / reader->block_size + 1 + index;
    return block * reader->block_size + group % per_block * reader->descriptor_size;
}

/* Returns the offset of the block whose number is in the descriptor's `field`. */
static uint64_t offset_in(const struct reader *reader, const uint8_t *descriptor, size_t field)
{
    uint64_t high = le32_at(descriptor, field + BG_HIGH_HALVES);
    return (high << 32 | le32_at(descriptor, field)) * reader->block_size;
}

static void visit_group(struct reader *reader, uint32_t group, ext4_visit *visit, void *ctx)
{
    uint8_t descriptor[DESCRIPTOR_SIZE_64] = {0};
    size_t size =
        reader->descriptor_size < DESCRIPTOR_SIZE_64 ? DESCRIPTOR_SIZE_32 : DESCRIPTOR_SIZE_64;
    if (!read_at(reader, descriptor_offset(reader, group), descriptor, size) ||
        (le16_at(descriptor, BG_FLAGS) & BG_INODE_UNINIT) != 0 ||
        !read_at(reader, offset_in(reader, descriptor, BG_INODE_BITMAP), reader->bitmap,
                 (reader->inodes_per_group + 7) / 8)) {
        return;
    }
    uint64_t table = offset_in(reader, descriptor, BG_INODE_TABLE), start = 0, end = 0;
    for (uint32_t i = 0; i < reader->inodes_per_group; i++) {
        uint64_t offset = (uint64_t)i * reader->inode_size;
        uint32_t number = group * reader->inodes_per_group + i + 1;
        if ((reader->bitmap[i / 8] >> i % 8 & 1) == 0 || number < reader->first_inode) {
            continue;
        }
        if (offset + INODE_SIZE_MIN > end) {
            ssize_t got = pread(reader->device, reader->table, CHUNK_SIZE, (off_t)(table + offset));
            if (got < INODE_SIZE_MIN) {
                return;
            }
            start = offset;
            end = offset + (uint64_t)got;
        }
        const uint8_t *inode = reader->table + (offset - start);
        if (le16_at(inode, I_LINKS_COUNT) == 0 && le16_at(inode, I_MODE) != 0) {
            visit(ctx, (struct ext4_inode){number, le32_at(inode, I_GENERATION)});
        }
    }
}

void ext4_each_orphan(int directory, const atomic_bool *cancel, ext4_visit *visit, void *ctx)
{
    TT_AUTO_FREE struct reader *reader = TT_NEW(struct reader);
    reader->device = open_device(directory);
    if (reader->device < 0) {
        return;
    }
    bool is_supported = read_super(reader);
    for (uint32_t i = 0; is_supported && i < reader->group_count && !atomic_load(cancel); i++) {
        visit_group(reader, i, visit, ctx);
    }
    (void)close(reader->device); /* read-only */
}

int ext4_open(int directory, struct ext4_inode inode)
{
    TT_AUTO_FREE struct file_handle *handle = tt_xcalloc(1, sizeof *handle + sizeof inode);
    handle->handle_bytes = sizeof inode;
    handle->handle_type = FILEID_INO32_GEN;
    memcpy(handle->f_handle, &inode, sizeof inode);
    return open_by_handle_at(directory, handle, O_PATH | O_CLOEXEC);
}
