at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
    then: grant
# want: scenarios.yaml:10:11: then must be granted, pending or refused, not "grant": did you mean "granted"?
