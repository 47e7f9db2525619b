# Two records of a zone. tutti queries the name server every 30 seconds and reverts manual changes.
#
# Updates are signed with the key in the Secret zone-key (keyname, secret, and algorithm if it is
# not hmac-sha256), which ./run creates from BIND's own key file.
apiVersion: dns.tutti.dev/v1
kind: DNSRecordSet
metadata:
  name: www
spec:
  zone: example.test
  name: www
  type: A
  values: [10.0.0.1, 10.0.0.2]
  server: 127.0.0.1:15353
  tsigSecretRef:
    name: zone-key
---
apiVersion: dns.tutti.dev/v1
kind: DNSRecordSet
metadata:
  name: mail-policy
spec:
  zone: example.test
  name: "@"
  type: TXT
  values: ["v=spf1 -all"]
  server: 127.0.0.1:15353
  tsigSecretRef:
    name: zone-key
