/* Writes checked parameters (bind.c) as JSON, as XML or as the form of the Query and EC2 protocols.
 * The depth of the parameters
 * bounds the recursion, and the buffer reports an overflow. */
#include "lib/aws/model.h"

#include "base/json.h"

/* Returns the name of a member or item on the wire. */
static struct tt_str wire_name(const struct aws_value *value, struct tt_str fallback)
{
    return aws_trait(value->shape, "n", fallback);
}

/* Returns the name of the keys ("k") or values ("e") of a map, or of the items of a list ("e"). */
static struct tt_str part_name(const struct aws_value *value, const char *part, const char *usual)
{
    struct tt_str name = tt_json_get_str(yyjson_obj_get(value->shape.traits, part), "n");
    return name.len > 0 ? name : tt_str_c(usual);
}

static bool is_container(const struct aws_value *value)
{
    char type = value->shape.type;
    return type == AWS_STRUCTURE || type == AWS_LIST || type == AWS_MAP;
}

/* ---- JSON ---- */

static void write_json_scalar(struct tt_buf *out, const struct aws_value *value)
{
    char type = value->shape.type;
    struct tt_str format = aws_trait(value->shape, "d", TT_STR("unixTimestamp"));
    bool is_word = type == AWS_FLOAT && (tt_str_eq_c(value->text, "NaN") ||
                                         tt_str_ends(value->text, TT_STR("Infinity")));
    bool is_quoted = is_word || type == AWS_BLOB ||
                     (type == AWS_TIMESTAMP && !tt_str_eq_c(format, "unixTimestamp"));
    if (type == AWS_STRING) {
        tt_json_quote(out, value->text);
        return;
    }
    tt_buf_c(out, is_quoted ? "\"" : "");
    aws_write_scalar(out, value, "unixTimestamp");
    tt_buf_c(out, is_quoted ? "\"" : "");
}

void aws_write_json(struct tt_buf *out, const struct aws_value *value)
{
    char type = value->shape.type;
    const char *separator = "";
    if (value->is_null) {
        tt_buf_c(out, "null");
        return;
    }
    if (!is_container(value)) {
        write_json_scalar(out, value);
        return;
    }
    tt_buf_char(out, type == AWS_LIST ? '[' : '{');
    for (const struct aws_value *child = value->first; child != NULL; child = child->next) {
        tt_buf_c(out, separator);
        separator = ",";
        if (type != AWS_LIST) {
            tt_json_quote(out, type == AWS_MAP ? child->name : wire_name(child, child->name));
            tt_buf_char(out, ':');
        }
        aws_write_json(out, child);
    }
    tt_buf_char(out, type == AWS_LIST ? ']' : '}');
}

/* ---- XML ---- */

/* Escapes line ends too, because XML parsers normalize them. */
static void write_xml_text(struct tt_buf *out, struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (c == '&' || c == '<' || c == '>' || c == '"' || c == '\r' || c == '\n') {
            tt_buf_printf(out, "&#%d;", c);
        } else {
            tt_buf_char(out, c);
        }
    }
}

static void write_xml_scalar(struct tt_buf *out, const struct aws_value *value)
{
    if (value->shape.type == AWS_STRING) {
        write_xml_text(out, value->text);
    } else {
        aws_write_scalar(out, value, "iso8601");
    }
}

static void open_element(struct tt_buf *out, const struct aws_value *value, struct tt_str name)
{
    struct tt_str namespace = aws_trait(value->shape, "x", TT_STR(""));
    tt_buf_printf(out, "<%.*s%s%.*s", TT_STR_ARG(name), namespace.len > 0 ? " " : "",
                  TT_STR_ARG(namespace));
    for (const struct aws_value *child = value->first; child != NULL; child = child->next) {
        if (aws_has_trait(child->shape, "a")) {
            tt_buf_printf(out, " %.*s=\"", TT_STR_ARG(wire_name(child, child->name)));
            write_xml_scalar(out, child);
            tt_buf_char(out, '"');
        }
    }
    tt_buf_char(out, '>');
}

/* Writes a child of `parent`. The items of a flattened parent take the parent's `name`. */
static void write_xml_child(struct tt_buf *out, const struct aws_value *parent,
                            const struct aws_value *child, struct tt_str name)
{
    bool is_flat = aws_has_trait(parent->shape, "f");
    if (parent->shape.type == AWS_STRUCTURE) {
        aws_write_xml(out, child, wire_name(child, child->name));
    } else if (parent->shape.type == AWS_LIST) {
        aws_write_xml(out, child, is_flat ? name : wire_name(child, TT_STR("member")));
    } else {
        struct tt_str entry = is_flat ? name : TT_STR("entry"), key = part_name(parent, "k", "key");
        struct tt_str namespace = tt_json_get_str(parent->shape.traits, "k.x");
        tt_buf_printf(out, "<%.*s><%.*s%s%.*s>", TT_STR_ARG(entry), TT_STR_ARG(key),
                      namespace.len > 0 ? " " : "", TT_STR_ARG(namespace));
        write_xml_text(out, child->name);
        tt_buf_printf(out, "</%.*s>", TT_STR_ARG(key));
        aws_write_xml(out, child, wire_name(child, TT_STR("value")));
        tt_buf_printf(out, "</%.*s>", TT_STR_ARG(entry));
    }
}

void aws_write_xml(struct tt_buf *out, const struct aws_value *value, struct tt_str name)
{
    bool is_list = value->shape.type == AWS_LIST || value->shape.type == AWS_MAP;
    bool is_wrapped = !is_list || !aws_has_trait(value->shape, "f");
    if (is_wrapped) {
        open_element(out, value, name);
    }
    if (!is_container(value)) {
        write_xml_scalar(out, value);
    }
    for (const struct aws_value *child = value->first; child != NULL; child = child->next) {
        if (!child->is_null && !aws_has_trait(child->shape, "a")) {
            write_xml_child(out, value, child, name);
        }
    }
    if (is_wrapped) {
        tt_buf_printf(out, "</%.*s>", TT_STR_ARG(name));
    }
}

/* ---- Query and EC2 ---- */

struct form {
    struct tt_buf *out;
    struct tt_buf name; /* of the current value, such as ".Tags.member.1" */
    bool is_ec2;
};

static void write_field(struct form *form, struct tt_str text)
{
    tt_buf_char(form->out, '&');
    aws_escape(form->out, tt_str_skip(tt_buf_view(&form->name), 1), "");
    tt_buf_char(form->out, '=');
    aws_escape(form->out, text, "");
}

static void name_member(struct form *form, const struct aws_value *member)
{
    struct tt_str name = wire_name(member, member->name);
    if (!form->is_ec2 && member->shape.type == AWS_LIST && aws_has_trait(member->shape, "f")) {
        name = part_name(member, "e", "").len > 0 ? part_name(member, "e", "") : name;
    }
    name = form->is_ec2 ? aws_trait(member->shape, "q", name) : name;
    bool is_raised = form->is_ec2 && !aws_has_trait(member->shape, "q") && name.ptr[0] >= 'a';
    tt_buf_printf(&form->name, ".%c%.*s", is_raised ? name.ptr[0] - 'a' + 'A' : name.ptr[0],
                  TT_STR_ARG(tt_str_skip(name, 1)));
}

/* Extends the name to the item `number` of a list or map, and writes a map's key. */
static void name_item(struct form *form, const struct aws_value *parent,
                      const struct aws_value *item, size_t number)
{
    bool is_map = parent->shape.type == AWS_MAP;
    if (!form->is_ec2 && !aws_has_trait(parent->shape, "f")) {
        tt_buf_printf(&form->name, ".%.*s",
                      TT_STR_ARG(is_map ? TT_STR("entry") : wire_name(item, TT_STR("member"))));
    }
    tt_buf_printf(&form->name, ".%zu", number);
    if (is_map) {
        size_t size = form->name.len;
        tt_buf_printf(&form->name, ".%.*s", TT_STR_ARG(part_name(parent, "k", "key")));
        write_field(form, item->name);
        form->name.len = size;
        tt_buf_printf(&form->name, ".%.*s", TT_STR_ARG(wire_name(item, TT_STR("value"))));
    }
}

static void write_form(struct form *form, const struct aws_value *value)
{
    size_t size = form->name.len, number = 0;
    if (!is_container(value)) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, AWS_TEXT_SIZE_MAX);
        aws_write_scalar(&text, value, "iso8601");
        write_field(form, tt_buf_view(&text));
        form->out->failed |= text.failed;
    } else if (value->shape.type == AWS_LIST && value->first == NULL && !form->is_ec2) {
        write_field(form, TT_STR(""));
    }
    for (const struct aws_value *child = value->first; child != NULL; child = child->next) {
        if (child->is_null || !tt_buf_ok(form->out)) {
            continue;
        }
        if (value->shape.type == AWS_STRUCTURE) {
            name_member(form, child);
        } else {
            name_item(form, value, child, ++number);
        }
        write_form(form, child);
        form->name.len = size;
    }
}

void aws_write_query(struct tt_buf *out, const struct tt_aws_operation *operation,
                     const struct aws_value *input)
{
    struct form form = {.out = out, .is_ec2 = aws_uses(operation, "ec2")};
    tt_buf_init(&form.name, AWS_TEXT_SIZE_MAX);
    tt_buf_printf(out, "Action=%.*s&Version=%.*s", TT_STR_ARG(operation->name),
                  TT_STR_ARG(tt_json_get_str(operation->service, "version")));
    write_form(&form, input);
    tt_buf_fini(&form.name);
}
