{"definition": {
  "parameters": {"site": {"type": "String", "defaultValue": "https://example.com"}},
  "triggers": {"manual": {"type": "Request", "kind": "Http"}},
  "actions": {
    "Respond": {"type": "Response", "runAfter": {"Choose": ["Succeeded"]},
      "inputs": {"statusCode": 200, "body": {
        "text": "@{variables('log')} and @{triggerBody()?['missing']}it's @@{kept}",
        "names": "@body('Shout')", "tries": "@variables('tries')",
        "status": "@outputs('Broken')['statusCode']", "fetched": "@body('fetch')?.ok"}}},
    "Variables": {"type": "InitializeVariable", "runAfter": {},
      "inputs": {"variables": [{"name": "log", "type": "string"}, {"name": "tries", "type": "integer"}]}},
    "fetch": {"type": "Http", "runAfter": {"Variables": ["Succeeded"]},
      "inputs": {"method": "get", "uri": "@concat(parameters('site'), '/', 1)"}},
    "Try": {"type": "Scope", "runAfter": {"fetch": ["Succeeded"]}, "actions": {
      "Broken": {"type": "Http", "runAfter": {},
        "inputs": {"method": "GET", "uri": "@parameters('site')", "retryPolicy": {"type": "none"}}}}},
    "Never": {"type": "Terminate", "runAfter": {"Try": ["TimedOut"]}, "inputs": {"runStatus": "Failed"}},
    "Recover": {"type": "Foreach", "runAfter": {"Try": ["Failed"], "Never": ["Skipped"]},
      "foreach": "@triggerBody()['names']", "actions": {
      "Long": {"type": "If", "runAfter": {},
        "expression": {"and": [{"greater": ["@length(item())", 2]}]},
        "actions": {"Note": {"type": "AppendToStringVariable", "inputs": {"name": "log", "value": "@items('Recover')"}}},
        "else": {"actions": {"Pause": {"type": "Wait", "inputs": {"interval": {"count": 1, "unit": "Minute"}}}}}}}},
    "Repeat": {"type": "Until", "runAfter": {"Recover": ["Succeeded"]},
      "expression": "@equals(variables('tries'), 9)", "limit": {"count": 3, "timeout": "PT1H"},
      "actions": {"Count": {"type": "IncrementVariable", "inputs": {"name": "tries"}}}},
    "Choose": {"type": "Switch", "runAfter": {"Repeat": ["Succeeded"]}, "expression": "@variables('tries')",
      "cases": {"Three": {"case": 3, "actions": {
        "Shout": {"type": "Select", "inputs": {"from": "@triggerBody()['names']", "select": {"name": "@toUpper(item())"}}}}}}}
  }}}
