# The people and roles of the lab.
version: 1
people:
  alice: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDmrtdEvDNK8qeHW20laJXJNFRXlVjs39H9pxaq+QZ1H alice@desk"]}
  bob: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPUUcjXsf2+/B35btz21Pme8wWDRfLNFo81vlue1KSKz"]}
  carol: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFjY8mdv51BrJWviIaVm+1WxqZmp7XFMlSghKjx5D+XJ"]}
  dave: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOZ3FJ0ZbfN+3l4Pq/ZB+ZALbJHaooUDWE1uHqj9Zh1i"]}
  erin: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKQ4I1whujspVlS3MB4GRfUTaOqy+bse3+B398KY9Bpv"]}
  frank: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIE93SCGGTjIgpXanQ8d61F943MRZgZwqcKMkZcTM9Z8B"]}
  gwen: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJXIADIOmjbuEhHSzi3MmDaIivUT5qBEEvGEx3d6HcEv"]}
  mallory: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIP3s+z5MDzutoeBM7PQheBgrEwBZBBAapVPGGztA1/W2"]}
groups: {engineers: [alice, erin], approvers: [bob, carol, gwen]}
stewards: {threshold: 1, people: [dave]}
operators: [dave]
auditors: [frank]
brokers:
  b1: {address: "b1:7443", identity: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAID0hKbg0g0EMi70ck3E/O5Wxb4E8Mp2AWWtRURFeza1I", ca: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIO1yTVYB3Y7hENZtUHJqQ61fepmZL1bXElbmYF807wPR", log: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ4emV8W7Puvs+KLsTPV36eAVgW7JWUwNVDEpC7LbPKe"}
roles:
  db-admin:
    hosts: {labels: {tier: db}}
    accounts: [postgres]
    sudo: [{as: root, commands: ["/usr/bin/systemctl restart postgresql"]}, {as: postgres, commands: [ALL]}]
    eligible: [engineers]
    approvals: {count: 1, from: [approvers]}
    longest: 4h
    default: 1h
    pending: 24h
    offline: {grace: 15m}
    permit: []
  root:
    hosts: any
    accounts: [root]
    sudo: [{as: root, commands: [ALL]}]
    eligible: [alice, bob]
    approvals: {count: 2, from: [approvers]}
    longest: 1h
    offline: strict
  web-deploy:
    hosts: {labels: {tier: web}}
    accounts: [deploy]
    eligible: [engineers]
    approvals: none
    plain_key: true
    longest: 8h
