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
    identity: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCmCqkJLh/9FWi6D1ViVi2xO7UcMsDiCrMPd60HtRlqCsWsEp5I8VlAxpltgN5xmOWeolfjA8CSUX577tFbqiPZT8KjPEa6QKupIrO9+L9nEUWesAmYkW4guiFXr5Txe5JGHcXg8lmoKAdQJSGXJf5LJ4xKB9nl7V9HTJNA9Hd+DJzMcCwZo75UhxGUFtoNBY1tZ+34PuYeEWF7Y9h808n8pPn9Z61lMY3B4zQ6rKkuEg9S+fmW5ll8/k0l9SG8PanaTHyZyS0WdWQ2FMtWTjZerdNW3EWSHaXj2NrhAWJpuuhd8tTf/xch1HiGceTmxfWN1mNDzSzWCuwTY/X2LQqJz2TAp0Cf7hyHSbHrDQJ1HAe56/rxyFb/hDwTHN9JahWrIOCqyUrW2XOJlJG683COHEMovso+7HpV6MzGfY1t4fN7a46GFkuCgWKmGypV2gQ5tSbPP4XsEeiutzJZG3yZoDNtPoIPvDYtPcrfGCDMRkvb4amDnho/ElrkgGT/hL0=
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
    longest: 4h
    default: 1h
# want: policy.yaml:16:15: brokers.b1.identity: must be an ssh-ed25519 key, because it is the broker's TLS key
