at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1, db7]
    approved_by: [{who: bob, after: 5m}]
    then: granted
# want: scenarios.yaml:8:12: host "db7" is not listed under hosts at the top of the file: did you mean "db1"?
