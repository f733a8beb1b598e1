at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
# want: scenarios.yaml:5:5: missing key "then" in a scenario
