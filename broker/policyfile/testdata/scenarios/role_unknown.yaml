at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: dbadmin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
    then: granted
# want: scenarios.yaml:7:11: the policy has no role "dbadmin": did you mean "db-admin"?
