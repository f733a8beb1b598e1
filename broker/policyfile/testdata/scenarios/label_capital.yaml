at: 2026-12-01T09:00:00Z
hosts:
  db1: {Tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
    then: granted
# want: scenarios.yaml:3:8: label "Tier": expected a lower-case letter followed by at most 62 characters from a-z 0-9 . _ -
