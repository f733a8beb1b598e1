at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: []
    approved_by: [{who: bob, after: 5m}]
    then: granted
# want: scenarios.yaml:8:12: hosts is empty: add at least one host
