at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    aproved_by: [{who: bob, after: 5m}]
    then: granted
# want: scenarios.yaml:9:5: unknown key "aproved_by": did you mean "approved_by"?
