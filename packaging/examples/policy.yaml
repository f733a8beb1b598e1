# Default tiers to start from: who may ask for what, who must say yes, and who may change these rules.
#
#     tier 0   root         everything, everywhere: security keys, and a yes from two groups
#     tier 1   db-admin     one kind of host: one yes, a code, in working hours
#     tier 2   web-deploy   nobody needs to agree: a touched security key, recorded and timed
#     rescue                root at once, when nobody can be reached: alarms, and is reviewed afterwards
#     db-backup             a service's own, approved beforehand by the stewards
#
# scenarios.yaml beside this file says who gets what, when, with whose yes: pim-ssh policy test scenarios.yaml --policy policy.yaml
#
# Nothing here takes effect by being saved. A steward checks, signs and applies it:
#
#     pim-ssh policy check policy.yaml      its mistakes, with line and column
#     pim-ssh policy sign  policy.yaml      shows what changes, in words, and signs it (--first for a new deployment)
#     pim-ssh policy apply policy.chain     sends it to the brokers
#
# An unknown or misspelt key is an error, never ignored. Nothing is open by default: "any" and "none" must be written.
# Every field is explained in policy.yaml(5). Replace all keys below: nobody holds their private halves.

version: 1
expires: 90d                        # from the day it is signed; past it nothing new starts. The default.

people:
  alice:
    account: alice                  # her own login on every host; the person's name is the default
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
    account: dave_ops               # where the login name on the hosts is another one
    keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILsRJIz+FlNobq3MJRyWFG32PCfF1RxsoH3yjw8UAZEO dave@laptop"]
  frank:
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOUhwMEd5xS5EzINgxd4aiX/dZ6zAj2dShLYCEL9FHAy frank@laptop
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAINevvlxqVLiASeFgKw/M7oYDUkbDOdVBgdbHnWdU6d10AAAABHNzaDo= frank's security key
  heidi:
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIM2Zdt73rSBvR0qVrIXNZtgafVj81pHoU9crxknSm+3B heidi@laptop
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIORDYVmw+uCHbfjqjLJ5j3IYaaweQ3kPVzZ+No3y3KWuAAAABHNzaDo= heidi's security key
  backup:                           # a service; its key stays on the machine that makes backups
    account: backup_job
    keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJxGLOZzkYiwCltQu63OXJrBcqEKqtVJMN965saQWwOD backup@vault"]

groups:
  engineers: [alice, erin]
  sre: [bob, carol, gwen]
  security: [frank, heidi]

# Any two of these three must sign the next revision of this file: two people, not two keys.
stewards:
  threshold: 2
  people: [carol, dave, frank]

operators: [dave]                   # may enrol hosts and revoke grants
auditors: [frank]                   # may read everything

# Made by `pim-brokerd init` on each broker, which prints these lines.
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

# The way into every host that enforces when nothing else works: any two of three keys that nobody works with, by sshd alone.
# Make them with `pim-ssh breakglass keygen NAME`, and keep each in another safe.
breakglass:
  needed: 2
  custodians:
    safe-berlin: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIH4qQRL3Fbn48ZEdBtBf9HYt7gFcXRR+7n7vGVdSiceb
    safe-zurich: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJfklY38JaiqZDcmS4pSWrBBQjnIi1b84m1RrfEz+TVY
    notary: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPH9IG6uF4Yx8e/XGxbzC99Gpv/QFWSIv3AvbKu+2R86
  longest: 4h                       # a session's hard end. The default.
  delay: 1h                         # before a revision counts that custodians sign in place of lost stewards. The default.

# What one runaway may add to the record in a day. Past it a host's sessions and sudo runs, or a key's refused statements, are
# only summed up, and the alert daily_budget rings. 100MB are about 250 000 sudo runs. Without it there is no budget.
daily_budget: {host: 100MB, key: 5MB}

roles:
  # Tier 0. Everything, anywhere, for at most an hour. One of the SREs and one of security must agree, each with a security key,
  # and the asker is never one of them: bob may ask and may approve for others, which leaves carol and gwen to approve for him.
  root:
    hosts: any
    accounts: [root]
    sudo:
      - as: root
        commands: [ALL]
    eligible: [sre]
    approvals:                      # every part must be full, by different people
      - {count: 1, from: [sre]}
      - {count: 1, from: [security]}
    second_factor: security-key     # of who asks and who approves; hosts check it
    reason: {least: 20}             # characters
    approver_reason: true           # an approval says why, too
    ticket: "(INC|CHG)-[0-9]+"      # the whole ticket matches
    budget: 4h per 7d               # for each person. Only brokers check it
    longest: 1h
    offline: strict                 # without a fresh word from a broker nothing starts

  # Tier 1. Log in as postgres on the database hosts, become postgres, restart the server. One approver is enough.
  db-admin:
    hosts: {labels: {tier: db}}     # hosts that carry every label listed
    accounts: [postgres]
    sudo:                           # works from one's own account; with "sudo_from: postgres", from that login instead
      - as: postgres
        commands: [ALL]
      - as: root
        commands:                   # exact: no wildcards, and no arguments means none may be given
          - /usr/bin/systemctl restart postgresql
          - /usr/bin/systemctl status postgresql
    eligible:
      - engineers
      - {who: gwen, until: 2027-03-31T22:00:00Z}                       # for a while; also "from"
      - {who: heidi, hosts: {names: [db1]}}                            # on some of the hosts
    approvals: {count: 1, from: [sre]}
    fallback:                       # who may say yes as well once nobody has for a while
      - {after: 1h, from: [security]}
    second_factor: {ask: totp, approve: none, fresh: 15m}              # one code counts for 15 minutes. Only brokers check it
    hours: {zone: Europe/Berlin, weekly: ["mon-fri 07:00-20:00"]}      # Only brokers check them
    networks: ["10.0.0.0/8", "2001:db8::/32"]                          # Only brokers check them
    longest: 4h
    default: 1h                     # when a request names no duration; 1h, or longest if that is less, is the default
    pending: 24h                    # an unanswered request expires after this; the default
    offline: {grace: 15m}           # a host cut off from every broker starts nothing new after this; the default
    permit: []                      # no forwarding, the default; editors need [port-forwarding]

  # Tier 2. Deploying is not gated, only recorded and timed. Without approval it wants a security key's touch; "plain_key: true"
  # would let any key of theirs open it.
  web-deploy:
    hosts: {names: [web1, web2]}
    accounts: [deploy]
    eligible: [engineers]
    approvals: none
    plain_key: false                # the default
    longest: 8h
    offline: window                 # a cut-off host goes on to the window's end

  # When nobody can be reached. It opens at once, raises every alarm, on the host too, and those named under approvals, or an auditor,
  # must review what was done.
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

  # A service that cannot ask anybody: the stewards' signatures under this file are its approval, until then and there.
  # `pim-ssh policy check` warns of it, and `pim-ssh standing` lists it.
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
