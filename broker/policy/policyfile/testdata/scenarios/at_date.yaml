at: 2026-12-01
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
    then: granted
# want: scenarios.yaml:1:5: time "2026-12-01": expected UTC in whole seconds, such as 2026-11-23T08:00:00Z
