hosts: {db1: {tier: db}}
scenarios:
  - {name: a, person: zoe@corp, asks: db-admin, hosts: [db1], then: refused}
  - {name: b, person: alice, sign_in: corp, asks: db-admin, hosts: [db1], then: refused}
  - {name: c, person: alice, key: unlisted, asks: db-admin, hosts: [db1], then: refused}
  - {name: d, person: alice, sign_in: {group: [dba]}, asks: db-admin, hosts: [db1], then: refused}
# want: scenarios.yaml:3:23: the policy has no identity provider "corp" for users
# want: scenarios.yaml:4:5: alice cannot log in with SSO: the policy lists no subject for them at corp
# want: scenarios.yaml:5:5: an unlisted key requires sign_in
# want: scenarios.yaml:6:40: unknown key "group": did you mean "groups"?
