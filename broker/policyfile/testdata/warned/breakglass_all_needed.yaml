version: 1
people:
  alice: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDmrtdEvDNK8qeHW20laJXJNFRXlVjs39H9pxaq+QZ1H"]}
  bob: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPUUcjXsf2+/B35btz21Pme8wWDRfLNFo81vlue1KSKz"]}
  carol: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFjY8mdv51BrJWviIaVm+1WxqZmp7XFMlSghKjx5D+XJ"]}
groups:
  approvers: [bob, carol]
stewards:
  threshold: 1
  people: [carol]
operators: [carol]
auditors: [carol]
brokers:
  b1:
    address: b1:7443
    identity: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAID0hKbg0g0EMi70ck3E/O5Wxb4E8Mp2AWWtRURFeza1I
    ca: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIO1yTVYB3Y7hENZtUHJqQ61fepmZL1bXElbmYF807wPR
    log: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEvQUuRAkT36AJgTuhBqYJcnVD9LEsXBldab8Qzi8HLP
breakglass:
  needed: 2
  custodians:
    c1: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILPkOIW5LsnrHAR6JZxo5G2KxMGuX1tvxFETrcBlCGAt
    c2: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHPUq/oSclYbAj4URMdrgrVT6qzp+9+tlDKi9JTlDZ7T
roles:
  db-admin:
    hosts: {labels: {tier: db}}
    accounts: [postgres]
    sudo:
      - as: root
        commands: ["/usr/bin/systemctl restart postgresql"]
    eligible: [alice]
    approvals: {count: 1, from: [approvers]}
    longest: 4h
    default: 1h
# want: policy.yaml:9:14: stewards.threshold: is 1: one stolen key can change the whole policy; set it to 2 or more
# want: policy.yaml:20:11: breakglass.needed: requires every custodian: one lost key would make break-glass unusable; add another custodian
