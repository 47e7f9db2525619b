/* Thompson's construction and simulation. The tree is compiled to a program of simple steps, and
 * matching follows all active steps in parallel, each at most once per character.
 * Failure modes: a program longer than STEPS_MAX is rejected before it is written (counted
 * repetitions are unrolled). Matching stops when the budget is exhausted. */
#include "lib/regex/regex.h"

#include "base/intmath.h"
#include "lib/regex/regex_tree.h"

enum {
    STEPS_MAX = 16 << 10,
    VISITS_MAX = 256 << 10, /* tree nodes visited while compiling, including empty repetitions */
    TEXT_SIZE_MAX = 4096,
    TREE_SIZE_MAX = 8 << 20,
    LOCAL_STEPS = 32, /* a shorter program is matched without an allocation */
    NO_CHARACTER = -1,
};

enum step_kind {
    STEP_SET,    /* consumes a character and continues with the next step */
    STEP_SPLIT,  /* continues at both a and b, preferring a */
    STEP_JUMP,   /* continues at a; a nonzero b is a group boundary plus one */
    STEP_ASSERT, /* continues with the next step if the assertion holds */
    STEP_MATCH,
};
struct step {
    enum step_kind kind;            /* determines which members below are used */
    uint16_t a, b;                  /* SPLIT, JUMP: target steps */
    enum regex_assertion assertion; /* ASSERT */
    struct regex_set set;           /* SET */
};
struct tt_regex {
    struct step *steps; /* in the arena; starts at index 0 and ends with MATCH */
    uint32_t count;
    uint32_t visits; /* tree nodes visited while compiling */
    uint32_t group_count;
};

/* The size of a program. A value above its maximum is not exact. */
struct size {
    uint32_t steps, visits;
};

/* Returns what write_node needs for `node`, without unrolling its repetitions. */
static struct size measure(const struct regex_node *node)
{
    struct size left = node->left != NULL ? measure(node->left) : (struct size){0};
    struct size right = node->right != NULL ? measure(node->right) : (struct size){0};
    uint64_t copies = 1, own = 0;
    if (node->kind == REGEX_REPEAT) {
        bool is_unbounded = node->max == REGEX_UNBOUNDED;
        copies = (uint64_t)(is_unbounded ? node->min + 1 : node->max);
        own = (uint64_t)(is_unbounded ? 2 : node->max - node->min);
    } else if (node->kind == REGEX_ALTERNATE || node->kind == REGEX_GROUP) {
        own = 2;
    } else if (node->kind == REGEX_SET || node->kind == REGEX_ASSERT) {
        own = 1;
    }
    return (struct size){
        (uint32_t)tt_u64_min(own + copies * (left.steps + right.steps), STEPS_MAX + 1),
        (uint32_t)tt_u64_min(1 + copies * (left.visits + right.visits), VISITS_MAX + 1)};
}

struct writer {
    struct step *steps;
    uint32_t count, capacity; /* of `steps` */
};

static uint32_t write_step(struct writer *w, enum step_kind kind)
{
    TT_ASSERT(w->count < w->capacity);
    w->steps[w->count] = (struct step){.kind = kind};
    return w->count++;
}

static void write_node(struct writer *w, const struct regex_node *node);

/* Points the split at the step that follows it and at the end of the program. */
static void close_split(struct writer *w, uint32_t split, bool is_lazy)
{
    w->steps[split].a = (uint16_t)(is_lazy ? w->count : split + 1);
    w->steps[split].b = (uint16_t)(is_lazy ? split + 1 : w->count);
}

static void write_repeat(struct writer *w, const struct regex_node *node)
{
    for (int i = 0; i < node->min; i++) {
        write_node(w, node->left);
    }
    if (node->max == REGEX_UNBOUNDED) {
        uint32_t split = write_step(w, STEP_SPLIT);
        write_node(w, node->left);
        w->steps[write_step(w, STEP_JUMP)].a = (uint16_t)split;
        close_split(w, split, node->is_lazy);
    }
    for (int i = node->min; i < node->max; i++) {
        uint32_t split = write_step(w, STEP_SPLIT);
        write_node(w, node->left);
        close_split(w, split, node->is_lazy);
    }
}

static void write_alternation(struct writer *w, const struct regex_node *node)
{
    uint32_t split = write_step(w, STEP_SPLIT);
    write_node(w, node->left);
    uint32_t jump = write_step(w, STEP_JUMP);
    w->steps[split].a = (uint16_t)(split + 1);
    w->steps[split].b = (uint16_t)w->count;
    write_node(w, node->right);
    w->steps[jump].a = (uint16_t)w->count;
}

/* Writes the start (an even `boundary`) or the end of the group boundary / 2. */
static void write_boundary(struct writer *w, int boundary)
{
    struct step *step = &w->steps[write_step(w, STEP_JUMP)];
    step->a = (uint16_t)w->count;
    step->b = (uint16_t)(boundary + 1);
}

/* The recursion is bounded by the tree depth, which the parser limits. */
static void write_node(struct writer *w, const struct regex_node *node)
{
    switch (node->kind) {
    case REGEX_EMPTY:
        break;
    case REGEX_SET:
        w->steps[write_step(w, STEP_SET)].set = node->set;
        break;
    case REGEX_ASSERT:
        w->steps[write_step(w, STEP_ASSERT)].assertion = node->assertion;
        break;
    case REGEX_CONCAT:
        write_node(w, node->left);
        write_node(w, node->right);
        break;
    case REGEX_ALTERNATE:
        write_alternation(w, node);
        break;
    case REGEX_REPEAT:
        write_repeat(w, node);
        break;
    case REGEX_GROUP:
        write_boundary(w, 2 * node->min);
        write_node(w, node->left);
        write_boundary(w, 2 * node->min + 1);
        break;
    }
}

static int fail_size(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE,
                   "the pattern expands beyond the size limit: reduce its repetition counts");
}

/* Parses a pattern, and sets the sizes in *ret_pattern. */
static int parse(struct tt_arena *arena, struct tt_str text, bool captures,
                 const struct regex_node **ret_root, struct tt_regex *ret_pattern,
                 struct tt_err *err)
{
    if (text.len > TEXT_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "the pattern exceeds %d bytes", TEXT_SIZE_MAX);
    }
    int r = regex_parse(arena, text, ret_root, captures ? &ret_pattern->group_count : NULL, err);
    if (r != TT_OK) {
        return r;
    }
    struct size size = measure(*ret_root);
    ret_pattern->count = size.steps + 1; /* with STEP_MATCH */
    ret_pattern->visits = size.visits;
    return ret_pattern->count <= STEPS_MAX && size.visits <= VISITS_MAX ? TT_OK : fail_size(err);
}

static int compile(struct tt_arena *arena, struct tt_str text, bool captures,
                   struct tt_regex **ret_pattern, struct tt_err *err)
{
    struct tt_regex sizes = {0};
    const struct regex_node *root = NULL;
    int r = parse(arena, text, captures, &root, &sizes, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_regex *pattern =
        tt_arena_alloc(arena, sizeof *pattern + sizes.count * sizeof *pattern->steps);
    if (pattern == NULL) {
        return fail_size(err);
    }
    *pattern = sizes;
    pattern->steps = (struct step *)(void *)(pattern + 1);
    struct writer w = {.steps = pattern->steps, .capacity = pattern->count};
    write_node(&w, root);
    (void)write_step(&w, STEP_MATCH);
    TT_ASSERT(w.count == w.capacity);
    *ret_pattern = pattern;
    return TT_OK;
}

int tt_regex_check(struct tt_str text, bool captures, uint64_t *ret_cost, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, TREE_SIZE_MAX);
    struct tt_regex sizes = {0};
    const struct regex_node *root = NULL;
    int r = parse(arena, text, captures, &root, &sizes, err);
    if (ret_cost != NULL) {
        *ret_cost = tt_regex_cost(&sizes);
    }
    return r;
}

int tt_regex_new(struct tt_arena *arena, struct tt_str text, struct tt_regex **ret_pattern,
                 struct tt_err *err)
{
    return compile(arena, text, false, ret_pattern, err);
}

int tt_regex_new_capturing(struct tt_arena *arena, struct tt_str text,
                           struct tt_regex **ret_pattern, struct tt_err *err)
{
    return compile(arena, text, true, ret_pattern, err);
}

size_t tt_regex_group_count(const struct tt_regex *pattern)
{
    return pattern->group_count;
}

uint64_t tt_regex_cost(const struct tt_regex *pattern)
{
    return pattern->visits / 8;
}

/* ---- matching ---- */

/* A sparse set of active steps; `at` maps a step to its index in `members`. */
struct sparse_set {
    uint16_t *members;
    uint16_t *at; /* by step; valid only if `members` agrees */
    uint32_t count;
};
struct match {
    const struct tt_regex *pattern; /* borrowed */
    int32_t before, after;          /* characters around the position, or NO_CHARACTER */
    uint64_t work;                  /* remaining budget */
    bool is_found;                  /* STEP_MATCH was reached */
};

static bool sparse_has(const struct sparse_set *set, uint32_t step)
{
    return set->at[step] < set->count && set->members[set->at[step]] == step;
}

static void sparse_add(struct sparse_set *set, uint32_t step)
{
    if (!sparse_has(set, step)) {
        set->at[step] = (uint16_t)set->count;
        set->members[set->count++] = (uint16_t)step;
    }
}

static bool is_word(int32_t c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_';
}

static bool assertion_holds(const struct match *match, enum regex_assertion assertion)
{
    switch (assertion) {
    case REGEX_TEXT_BEGIN:
        return match->before == NO_CHARACTER;
    case REGEX_TEXT_END:
        return match->after == NO_CHARACTER;
    case REGEX_LINE_BEGIN:
        return match->before == NO_CHARACTER || match->before == '\n';
    case REGEX_LINE_END:
        return match->after == NO_CHARACTER || match->after == '\n';
    case REGEX_WORD_BOUNDARY:
        return is_word(match->before) != is_word(match->after);
    case REGEX_NO_WORD_BOUNDARY:
        return is_word(match->before) == is_word(match->after);
    }
    return false;
}

static bool set_has(const struct regex_set *set, uint32_t c)
{
    for (uint32_t i = 0; i < set->count; i++) {
        if (c >= set->ranges[i].first && c <= set->ranges[i].last) {
            return !set->is_negated;
        }
    }
    return set->is_negated;
}

/* Computes the epsilon closure of `set`, which grows during the iteration. */
static void add_closure(struct match *match, struct sparse_set *set)
{
    for (uint32_t i = 0; i < set->count && match->work > 0; i++, match->work--) {
        uint32_t at = set->members[i];
        const struct step *step = &match->pattern->steps[at];
        if (step->kind == STEP_SPLIT || step->kind == STEP_JUMP) {
            sparse_add(set, step->a);
        }
        if (step->kind == STEP_SPLIT) {
            sparse_add(set, step->b);
        }
        if (step->kind == STEP_ASSERT && assertion_holds(match, step->assertion)) {
            sparse_add(set, at + 1);
        }
        match->is_found |= step->kind == STEP_MATCH;
    }
}

static void consume_character(struct match *match, const struct sparse_set *from,
                              struct sparse_set *to)
{
    to->count = 0;
    for (uint32_t i = 0; i < from->count && match->work > 0; i++) {
        const struct step *step = &match->pattern->steps[from->members[i]];
        if (step->kind != STEP_SET) {
            continue;
        }
        match->work -= match->work > step->set.count ? step->set.count : match->work;
        if (set_has(&step->set, (uint32_t)match->after)) {
            sparse_add(to, from->members[i] + 1u);
        }
    }
}

/* Decodes the character at *at and advances past it. Returns NO_CHARACTER at the end. */
static int32_t next_character(struct tt_str text, size_t *at)
{
    if (*at >= text.len) {
        return NO_CHARACTER;
    }
    uint8_t lead = (uint8_t)text.ptr[(*at)++];
    unsigned more = lead >= 0xf0 ? 3 : lead >= 0xe0 ? 2 : lead >= 0xc0 ? 1 : 0;
    uint32_t c = more == 0 ? lead : lead & (0x3fu >> more);
    for (; more > 0 && *at < text.len; more--) {
        c = c << 6 | ((uint8_t)text.ptr[(*at)++] & 0x3fu);
    }
    return (int32_t)c;
}

bool tt_regex_matches(const struct tt_regex *pattern, struct tt_str text, uint64_t *work)
{
    uint32_t count = pattern->count;
    uint16_t local[4 * LOCAL_STEPS] = {0};
    TT_AUTO_FREE uint16_t *allocated =
        count > LOCAL_STEPS ? tt_xcalloc((size_t)4 * count, sizeof *allocated) : NULL;
    uint16_t *storage = allocated != NULL ? allocated : local;
    struct sparse_set here = {storage, storage + count, 0};
    struct sparse_set next = {storage + (size_t)2 * count, storage + (size_t)3 * count, 0};
    size_t at = 0;
    bool is_anchored =
        pattern->steps[0].kind == STEP_ASSERT && pattern->steps[0].assertion == REGEX_TEXT_BEGIN;
    struct match match = {.pattern = pattern, .before = NO_CHARACTER, .work = *work};
    match.after = next_character(text, &at);
    while (match.work > 0) {
        if (match.before == NO_CHARACTER || !is_anchored) {
            sparse_add(&here, 0); /* a match may begin here */
        }
        add_closure(&match, &here);
        if (match.is_found || match.after == NO_CHARACTER || here.count == 0) {
            break;
        }
        consume_character(&match, &here, &next);
        struct sparse_set other = here;
        here = next;
        next = other;
        match.before = match.after;
        match.after = next_character(text, &at);
    }
    *work = match.work;
    return match.is_found;
}

/* ---- finding ---- */

/* The active steps in order of preference, and where the match of each one started. */
struct threads {
    struct sparse_set set;
    size_t *starts; /* by step */
};

/* Adds `first` and the steps that it reaches without input, depth first. `stack` has room for two
 * entries per step. */
static void add_thread(struct match *match, struct threads *threads, uint16_t *stack,
                       uint32_t first, size_t start)
{
    size_t depth = 0;
    stack[depth++] = (uint16_t)first;
    for (; depth > 0 && match->work > 0; match->work--) {
        uint16_t at = stack[--depth];
        const struct step *step = &match->pattern->steps[at];
        if (sparse_has(&threads->set, at)) {
            continue;
        }
        sparse_add(&threads->set, at);
        threads->starts[at] = start;
        if (step->kind == STEP_SPLIT) {
            stack[depth++] = step->b;
        }
        if (step->kind == STEP_SPLIT || step->kind == STEP_JUMP) {
            stack[depth++] = step->a;
        } else if (step->kind == STEP_ASSERT && assertion_holds(match, step->assertion)) {
            stack[depth++] = (uint16_t)(at + 1);
        }
    }
}

/* Advances the threads over match->before, up to the first one that has matched. Returns the start
 * of that match, or SIZE_MAX. */
static size_t advance_threads(struct match *match, const struct threads *from, struct threads *to,
                              uint16_t *stack)
{
    to->set.count = 0;
    for (uint32_t i = 0; i < from->set.count && match->work > 0; i++) {
        uint32_t at = from->set.members[i];
        const struct step *step = &match->pattern->steps[at];
        if (step->kind == STEP_MATCH) {
            return from->starts[at];
        }
        match->work -= match->work > step->set.count ? step->set.count : match->work;
        if (step->kind == STEP_SET && match->before != NO_CHARACTER &&
            set_has(&step->set, (uint32_t)match->before)) {
            add_thread(match, to, stack, at + 1, from->starts[at]);
        }
    }
    return SIZE_MAX;
}

bool tt_regex_find(const struct tt_regex *pattern, struct tt_str text, size_t from, uint64_t *work,
                   struct tt_str *ret_match)
{
    size_t count = pattern->count, at = from, end = from;
    TT_AUTO_FREE uint16_t *storage = tt_xcalloc(6 * count + 1, sizeof *storage);
    TT_AUTO_FREE size_t *starts = tt_xmalloc(2 * count * sizeof *starts);
    struct threads here = {{storage, storage + count, 0}, starts};
    struct threads next = {{storage + 2 * count, storage + 3 * count, 0}, starts + count};
    uint16_t *stack = storage + 4 * count;
    /* Assertions only distinguish ASCII characters, so the previous byte suffices. */
    struct match match = {.pattern = pattern,
                          .before = from > 0 ? (uint8_t)text.ptr[from - 1] : NO_CHARACTER,
                          .work = *work > count / 32 ? *work - count / 32 : 0};
    match.after = next_character(text, &end);
    do {
        size_t following = end;
        if (!match.is_found) {
            add_thread(&match, &here, stack, 0, at);
        }
        match.before = match.after;
        match.after = next_character(text, &end);
        size_t start = advance_threads(&match, &here, &next, stack);
        if (start != SIZE_MAX) {
            match.is_found = true;
            *ret_match = tt_str_skip(tt_str_head(text, at), start);
        }
        struct threads other = here;
        here = next;
        next = other;
        at = following;
    } while (match.work > 0 && match.before != NO_CHARACTER &&
             (!match.is_found || here.set.count > 0));
    *work = match.work;
    return match.is_found && match.work > 0;
}

/* ---- capturing ---- */

/* A depth-first search for the preferred path through a known match. It tries each step at each
 * position at most once. */
struct trail {
    struct match match;
    struct tt_str text;
    size_t start, end; /* offsets of the match */
    uint8_t *visited;  /* a bit for each position and step */
    struct visit {
        uint32_t at; /* offset from `start` */
        uint16_t step;
        uint16_t tried; /* successors */
    } * path;
    size_t count, capacity; /* of `path` */
};

static void trail_push(struct trail *t, size_t step, size_t at)
{
    size_t bit = (at - t->start) * t->match.pattern->count + step;
    if (at > t->end || t->visited[bit / 8] >> bit % 8 & 1) {
        return;
    }
    t->visited[bit / 8] |= (uint8_t)(1 << bit % 8);
    if (t->count == t->capacity) {
        t->capacity = 2 * t->capacity + 64;
        t->path = tt_xrealloc(t->path, t->capacity * sizeof *t->path);
    }
    t->path[t->count++] = (struct visit){(uint32_t)(at - t->start), (uint16_t)step, 0};
}

/* Extends the path by the next successor of its last step, or removes that step. */
static void trail_advance(struct trail *t)
{
    struct visit *last = &t->path[t->count - 1];
    const struct step *step = &t->match.pattern->steps[last->step];
    size_t at = t->start + last->at, next = at;
    unsigned tried = last->tried++;
    unsigned successor_count = step->kind == STEP_SPLIT ? 2 : 1;
    t->match.before = at > 0 ? (uint8_t)t->text.ptr[at - 1] : NO_CHARACTER;
    t->match.after = next_character(t->text, &next);
    if (tried >= successor_count) {
        t->count--;
    } else if (step->kind == STEP_SPLIT || step->kind == STEP_JUMP) {
        trail_push(t, tried == 0 ? step->a : step->b, at);
    } else if (step->kind == STEP_ASSERT && assertion_holds(&t->match, step->assertion)) {
        trail_push(t, last->step + 1u, at);
    } else if (step->kind == STEP_SET && next > at) {
        t->match.work -= t->match.work > step->set.count ? step->set.count : 0;
        if (set_has(&step->set, (uint32_t)t->match.after)) {
            trail_push(t, last->step + 1u, next);
        }
    }
    t->match.is_found = step->kind == STEP_MATCH && at == t->end;
}

bool tt_regex_capture(const struct tt_regex *pattern, struct tt_str text, size_t from,
                      uint64_t *work, struct tt_str *ret_groups)
{
    memset(ret_groups, 0, (pattern->group_count + 1) * sizeof *ret_groups);
    bool is_found = tt_regex_find(pattern, text, from, work, ret_groups);
    if (!is_found || pattern->group_count == 0) {
        return is_found;
    }
    size_t size = (ret_groups->len + 1) * pattern->count / 8 + 1;
    size_t start = (size_t)(ret_groups->ptr - text.ptr);
    if (size / 4 >= *work) {
        *work = 0;
        return false;
    }
    struct trail t = {.match = {.pattern = pattern, .work = *work - size / 4},
                      .text = text,
                      .start = start,
                      .end = start + ret_groups->len,
                      .visited = tt_xcalloc(size, 1)};
    trail_push(&t, 0, start);
    for (; t.count > 0 && !t.match.is_found && t.match.work > 0; t.match.work--) {
        trail_advance(&t);
    }
    for (size_t i = 0; t.match.is_found && i < t.count; i++) {
        const struct step *step = &pattern->steps[t.path[i].step];
        const char *here = text.ptr + start + t.path[i].at;
        if (step->kind == STEP_JUMP && step->b > 0) {
            struct tt_str *group = &ret_groups[(step->b - 1) / 2];
            group->ptr = step->b % 2 == 1 ? here : group->ptr;
            group->len = (size_t)(here - group->ptr);
        }
    }
    tt_free(t.visited);
    tt_free(t.path);
    *work = t.match.work;
    return t.match.is_found && *work > 0;
}
