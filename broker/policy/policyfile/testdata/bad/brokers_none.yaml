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
brokers: {}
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
    longest: 4h
    default: 1h
# want: policy.yaml:13:1: brokers: is empty: at least one broker is required to handle requests
