{"triggers": {"daily": {"type": "Recurrence"}},
 "parameters": {"key": {"type": "SecureString"}},
 "actions": {
   "Mail": {"type": "ApiConnection", "runAfter": {}},
   "Read": {"type": "Compose", "runAfter": {"Mail": ["Succeeded"]},
            "inputs": "@xpath(body('Mail'), '/a')"}}}
