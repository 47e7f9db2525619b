# Embeds the default roles. Bootstrap compares their rules with stored objects byte by byte, so the
# text must be as compact as the store's.
tt_embed(${target} auth_role_files api/auth/roles/*.json COMPACT_JSON)
