# The pim-ssh access policy: who may request which role, and who must approve. See policy.yaml(5).
# Nothing is allowed by default. This file has no secrets, so you can keep it in git. The recovery key is a secret.
#
#   Change and publish this file:    pim-ssh policy edit
#   See what the deployment lacks:   pim-ssh doctor

version: 1
# Counted from each signing. Run "pim-ssh policy renew" before then, or new access stops.
expires: 90d

# Users and their SSH public keys. Add one with: pim-ssh user add NAME
people:
  @admin@:
    keys: [@key@]

# Stewards sign the policy; threshold is how many must sign a change.
stewards:
  threshold: 1
  people: [@admin@]
# Operators add hosts and brokers, and revoke grants.
operators: [@admin@]
# Auditors can read the whole audit log.
auditors: [@admin@]

# What users can request. Every request needs a reason, and every grant expires.
roles:
  root:
    hosts: any
    accounts: [root]
    sudo: [{as: root, commands: [ALL]}]
    permit: [port-forwarding]
    eligible: [@admin@]
    approvals: none
    plain_key: true
    longest: 4h
    default: 1h

  # Root on some hosts, without approval.
  # staging:
  #   hosts: {labels: {env: staging}}
  #   accounts: [root]
  #   eligible: [@admin@]
  #   approvals: none
  #   plain_key: true
  #   longest: 8h

  # A few sudo commands, from a shared account that you create for them. No role should give that account full sudo.
  # restart:
  #   hosts: any
  #   accounts: [ops]
  #   sudo_from: ops
  #   sudo: [{as: root, commands: [/usr/bin/systemctl restart nginx]}]
  #   eligible: [@admin@]
  #   approvals: none
  #   plain_key: true
  #   longest: 1h

  # Root at once when no approver is awake. It raises an alert, and is reviewed afterwards.
  # emergency:
  #   hosts: any
  #   accounts: [root]
  #   eligible: [@admin@]
  #   emergency: true
  #   approvals: {count: 1, from: [colleague]}  # who reviews it
  #   plain_key: true
  #   longest: 1h

# Break-glass: the custodians' keys open every enforcing host when nothing else works, and can replace lost stewards.
breakglass:
  needed: 1
  custodians:
    recovery: @recovery@

# The pim-ssh servers. Add one with: pim-ssh cluster add CODE
brokers:
  @broker@:
    address: @address@
    identity: @identity@
    ca: @ca@
    log: @log@
