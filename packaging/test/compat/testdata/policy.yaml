# Every field that policy.yaml had in the first released version. The test writes each person's key in place of the name between
# two @, and the brokers' lines in place of their own. A field is never taken out of here: policies have it.
version: 1
expires: 60d
people:
  alice: {keys: ["@alice@"], account: alice}
  erin: {keys: ["@erin@"]}
  bob: {keys: ["@bob@"]}
  carol: {keys: ["@carol@"]}
  gwen: {keys: ["@gwen@"]}
  dave: {keys: ["@dave@"], account: dave_ops}
  frank: {keys: ["@frank@"]}
  mallory: {keys: ["@mallory@"]}
  heidi: {keys: ["@heidi@"]}
  ivan: {keys: ["@ivan@"]}
  olga: {keys: ["@olga@"]}
groups: {engineers: [alice, erin, olga], approvers: [bob, carol, gwen]}
stewards: {threshold: 1, people: [dave]}
operators: [dave]
auditors: [frank]
brokers:
@brokers@
roles:
  db-admin:
    hosts: {labels: {tier: db}}
    accounts: [postgres]
    sudo:
      - {as: root, commands: ["/usr/bin/systemctl restart postgresql"]}
      - {as: postgres, commands: [ALL]}
    eligible: [engineers]
    approvals: {count: 1, from: [approvers]}
    longest: 4h
  root:
    hosts: any
    accounts: [root]
    sudo: [{as: root, commands: [ALL]}]
    eligible: [alice]
    approvals: [{count: 1, from: [bob]}, {count: 1, from: [carol, gwen]}]
    second_factor: none
    longest: 1h
  web-deploy:
    hosts: {names: [web1]}
    accounts: [deploy]
    groups: [www-data]
    eligible: [engineers, heidi, ivan]
    approvals: none
    plain_key: true
    longest: 8h
    offline: window
  coded:
    hosts: any
    accounts: [postgres]
    eligible: [alice]
    approvals: {count: 1, from: [approvers]}
    second_factor: {ask: totp, approve: none, fresh: 15m}
    reason: {least: 5}
    approver_reason: true
    ticket: "INC-[0-9]+"
    budget: 4h per 7d
    hours: {zone: Europe/Berlin, weekly: ["mon-sun 00:00-24:00"]}
    networks: ["127.0.0.0/8"]
    longest: 2h
    default: 30m
    pending: 12h
    offline: {grace: 30m}
    permit: []
  rescue:
    hosts: any
    accounts: [root]
    eligible: [erin]
    approvals: {count: 1, from: [approvers]}
    emergency: true
    plain_key: true
    longest: 1h
    offline: strict
  docker:
    hosts: {names: [db1]}
    accounts: [postgres]
    groups: [docker]
    root_equivalent: true
    eligible:
      - {who: erin, from: 2026-01-01T00:00:00Z, until: 2099-12-31T00:00:00Z, hosts: {names: [db1]}}
    active:
      - {who: gwen, until: 2099-12-31T00:00:00Z, hosts: {names: [db1]}}
    approvals: {count: 2, from: [approvers]}
    fallback: [{after: 1h, from: [frank]}]
    hook: {url: "https://127.0.0.1:1/", key: "@hook@"}
    longest: 1h
