hosts: {db1: {tier: db}}
scenarios:
  - {name: a, person: zoe@corp, asks: db-admin, hosts: [db1], then: refused}
  - {name: b, person: alice, sign_in: corp, asks: db-admin, hosts: [db1], then: refused}
  - {name: c, person: alice, key: unlisted, asks: db-admin, hosts: [db1], then: refused}
  - {name: d, person: alice, sign_in: {group: [dba]}, asks: db-admin, hosts: [db1], then: refused}
# want: scenarios.yaml:3:23: the policy has no issuer "corp" for people
# want: scenarios.yaml:4:5: alice cannot sign in: the policy has no subject of theirs at corp
# want: scenarios.yaml:5:5: an unlisted key needs a sign_in
# want: scenarios.yaml:6:40: unknown key "group": did you mean "groups"?
