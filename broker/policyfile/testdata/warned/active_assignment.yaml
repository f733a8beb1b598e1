version: 1
people:
  alice: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDmrtdEvDNK8qeHW20laJXJNFRXlVjs39H9pxaq+QZ1H"]}
  bob: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPUUcjXsf2+/B35btz21Pme8wWDRfLNFo81vlue1KSKz"]}
  carol: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFjY8mdv51BrJWviIaVm+1WxqZmp7XFMlSghKjx5D+XJ"]}
groups:
  approvers: [bob, carol]
stewards:
  threshold: 2
  people: [alice, bob, carol]
operators: [carol]
auditors: [carol]
brokers:
  b1:
    address: b1:7443
    identity: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAID0hKbg0g0EMi70ck3E/O5Wxb4E8Mp2AWWtRURFeza1I
    ca: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIO1yTVYB3Y7hENZtUHJqQ61fepmZL1bXElbmYF807wPR
    log: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEvQUuRAkT36AJgTuhBqYJcnVD9LEsXBldab8Qzi8HLP
roles:
  db-admin:
    hosts: {labels: {tier: db}}
    accounts: [postgres]
    sudo:
      - as: root
        commands: ["/usr/bin/systemctl restart postgresql"]
    eligible: [alice]
    approvals:
      count: 1
      from: [approvers]
    active:
      - {who: bob, hosts: {names: [db1]}}
      - alice
    longest: 4h
    default: 1h
# want: policy.yaml:31:9: roles.db-admin.active.bob on the hosts db1: requires neither approval nor MFA, so pim-ssh audit standing lists it as standing access
# want: policy.yaml:32:9: roles.db-admin.active.alice: requires neither approval nor MFA, so pim-ssh audit standing lists it as standing access
