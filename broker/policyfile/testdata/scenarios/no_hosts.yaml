at: 2026-12-01T09:00:00Z
scenarios:
  - name: one yes is enough
    person: alice
    asks: db-admin
    hosts: [db1]
    approved_by: [{who: bob, after: 5m}]
    then: granted
# want: scenarios.yaml:1:1: missing key "hosts" in a scenario file
# want: scenarios.yaml:6:12: host "db1" is not listed under hosts at the top of the file
