# An example policy with three tiers of access. It says who may request which role, who must approve, and who may change
# these rules.
#
#     tier 0   root         root on every host: requires security keys, and approval from two groups
#     tier 1   db-admin     database hosts only: requires one approval and a TOTP code, during working hours
#     tier 2   web-deploy   no approval: requires a security key, and is logged and time-limited
#     rescue                immediate root for emergencies: raises an alert, and is reviewed afterwards
#     db-backup             for a service account, preapproved by the stewards
#     operator, auditor     rights over pim-ssh itself, requested like any other role
#
# scenarios.yaml in this folder tests this policy: pim-ssh policy test scenarios.yaml --policy policy.yaml
#
# Saving this file changes nothing. A steward (a user who signs the policy) must check, sign and publish it:
#
#     pim-ssh policy check policy.yaml      reports errors with their line and column
#     pim-ssh policy sign  policy.yaml      shows what changes and signs it (add --first for a new deployment)
#     pim-ssh policy propose policy.chain     sends it to the brokers
#
# An unknown or misspelt key is an error. Nothing is allowed by default: you must write "any" and "none" explicitly.
# policy.yaml(5) explains every field. Replace all the keys below: nobody has their private keys.

version: 1                          # the format of this file; always 1
expires: 90d                        # counted from signing; after that, no new access starts. This is the default

people:
  alice:
    account: alice                  # her own account on every host; the default is the user's name
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJoNpHR29pi8SDe4Fa63NiyEM6FBJvXqNBd5MY1Kuokv alice@laptop
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIJ8rxl9ZLXLO0YdwlklQe1ntzolHXhvF97y4NZRG+ErIAAAABHNzaDo= alice's security key
  erin:
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOM084MoL80UoeAYD20oMfE/2arOWmypsIr+Jw3K7qk1 erin@laptop
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIH6CUqcljKBdfyPtdKMTT5+vVachLE6BE3ONrJdgAf4GAAAABHNzaDo= erin's security key
  bob:
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILEgyQavUAFZ2CdSRLHsEzpjenfAFiRqO77MiYMxMi1k bob@laptop
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIKC43JWpXXPGrwsqd28Pc/+z1VLjve5OQwS7CYbXyw4fAAAABHNzaDo= bob's security key
  carol:
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILP/6jZ8zTXHRwOFLo216KovlzYhYVJOLvZkxd6QzyWk carol@laptop
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIMBhRVOqSPMDnApNeIDozZr7aNg9wflpUaduJt04eWqOAAAABHNzaDo= carol's security key
  gwen:
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIdSgFurRPyHQb+uVFinvSfzaQrdR21Xkrls8dfIqRe8 gwen@laptop
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIBKVsOMUYNL00zRyLbmFnCJICxmIiBJO0VfOBXAP0iPOAAAABHNzaDo= gwen's security key
  dave:
    account: dave_ops               # his account on the hosts has a different name
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILsRJIz+FlNobq3MJRyWFG32PCfF1RxsoH3yjw8UAZEO dave@laptop
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIBacQdhKIN5XkF2V+A8EBAmHAGa/u+omlMinntuEtvUzAAAABHNzaDo= dave's security key
  frank:
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOUhwMEd5xS5EzINgxd4aiX/dZ6zAj2dShLYCEL9FHAy frank@laptop
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAINevvlxqVLiASeFgKw/M7oYDUkbDOdVBgdbHnWdU6d10AAAABHNzaDo= frank's security key
  heidi:
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIM2Zdt73rSBvR0qVrIXNZtgafVj81pHoU9crxknSm+3B heidi@laptop
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIORDYVmw+uCHbfjqjLJ5j3IYaaweQ3kPVzZ+No3y3KWuAAAABHNzaDo= heidi's security key
  backup:                           # a service account; its key stays on the backup server
    account: backup_job
    keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJxGLOZzkYiwCltQu63OXJrBcqEKqtVJMN965saQWwOD backup@vault"]

groups:
  engineers: [alice, erin]
  sre: [bob, carol, gwen]
  security: [frank, heidi]

# Any two of these three users must sign the next revision. Two keys of the same user count once.
stewards:
  threshold: 2
  people: [carol, dave, frank]
  second_factor: security-key       # each signs with a security key and its PIN; checked by hosts
  delay: 24h                        # only for small, stable policies: each change that gives access waits this long

operators: []                       # permanent operators; here they request the role operator instead
operator_second_factor: security-key    # needed to enrol hosts, but never to revoke or block
auditors: []                        # permanent auditors; here they request the role auditor instead

# Run `pim-brokerd init` on each broker to create its keys and print these lines.
brokers:
  b1:
    address: b1.example.org:7443
    identity: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICh812vTSjTJ8v96wxjCdiRxQPaJDmwaq0VktVpqNnNF
    ca: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDuOCaO3dVT5MHJ2y7UC82AAI/OeVthSTId+bkuCds9O
    log: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGN7fQ9OjZO1PXRL760zv2QpGk/QySBE5QMeX5NAwqvD
  b2:
    address: b2.example.org:7443
    identity: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILpV8LQsSxONd0fOjixfAf5Oly5QNHbYjNbCmScVtAv0
    ca: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBPRaCre/VOGuIsJMpssjbOyw1CCwijJl3VNvRrTwXuN
    log: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDhE3xZ/kc43Rmy6l4DWs+uX8nMT8tvAp/pfM7NMKQS/
  b3:
    address: b3.example.org:7443
    identity: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIMdq3q8DoQQUpeZI/xwvxcmG8Abndm7fKW7H1VzG1Cjg
    ca: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBwVFqG8Md7sK8UGlSWGo1FA3jbCvt63InZX+gJtrmh2
    log: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIM7Nxv4g/+P8AqifPlbGwYpAYJ8TJ/ff6qbY/A5jj6C2

# Break-glass: when nothing else works, any two of these three offline keys can log in to an enforcing host, using only sshd.
# Create them with `pim-ssh breakglass keygen NAME`, and keep each in a different safe.
breakglass:
  needed: 2
  custodians:
    safe-berlin: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIH4qQRL3Fbn48ZEdBtBf9HYt7gFcXRR+7n7vGVdSiceb
    safe-zurich: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJfklY38JaiqZDcmS4pSWrBBQjnIi1b84m1RrfEz+TVY
    notary: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPH9IG6uF4Yx8e/XGxbzC99Gpv/QFWSIv3AvbKu+2R86
  longest: 4h                       # the maximum length of a break-glass session; this is the default
  delay: 1h                         # how long a revision signed by custodians instead of stewards waits; this is the default

# How much one host or key may add to the audit log per day. Above the limit, a host's sessions and sudo runs, or a key's
# refused messages, are only summarised, and the daily_budget alert is raised. 100MB is about 250 000 sudo runs. At twice
# the limit, or at 200MB without one, most of a host's reports are refused.
daily_budget: {host: 100MB, key: 5MB}

roles:
  # Tier 0. Root on every host, for at most an hour. One member of sre and one of security must approve, each with a security
  # key. Users cannot approve their own requests, so when bob requests it, the sre approval must come from carol or gwen.
  root:
    hosts: any
    accounts: [root]
    sudo:
      - as: root
        commands: [ALL]
    eligible: [sre]
    approvals:                      # all of these are required, each from a different user
      - {count: 1, from: [sre]}
      - {count: 1, from: [security]}
    second_factor: security-key     # MFA for the requester and the approvers; checked by hosts
    reason: {least: 20}             # characters
    approver_reason: true           # approvers must also give a reason
    ticket: "(INC|CHG)-[0-9]+"      # must match the whole ticket
    budget: 4h per 7d               # per user; checked only by brokers
    longest: 1h
    offline: strict                 # a host that cannot reach a broker accepts no new sessions

  # Tier 1. Log in as postgres on the database hosts, become postgres, restart the server. One approver is enough.
  db-admin:
    hosts: {labels: {tier: db}}     # hosts that have all of these labels
    accounts: [postgres]
    sudo:                           # works from the user's own account, or from postgres with "sudo_from: postgres"
      - as: postgres
        commands: [ALL]
      - as: root
        commands:                   # matched exactly: no wildcards, and no extra arguments
          - /usr/bin/systemctl restart postgresql
          - /usr/bin/systemctl status postgresql
    eligible:
      - engineers
      - {who: gwen, until: 2027-03-31T22:00:00Z}                       # temporary; you can also set "from"
      - {who: heidi, hosts: {names: [db1]}}                            # only on some hosts
    approvals: {count: 1, from: [sre]}
    fallback:                       # additional approvers for a request that has waited too long
      - {after: 1h, from: [security]}
    second_factor: {ask: totp, approve: none, fresh: 15m}              # one TOTP code is valid for 15m; checked only by brokers
    hours: {zone: Europe/Berlin, weekly: ["mon-fri 07:00-20:00"]}      # checked only by brokers
    networks: ["10.0.0.0/8", "2001:db8::/32"]                          # checked only by brokers
    longest: 4h
    default: 1h                     # for a request without a duration; the default is 1h, or longest if that is less
    pending: 24h                    # an unanswered request expires after this time; this is the default
    offline: {grace: 15m}           # how long a host accepts new sessions without a broker; this is the default
    permit: []                      # no forwarding (the default); remote editors require [port-forwarding]

  # Tier 2. Deploying needs no approval, but is logged and time-limited. A role without approval requires a security key;
  # "plain_key: true" would allow any of the user's keys.
  web-deploy:
    hosts: {names: [web1, web2]}
    accounts: [deploy]
    eligible: [engineers]
    approvals: none
    plain_key: false                # the default
    longest: 8h
    offline: window                 # without a broker, a host accepts new sessions until the grant expires

  # For emergencies, when no approver can be reached. It is granted immediately and raises an alert, on the host as well.
  # Afterwards, the users under approvals or an auditor must review what was done.
  rescue:
    hosts: any
    accounts: [root]
    sudo:
      - as: root
        commands: [ALL]
    eligible: [sre]
    approvals: {count: 1, from: [security]}
    emergency: true
    second_factor: {ask: security-key}
    reason: {least: 20}
    longest: 1h
    default: 30m

  # A service account cannot wait for approval, so the stewards preapprove it by signing this file, until a date and on one host.
  # `pim-ssh policy check` warns about it, and `pim-ssh audit standing` lists it.
  db-backup:
    hosts: {labels: {tier: db}}
    sudo:
      - as: postgres
        commands: [/usr/bin/pg_dumpall]
    eligible: [sre]
    active:
      - {who: backup, until: 2027-06-30T22:00:00Z, hosts: {names: [db1]}}
    approvals: {count: 1, from: [sre]}
    longest: 1h

  # An operator enrols hosts and runs the brokers. Anyone who is eligible can block keys and revoke grants without a request.
  operator:
    admin: operator
    eligible: [dave, gwen]
    approvals: {count: 1, from: [sre]}
    longest: 4h

  # An auditor reads the whole audit log.
  auditor:
    admin: auditor
    eligible: [security]
    approvals: {count: 1, from: [security, sre]}
    longest: 8h
