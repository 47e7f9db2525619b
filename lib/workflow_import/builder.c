/* Adds states and connects them, and records findings. */
#include "lib/workflow_import/builder.h"

#include "lib/json/path.h"

enum { STATES_MAX = 3000, NAME_SIZE_MAX = 70, TEXT_SIZE_MAX = 1 << 20 };

static const char *format_text(struct import_builder *b, const char *format, va_list args)
    TT_PRINTF(2, 0);

static const char *format_text(struct import_builder *b, const char *format, va_list args)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TEXT_SIZE_MAX);
    if (b->is_full) {
        return "";
    }
    tt_buf_vprintf(&buf, format, args);
    const char *text = buf.len > 0 ? tt_arena_strndup(b->arena, buf.ptr, buf.len) : "";
    b->is_full = text == NULL || !tt_buf_ok(&buf);
    return b->is_full ? "" : text;
}

const char *import_printf(struct import_builder *b, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    const char *text = format_text(b, format, args);
    va_end(args);
    return text;
}

const char *import_text(struct import_builder *b, yyjson_mut_val *val)
{
    return yyjson_mut_is_str(val) ? import_printf(b, "%.*s", TT_STR_ARG(tt_json_mut_str_of(val)))
                                  : "";
}

/* ---- findings ---- */

/* Records a finding once, although a subworkflow is converted for each call. Returns its line. */
static unsigned add_finding(struct import_builder *b, yyjson_mut_val *at, bool is_error,
                            const char *message)
{
    unsigned line = b->source->line;
    for (size_t i = 0; i < b->source->mark_count && !b->is_full; i++) {
        line = b->source->marks[i].val == at ? b->source->marks[i].line : line;
    }
    struct tt_import_finding **place = &b->findings;
    for (; *place != NULL && (*place)->line <= line; place = &(*place)->next) {
        if ((*place)->line == line && strcmp((*place)->message, message) == 0) {
            return line;
        }
    }
    struct tt_import_finding *finding = tt_arena_alloc(b->arena, sizeof *finding);
    b->is_full |= finding == NULL;
    if (finding != NULL) {
        *finding = (struct tt_import_finding){line, is_error, message, *place};
        *place = finding;
    }
    return line;
}

void import_warn(struct import_builder *b, yyjson_mut_val *at, const char *message)
{
    (void)add_finding(b, at, false, message);
}

struct import_code import_reject(struct import_builder *b, yyjson_mut_val *at, const char *format,
                                 ...)
{
    va_list args;
    va_start(args, format);
    const char *message = format_text(b, format, args);
    va_end(args);
    const char *cause = import_printf(b, "Line %u was not converted: %s",
                                      add_finding(b, at, true, message), message);
    return (struct import_code){
        import_printf(b, "$error(%s)", import_quote(b, tt_str_c(cause)).text), '?'};
}

void import_check_members(struct import_builder *b, yyjson_mut_val *object, const char *known)
{
    size_t i, count;
    yyjson_mut_val *key, *val;
    yyjson_mut_obj_foreach(object, i, count, key, val)
    {
        struct tt_str rest = tt_str_c(known), name;
        bool is_known = false;
        while (tt_str_cut(&rest, ' ', &name)) {
            is_known |= tt_str_eq(name, tt_json_mut_str_of(key));
        }
        if (!is_known) {
            (void)import_reject(b, val, "the field \"%s\" has no equivalent", import_text(b, key));
        }
    }
}

/* ---- JSON ---- */

void import_put(struct import_builder *b, yyjson_mut_val *object, const char *name,
                yyjson_mut_val *val)
{
    b->is_full |=
        val != NULL && !tt_json_put(b->doc, object, tt_str_c(name), tt_json_share(b->doc, val));
}

void import_put_text(struct import_builder *b, yyjson_mut_val *object, const char *name,
                     const char *text)
{
    b->is_full |= !tt_json_put_str(b->doc, object, tt_str_c(name), tt_str_c(text));
}

/* Returns the member `name`, and adds `empty` under that name if there is none. */
static yyjson_mut_val *member_or(struct import_builder *b, yyjson_mut_val *object, const char *name,
                                 yyjson_mut_val *empty)
{
    b->is_full |=
        import_get(object, name) == NULL && !tt_json_put(b->doc, object, tt_str_c(name), empty);
    return import_get(object, name);
}

yyjson_mut_val *import_append(struct import_builder *b, yyjson_mut_val *object, const char *name)
{
    yyjson_mut_val *item =
        yyjson_mut_arr_add_obj(b->doc, member_or(b, object, name, yyjson_mut_arr(b->doc)));
    b->is_full |= item == NULL;
    return item;
}

yyjson_mut_val *import_expression(struct import_builder *b, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    const char *code = format_text(b, format, args);
    va_end(args);
    yyjson_mut_val *val = yyjson_mut_str(b->doc, import_printf(b, "{%% %s %%}", code));
    b->is_full |= val == NULL;
    return val;
}

void import_assign(struct import_builder *b, yyjson_mut_val *holder, const char *variable,
                   yyjson_mut_val *val)
{
    import_put(b, member_or(b, holder, "Assign", yyjson_mut_obj(b->doc)), variable,
               val != NULL ? val : yyjson_mut_null(b->doc));
}

const char *import_temporary(struct import_builder *b, const char *purpose)
{
    return import_printf(b, "_%s%u", purpose, ++b->serial);
}

/* ---- states ---- */

static void connect_exits(struct import_builder *b, struct import_exit **exits, const char *name)
{
    for (; *exits != NULL; *exits = (*exits)->next) {
        import_put_text(b, (*exits)->holder, (*exits)->field, name);
    }
}

void import_open(struct import_builder *b, yyjson_mut_val *holder, const char *field)
{
    struct import_exit *exit = tt_arena_alloc(b->arena, sizeof *exit);
    b->is_full |= exit == NULL;
    if (exit != NULL) {
        *exit = (struct import_exit){holder, field, b->open};
        b->open = exit;
    }
}

void import_move(struct import_exit **to, struct import_exit **from)
{
    while (*from != NULL) {
        struct import_exit *exit = *from;
        *from = exit->next;
        exit->next = *to;
        *to = exit;
    }
}

yyjson_mut_val *import_state(struct import_builder *b, const char *name, const char *type)
{
    struct tt_str base = tt_utf8_head(tt_str_c(name[0] != '\0' ? name : type), NAME_SIZE_MAX);
    const char *unique = import_printf(b, "%.*s", TT_STR_ARG(base));
    yyjson_mut_val *last = import_get(b->names, unique); /* holds the last suffix that was used */
    b->is_full |= yyjson_mut_obj_size(b->names) >= STATES_MAX;
    while (import_get(b->names, unique) != NULL && !b->is_full) {
        (void)yyjson_mut_set_int(last, yyjson_mut_get_int(last) + 1);
        unique = import_printf(b, "%.*s %d", TT_STR_ARG(base), yyjson_mut_get_int(last));
    }
    import_put(b, b->names, unique, yyjson_mut_int(b->doc, 1));
    yyjson_mut_val *state = member_or(b, b->states, unique, yyjson_mut_obj(b->doc));
    import_put_text(b, state, "Type", type);
    connect_exits(b, &b->open, unique);
    if (strcmp(type, "Choice") != 0 && strcmp(type, "Succeed") != 0 && strcmp(type, "Fail") != 0) {
        import_open(b, state, "Next");
    }
    return state;
}

yyjson_mut_val *import_label(struct import_builder *b)
{
    yyjson_mut_val *label = yyjson_mut_obj(b->doc);
    import_open(b, label, "Next");
    return label;
}

void import_jump(struct import_builder *b, struct import_exit **exits, yyjson_mut_val *label)
{
    connect_exits(b, exits, import_text(b, import_get(label, "Next")));
}

yyjson_mut_val *import_if(struct import_builder *b, const char *name, const char *condition,
                          struct import_exit **otherwise)
{
    yyjson_mut_val *state = import_state(b, name, "Choice");
    yyjson_mut_val *rule = import_append(b, state, "Choices");
    import_put(b, rule, "Condition", import_expression(b, "%s", condition));
    import_open(b, state, "Default");
    import_move(otherwise, &b->open);
    import_open(b, rule, "Next");
    return rule;
}

yyjson_mut_val *import_catch(struct import_builder *b, yyjson_mut_val *state)
{
    if (b->handler == NULL) {
        return NULL;
    }
    yyjson_mut_val *catcher = import_append(b, state, "Catch");
    struct import_exit *open = TT_TAKE(b->open);
    import_put(b, catcher, "ErrorEquals",
               yyjson_mut_arr_with_str(b->doc, (const char *[]){"States.ALL"}, 1));
    import_assign(b, catcher, b->handler->variable, import_expression(b, "%s", b->error_code));
    import_open(b, catcher, "Next");
    import_move(&b->handler->exits, &b->open);
    b->open = open;
    return catcher;
}

void import_raise(struct import_builder *b, const char *name, const char *code)
{
    yyjson_mut_val *state = import_state(b, name, b->handler != NULL ? "Pass" : "Fail");
    if (b->handler != NULL) {
        import_assign(b, state, b->handler->variable, import_expression(b, "%s", code));
        import_move(&b->handler->exits, &b->open);
    } else {
        import_put_text(b, state, "Error", "WorkflowError");
        import_put(b, state, "Cause", import_expression(b, "$string(%s)", code));
    }
}

void import_placeholder(struct import_builder *b, const char *name, struct import_code reason)
{
    import_put(b, import_state(b, name, "Pass"), "Output", import_expression(b, "%s", reason.text));
}

void import_loop_begin(struct import_builder *b, const char *name, const char *items,
                       struct import_loop *loop)
{
    const char *list = import_temporary(b, "items"), *at = import_temporary(b, "index");
    yyjson_mut_val *state = import_state(b, name, "Pass");
    import_assign(b, state, list, import_expression(b, "%s", items));
    import_assign(b, state, at, yyjson_mut_int(b->doc, 0));
    loop->start = import_label(b);
    yyjson_mut_val *rule = import_if(b, import_printf(b, "%s next", name),
                                     import_printf(b, "$%s < $count($%s)", at, list), &loop->done);
    import_assign(b, rule, loop->value, import_expression(b, "$%s[$%s]", list, at));
    if (loop->index != NULL) {
        import_assign(b, rule, loop->index, import_expression(b, "$%s", at));
    }
    import_assign(b, rule, at, import_expression(b, "$%s + 1", at));
}

void import_loop_end(struct import_builder *b, struct import_loop *loop)
{
    import_move(&b->open, &loop->next);
    import_jump(b, &b->open, loop->start);
    b->open = loop->done;
}

/* ---- state machines ---- */

struct import_outer import_machine_begin(struct import_builder *b, yyjson_mut_val *machine)
{
    struct import_outer outer = {machine, b->states, TT_TAKE(b->open), TT_TAKE(b->handler)};
    import_put_text(b, machine, "StartAt", "");
    b->states = member_or(b, machine, "States", yyjson_mut_obj(b->doc));
    import_open(b, machine, "StartAt");
    return outer;
}

/* Adds the state that the member `field` of `holder` names to the object `reached`. */
static void reach(struct import_builder *b, yyjson_mut_val *reached, yyjson_mut_val *holder,
                  const char *field)
{
    struct tt_str name = tt_json_mut_str_of(import_get(holder, field));
    if (name.ptr != NULL && tt_json_member(reached, name) == NULL) {
        import_put(b, reached, import_text(b, import_get(holder, field)),
                   tt_json_member(b->states, name));
    }
}

static void remove_unreachable(struct import_builder *b, yyjson_mut_val *machine)
{
    size_t i, count;
    yyjson_mut_val *reached = yyjson_mut_obj(b->doc), *kept = yyjson_mut_obj(b->doc), *key, *val;
    reach(b, reached, machine, "StartAt");
    /* The members form a ring, to which the loop appends. */
    key = yyjson_mut_obj_size(reached) > 0 ? reached->uni.ptr : NULL;
    for (size_t done = 0; key != NULL && done < yyjson_mut_obj_size(reached); done++) {
        yyjson_mut_val *state = key->next;
        reach(b, reached, state, "Next");
        reach(b, reached, state, "Default");
        reach(b, reached, yyjson_mut_arr_get_first(import_get(state, "Catch")), "Next");
        yyjson_mut_arr_foreach(import_get(state, "Choices"), i, count, val)
        {
            reach(b, reached, val, "Next");
        }
        key = state->next;
    }
    yyjson_mut_obj_foreach(b->states, i, count, key, val)
    {
        import_put(b, kept, import_text(b, key), tt_json_member(reached, tt_json_mut_str_of(key)));
    }
    import_put(b, machine, "States", kept);
}

void import_machine_end(struct import_builder *b, const struct import_outer *outer,
                        yyjson_mut_val *output)
{
    import_put(b, import_state(b, "End", "Succeed"), "Output",
               output != NULL ? output : yyjson_mut_null(b->doc));
    remove_unreachable(b, outer->machine);
    b->states = outer->states;
    b->open = outer->open;
    b->handler = outer->handler;
}
