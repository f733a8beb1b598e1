# A complete policy for a company. "Writing the policy" in the manual (deploy/policy.md) explains it.
#
#     role        who can request it         what it takes                          what it gives
#     shell       all engineers (SSO)        one SRE's approval                     their own account, and the logs
#     db-admin    the directory group dba    MFA, and one SRE's approval            postgres on the database hosts
#     root        SREs                       security keys, a ticket, 2 approvals   recorded root on every host
#     emergency   SREs                       a security key; reviewed afterwards    root immediately, with an alert
#     deploy      the shop's CI job          one SRE's approval                     deploy on the web hosts
#     operator    SREs                       a security key, one SRE's approval     enrolling hosts, running the brokers
#     auditor     the security team          one approval                           the audit log and recordings
#
# Replace every key, subject, address and id below. policy.yaml(5) explains each field. To check your changes, run:
#
#     pim-ssh policy check company.yaml
#     pim-ssh policy test company-scenarios.yaml --policy company.yaml

version: 1

# Identity providers. Engineers log in with SSO at corp, and are not listed in this file.
issuers:
  corp:
    url: https://id.corp.example
    keys: https://id.corp.example/jwks
    client: pim-ssh
    groups: groups                  # the claim with a user's directory groups
    account: posix_login            # the claim with a user's own account; users must not be able to edit it
    second_factor: {amr: [mfa]}     # how a token shows that the user passed MFA
    lasts: 12h                      # how long an SSO session is valid
  github:
    url: https://token.actions.githubusercontent.com
    keys: https://token.actions.githubusercontent.com/.well-known/jwks

# Users who approve or administer are listed with their keys, so the identity provider cannot act as them.
# Get their subjects from the directory's administrator, never from the users themselves.
people:
  bob:
    subjects: {corp: 6f1c2a9e}
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILEgyQavUAFZ2CdSRLHsEzpjenfAFiRqO77MiYMxMi1k
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIKC43JWpXXPGrwsqd28Pc/+z1VLjve5OQwS7CYbXyw4fAAAABHNzaDo=
  carol:
    subjects: {corp: 0b7d4c55}
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILP/6jZ8zTXHRwOFLo216KovlzYhYVJOLvZkxd6QzyWk
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIMBhRVOqSPMDnApNeIDozZr7aNg9wflpUaduJt04eWqOAAAABHNzaDo=
  gwen:
    subjects: {corp: 9a315d0e}
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIdSgFurRPyHQb+uVFinvSfzaQrdR21Xkrls8dfIqRe8
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIBKVsOMUYNL00zRyLbmFnCJICxmIiBJO0VfOBXAP0iPOAAAABHNzaDo=
  frank:
    subjects: {corp: 8f7b1c42}
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOUhwMEd5xS5EzINgxd4aiX/dZ6zAj2dShLYCEL9FHAy
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAINevvlxqVLiASeFgKw/M7oYDUkbDOdVBgdbHnWdU6d10AAAABHNzaDo=
  heidi:
    subjects: {corp: 3e5a77d1}
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIM2Zdt73rSBvR0qVrIXNZtgafVj81pHoU9crxknSm+3B
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIORDYVmw+uCHbfjqjLJ5j3IYaaweQ3kPVzZ+No3y3KWuAAAABHNzaDo=
  dave:
    subjects: {corp: c24b90f6}
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILsRJIz+FlNobq3MJRyWFG32PCfF1RxsoH3yjw8UAZEO
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIBacQdhKIN5XkF2V+A8EBAmHAGa/u+omlMinntuEtvUzAAAABHNzaDo=

groups:
  sre: [bob, carol, gwen]
  security: [frank, heidi]

# Workload identities. Any job whose token has all of these claims acts as shop.
machines:
  shop:
    issuer: github
    claims: {repository_id: 42, ref: refs/heads/main, event_name: push, environment: production}

stewards:
  threshold: 2                                            # any two of them sign a change to this file
  people: [carol, dave, frank]
  second_factor: security-key                             # each with a security key and its PIN
operators: []                                             # nobody is one permanently: see the role operator
operator_second_factor: security-key                      # revoking and blocking never need it
auditors: []                                              # see the role auditor

# `pim-brokerd init` prints these lines on each broker.
brokers:
  b1:
    address: b1.corp.example:7443
    identity: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICh812vTSjTJ8v96wxjCdiRxQPaJDmwaq0VktVpqNnNF
    ca: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDuOCaO3dVT5MHJ2y7UC82AAI/OeVthSTId+bkuCds9O
    log: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGN7fQ9OjZO1PXRL760zv2QpGk/QySBE5QMeX5NAwqvD
  b2:
    address: b2.corp.example:7443
    identity: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILpV8LQsSxONd0fOjixfAf5Oly5QNHbYjNbCmScVtAv0
    ca: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBPRaCre/VOGuIsJMpssjbOyw1CCwijJl3VNvRrTwXuN
    log: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDhE3xZ/kc43Rmy6l4DWs+uX8nMT8tvAp/pfM7NMKQS/
  b3:
    address: b3.corp.example:7443
    identity: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIMdq3q8DoQQUpeZI/xwvxcmG8Abndm7fKW7H1VzG1Cjg
    ca: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBwVFqG8Md7sK8UGlSWGo1FA3jbCvt63InZX+gJtrmh2
    log: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIM7Nxv4g/+P8AqifPlbGwYpAYJ8TJ/ff6qbY/A5jj6C2

# When nothing else works, any two of these offline keys can log in. Create them with `pim-ssh breakglass keygen NAME`.
breakglass:
  needed: 2
  custodians:
    safe-berlin: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIH4qQRL3Fbn48ZEdBtBf9HYt7gFcXRR+7n7vGVdSiceb
    safe-zurich: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJfklY38JaiqZDcmS4pSWrBBQjnIi1b84m1RrfEz+TVY
    notary: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPH9IG6uF4Yx8e/XGxbzC99Gpv/QFWSIv3AvbKu+2R86

# Either of these keys decrypts session recordings. Create them with `pim-ssh audit keygen FILE`.
recordings:
  recipients:
    - age1aas2xuf8r4sfsp2gv2yjyfflpf902s5w524njfyq5u926qy7g4eq0rg2mk
    - age1s0ra37c2jegyz8d08eus3yaxhgejj3ajpg8jzc5ley6ujdqpwyhsg55aul
  keep: 400d

roles:
  # A shell in the engineer's own account, which the host creates if needed, with read access to the logs.
  shell:
    hosts: any
    own_account: create
    groups: [adm]
    eligible: ["corp:engineers"]
    approvals: {count: 1, from: [sre]}
    longest: 8h
    pending: 2h

  # Database administration. The sudo rules work from the user's own account.
  db-admin:
    hosts: {labels: {tier: db}}
    accounts: [postgres]
    own_account: create
    sudo:
      - as: root
        commands: [/usr/bin/systemctl restart postgresql]
    eligible: ["corp:dba"]
    approvals: {count: 1, from: [sre]}
    second_factor: {ask: sign-in}   # MFA at the identity provider
    longest: 4h
    pending: 4h

  # Root by sudo from the user's own account. It is refused on a host that cannot record it.
  root:
    hosts: any
    own_account: create
    sudo:
      - as: root
        commands: [ALL]
    eligible: [sre]
    approvals:
      - {count: 1, from: [sre]}
      - {count: 1, from: [security]}
    second_factor: security-key
    ticket: "(INC|CHG)-[0-9]+"
    record: required
    longest: 1h

  # For when no approver can be reached. It depends on neither the identity provider nor a working recorder.
  emergency:
    hosts: any
    own_account: create
    sudo:
      - as: root
        commands: [ALL]
    eligible: [sre]
    emergency: true
    approvals: {count: 1, from: [security]}    # who reviews it afterwards
    second_factor: {ask: security-key}
    record: true
    longest: 1h
    default: 30m

  # The CI job requests this role for all web hosts: pim-ssh access pipeline deploy@tier=web --why …
  deploy:
    hosts: {labels: {tier: web}}
    by_label: true
    accounts: [deploy]
    eligible: [shop]
    approvals: {count: 1, from: [sre]}
    longest: 20m
    pending: 30m

  # Running pim-ssh itself. Anyone who is eligible can block keys and revoke grants at once, without a request.
  operator:
    admin: operator
    eligible: [sre]
    approvals: {count: 1, from: [sre]}
    second_factor: {ask: security-key}
    longest: 4h

  # Reading the audit log and fetching recordings.
  auditor:
    admin: auditor
    eligible: [security]
    approvals: {count: 1, from: [security, sre]}
    longest: 8h
