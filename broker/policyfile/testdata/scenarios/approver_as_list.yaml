at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: bob
    then: granted
# want: scenarios.yaml:9:18: approved_by must be a list of users and {who: bob, after: 10m}, not text
