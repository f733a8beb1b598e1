# Tests for policy.yaml: who gets which role, when, and with whose approval. Each scenario runs separately:
#
#     pim-ssh policy test scenarios.yaml --policy policy.yaml
#
# The command exits with 1 if a scenario does not have the expected result, so you can run it in CI.
# See SCENARIOS in policy.yaml(5).

at: 2026-12-01T09:00:00Z            # the time of each request, unless a scenario sets its own: a Tuesday, 10:00 in Berlin

hosts:                              # every host used below, with its labels
  db1: {tier: db}
  db2: {tier: db}
  web1: {tier: web}

scenarios:
  # Tier 0
  - name: root takes a yes from each of the two groups
    person: bob
    asks: root
    hosts: [db1]
    ticket: INC-42
    key: security-key
    approved_by:
      - {who: carol, after: 2m, why: "seen in the incident channel", key: security-key}
      - {who: heidi, after: 9m, why: "agreed, watch it", key: security-key}
    then: granted
    until: 2026-12-01T10:09:00Z     # one hour after the last approval
  - name: two SREs are not two groups
    person: bob
    asks: root
    hosts: [db1]
    ticket: INC-42
    key: security-key
    approved_by:
      - {who: carol, why: "seen", key: security-key}
      - {who: gwen, why: "seen", key: security-key}
    then: pending
    because: 1 of frank, heidi
  - name: nobody approves their own request
    person: bob
    asks: root
    hosts: [db1]
    ticket: INC-42
    key: security-key
    approved_by:
      - {who: bob, why: "it is urgent", key: security-key}
      - {who: heidi, why: "agreed", key: security-key}
    then: pending
    because: decision-own
  - {name: "root is not asked for with a plain key", person: bob, asks: root, hosts: [db1], ticket: INC-42, key: plain, then: refused, because: security key}
  - name: root is not approved with a plain key
    person: bob
    asks: root
    hosts: [db1]
    ticket: INC-42
    key: security-key
    approved_by:
      - {who: carol, why: "seen", key: plain}
      - {who: heidi, why: "agreed", key: security-key}
    then: pending
    because: security key
  - {name: "root wants a ticket", person: bob, asks: root, hosts: [db1], key: security-key, then: refused, because: ticket}
  - {name: "root wants more than a word", person: bob, asks: root, hosts: [db1], ticket: INC-42, reason: "fix", key: security-key, then: refused, because: reason}
  - {name: "engineers do not get root", person: alice, asks: root, hosts: [db1], ticket: INC-42, key: security-key, then: refused, because: not eligible}

  # Tier 1
  - {name: "db-admin takes one yes", person: alice, asks: db-admin, hosts: [db1, db2], for: 2h, approved_by: [bob], then: granted, until: 2026-12-01T11:00:00Z}
  - {name: "db-admin is not for web hosts", person: alice, asks: db-admin, hosts: [web1], then: refused, because: does not reach host web1}
  - {name: "nobody gets more than the longest", person: alice, asks: db-admin, hosts: [db1], for: 5h, then: refused, because: longest}
  - name: an approver gives less than was asked
    person: alice
    asks: db-admin
    hosts: [db1, db2]
    for: 4h
    approved_by: [{who: bob, for: 30m, hosts: [db1]}]
    then: granted
    until: 2026-12-01T09:30:00Z
  - {name: "not at night", person: alice, asks: db-admin, hosts: [db1], at: 2026-12-01T22:00:00Z, then: refused, because: "Tue 23:00"}
  - {name: "asked today for tomorrow morning", person: alice, asks: db-admin, hosts: [db1], starts: 2026-12-02T08:00:00Z, approved_by: [bob], then: granted, until: 2026-12-02T09:00:00Z}
  - {name: "not from a network of somebody else's", person: alice, asks: db-admin, hosts: [db1], from: 192.0.2.7, then: refused, because: 192.0.2.7}
  - {name: "security may not answer at first", person: alice, asks: db-admin, hosts: [db1], approved_by: [{who: heidi, after: 30m}], then: pending, because: decision-not-approver}
  - {name: "security stands in after an hour", person: alice, asks: db-admin, hosts: [db1], approved_by: [{who: heidi, after: 61m}], then: granted}
  - {name: "gwen is a database admin until April", person: gwen, asks: db-admin, hosts: [db1], at: 2027-03-31T09:00:00Z, approved_by: [bob], then: granted}
  - {name: "and no longer", person: gwen, asks: db-admin, hosts: [db1], at: 2027-04-01T09:00:00Z, then: refused, because: not eligible}
  - {name: "heidi on db1", person: heidi, asks: db-admin, hosts: [db1], approved_by: [bob], then: granted}
  - {name: "heidi nowhere else", person: heidi, asks: db-admin, hosts: [db2], then: refused, because: not eligible}

  # Tier 2
  - {name: "deploying needs nobody", person: erin, asks: web-deploy, hosts: [web1], key: security-key, then: granted, until: 2026-12-01T10:00:00Z}
  - {name: "but a touch", person: erin, asks: web-deploy, hosts: [web1], key: plain, then: refused, because: security key}

  # Emergencies and service accounts
  - {name: "rescue opens at once", person: carol, asks: rescue, hosts: [db1], key: security-key, then: granted, until: 2026-12-01T09:30:00Z}
  - {name: "rescue is not for everybody", person: alice, asks: rescue, hosts: [db1], key: security-key, then: refused, because: not eligible}
  - {name: "the backup asks nobody", person: backup, asks: db-backup, hosts: [db1], then: granted}
  - {name: "the backup of one host", person: backup, asks: db-backup, hosts: [db2], then: refused, because: not eligible}

  # Admin roles are requested without hosts
  - {name: "an operator needs an approval", person: dave, asks: operator, approved_by: [bob], then: granted}
  - {name: "engineers cannot read the audit log", person: alice, asks: auditor, then: refused, because: not eligible}
