# Tests for company.yaml. Run them with: pim-ssh policy test company-scenarios.yaml --policy company.yaml

at: 2026-12-01T09:00:00Z

hosts:
  db1: {tier: db}
  web1: {tier: web}

scenarios:
  - name: an engineer gets a shell with one approval
    person: zoe@corp
    sign_in: {groups: ["corp:engineers"]}
    asks: shell
    hosts: [web1]
    for: 8h
    approved_by: [bob]
    then: granted
    until: 2026-12-01T17:00:00Z
  - name: SSO alone gives no shell
    person: zoe@corp
    sign_in: {groups: ["corp:engineers"]}
    asks: shell
    hosts: [web1]
    then: pending

  - name: a DBA needs MFA and one approval
    person: zoe@corp
    sign_in: {groups: ["corp:dba"], second_factor: true}
    asks: db-admin
    hosts: [db1]
    approved_by: [bob]
    then: granted
  - name: a DBA without MFA is refused
    person: zoe@corp
    sign_in: {groups: ["corp:dba"]}
    asks: db-admin
    hosts: [db1]
    then: refused
    because: sign-in-without-factor
  - name: other engineers do not get db-admin
    person: zoe@corp
    sign_in: {groups: ["corp:engineers"], second_factor: true}
    asks: db-admin
    hosts: [db1]
    then: refused
    because: not-eligible
  - name: db-admin is only for database hosts
    person: zoe@corp
    sign_in: {groups: ["corp:dba"], second_factor: true}
    asks: db-admin
    hosts: [web1]
    then: refused
    because: role-elsewhere

  - name: root requires approval from sre and from security
    person: bob
    asks: root
    hosts: [db1]
    ticket: INC-42
    key: security-key
    approved_by: [{who: carol, key: security-key}, {who: heidi, key: security-key}]
    then: granted
    until: 2026-12-01T10:00:00Z
  - name: two SREs cannot approve root
    person: bob
    asks: root
    hosts: [db1]
    ticket: INC-42
    key: security-key
    approved_by: [{who: carol, key: security-key}, {who: gwen, key: security-key}]
    then: pending
  - {name: root requires a ticket, person: bob, asks: root, hosts: [db1], key: security-key, then: refused, because: ticket-unfit}
  - {name: root requires a security key, person: bob, asks: root, hosts: [db1], ticket: INC-42, key: plain, then: refused, because: security-key-missing-asked}

  - name: the emergency role needs neither an approval nor SSO
    person: carol
    asks: emergency
    hosts: [db1]
    key: security-key
    then: granted
    until: 2026-12-01T09:30:00Z
  - {name: the emergency role requires a security key, person: carol, asks: emergency, hosts: [db1], key: plain, then: refused, because: touch-missing}
  - {name: only SREs get the emergency role, person: heidi, asks: emergency, hosts: [db1], key: security-key, then: refused, because: not-eligible}

  - {name: the CI job deploys with one approval, person: shop, asks: deploy, labels: {tier: web}, hosts: [web1], approved_by: [gwen], then: granted}
  - {name: the CI job cannot deploy alone, person: shop, asks: deploy, hosts: [web1], then: pending}

  - {name: an SRE becomes an operator with one approval, person: gwen, asks: operator, key: security-key, approved_by: [bob], then: granted}
  - {name: nobody becomes an operator alone, person: gwen, asks: operator, key: security-key, then: pending}
  - {name: the security team reads the audit log with one approval, person: frank, asks: auditor, approved_by: [heidi], then: granted}
