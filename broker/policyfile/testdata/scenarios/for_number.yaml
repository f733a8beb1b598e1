at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
    for: 30
    then: granted
# want: scenarios.yaml:10:10: for must be a duration such as 90s, 15m, 1h30m or 7d
