# The policy of the trial. Editing this file changes nothing until a steward signs and publishes it.
version: 1

# Users and their SSH public keys.
people:
  alice: {keys: ["@alice@"]}
  erin: {keys: ["@erin@"]}
  bob: {keys: ["@bob@"]}
  carol: {keys: ["@carol@"]}
  gwen: {keys: ["@gwen@"]}
  dave: {keys: ["@dave@"]}
  frank: {keys: ["@frank@"]}
  mallory: {keys: ["@mallory@"]}
groups: {engineers: [alice, erin], approvers: [bob, carol, gwen]}

# Stewards sign the policy, operators enrol hosts and revoke grants, and auditors can read everything.
stewards: {threshold: 1, people: [dave]}
operators: [dave]
auditors: [frank]
brokers:
  dev: @broker@

# A role says what it gives on which hosts, who may request it, and who must approve.
roles:
  # Log in as postgres on the database hosts for up to 4 hours, with one approval.
  db-admin:
    hosts: {labels: {tier: db}}
    accounts: [postgres]
    sudo:
      - {as: root, commands: ["/usr/bin/systemctl restart postgresql"]}
      - {as: postgres, commands: [ALL]}
    eligible: [engineers]
    approvals: {count: 1, from: [approvers]}
    longest: 4h
  # Root on any host for up to an hour.
  root:
    hosts: any
    accounts: [root]
    sudo: [{as: root, commands: [ALL]}]
    eligible: [alice, bob]
    approvals: {count: 2, from: [approvers]}
    longest: 1h
  # Granted immediately, without approval.
  web-deploy:
    hosts: {labels: {tier: web}}
    accounts: [deploy]
    eligible: [engineers]
    approvals: none
    plain_key: true
    longest: 8h
