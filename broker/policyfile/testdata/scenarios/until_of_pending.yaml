at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
    then: pending
    until: 2026-12-01T10:00:00Z
# want: scenarios.yaml:5:5: until only applies to then: granted, not pending
