at: 2026-12-01T09:00:00Z
hosts:
  db1: &a {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
    then: granted
# want: scenarios.yaml:3:8: anchors (&) are not allowed: write the value out
