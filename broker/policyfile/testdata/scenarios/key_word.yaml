at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
    key: securitykey
    then: granted
# want: scenarios.yaml:10:10: key must be plain, security-key or unlisted, not "securitykey": did you mean "security-key"?
