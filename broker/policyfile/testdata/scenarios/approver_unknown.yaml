at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bop, after: 5m}]
    then: granted
# want: scenarios.yaml:9:25: the policy has no user "bop": did you mean "bob"?
