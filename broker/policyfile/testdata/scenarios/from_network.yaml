at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
    from: 10.0.0.0/8
    then: granted
# want: scenarios.yaml:10:11: "10.0.0.0/8" is not an address such as 192.0.2.7
