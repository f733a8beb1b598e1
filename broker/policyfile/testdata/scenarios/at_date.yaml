at: 01.12.2026
hosts:
  db1: {tier: db}
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
    then: granted
# want: scenarios.yaml:1:5: invalid time "01.12.2026": write it like 2027-03-31, 2027-03-31T18:00:00Z or 2027-03-31T18:00+02:00
