# Embeds the schemas. Their file-name order determines the order of discovery responses.
tt_embed(${target} kinds_builtin model/*.json)
