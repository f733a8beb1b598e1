# The policy template for the witness tests (lab up --policy). Keep its roles in sync with grants.go and requests.go.
version: 1
people:
  alice: {keys: ["@alice@"]}
  erin: {keys: ["@erin@"]}
  mallory: {keys: ["@mallory@"]}
  bob: {keys: ["@bob@"]}
  carol: {keys: ["@carol@"]}
  gwen: {keys: ["@gwen@"]}
  dave: {keys: ["@dave@"]}
  frank: {keys: ["@frank@"]}
groups: {engineers: [alice, erin, mallory]}
stewards: {threshold: 1, people: [dave]}
operators: [dave]
auditors: [frank]
brokers:
@brokers@
breakglass: {needed: 2, custodians: {c1: "@c1@", c2: "@c2@", c3: "@c3@"}}
roles:
  root:
    hosts: any
    sudo: [{as: root, commands: [ALL]}]
    by_label: true
    eligible: [engineers]
    approvals: {count: 1, from: [bob, carol]}
    longest: 1h
  root-login:
    hosts: any
    accounts: [root]
    by_label: true
    eligible: [engineers]
    approvals: {count: 1, from: [bob, carol]}
    longest: 1h
  recorded:
    hosts: any
    accounts: [root]
    sudo: [{as: root, commands: [ALL]}]
    record: true
    by_label: true
    eligible: [engineers]
    approvals: {count: 1, from: [bob, carol]}
    longest: 1h
  postgres:
    hosts: any
    accounts: [postgres]
    sudo: [{as: postgres, commands: [ALL]}]
    by_label: true
    eligible: [engineers]
    approvals: {count: 1, from: [bob, carol]}
    longest: 1h
  deploy:
    hosts: {labels: {tier: web}}
    accounts: [deploy]
    sudo: [{as: postgres, commands: [ALL]}]
    sudo_from: deploy
    by_label: true
    eligible: [engineers]
    approvals: {count: 1, from: [bob, carol]}
    longest: 1h
  logs:
    hosts: any
    groups: [adm]
    by_label: true
    eligible: [engineers]
    approvals: {count: 1, from: [bob, carol]}
    longest: 1h
  su:
    hosts: any
    sudo: [{as: root, commands: [/usr/bin/su - postgres]}]
    by_label: true
    eligible: [engineers]
    approvals: {count: 1, from: [bob, carol]}
    longest: 1h
  fire:
    hosts: any
    accounts: [root]
    emergency: true
    plain_key: true
    by_label: true
    eligible: [engineers]
    approvals: {count: 1, from: [bob, carol]}
    longest: 1h
  slow:
    hosts: any
    accounts: [deploy]
    by_label: true
    eligible: [engineers]
    approvals: {count: 2, from: [bob, carol]}
    pending: 20s
    longest: 1h
recordings: {recipients: ["@recordings@"], keep: 30d}
