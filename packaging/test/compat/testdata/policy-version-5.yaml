  # Fields that 0.3.0 added. The test inserts this after the last role of policy.yaml, and fills in the values between two @.
  fleet:
    hosts: {labels: {tier: db}}
    by_label: true
    accounts: [deploy]
    sudo: [{as: root, commands: [/usr/bin/true]}]
    sudo_from: deploy
    eligible: [engineers]
    approvals: {count: 1, from: [approvers]}
    passkeys: 1
    longest: 2h
  own:
    hosts: {names: [unused]}
    own_account: create
    record: required
    eligible: [engineers]
    approvals: {count: 1, from: [approvers]}
    longest: 1h
  release:
    hosts: {names: [unused]}
    accounts: [deploy]
    eligible: [pipeline, "corp:developers"]
    approvals: none
    plain_key: true
    trusts: [corp]
    longest: 1h
issuers:
  corp: {url: "@url@", keys: "@keys@", ca: @ca@, client: pim-ssh, groups: groups, second_factor: {amr: [mfa]}, lasts: 2d}
machines:
  pipeline: {issuer: corp, claims: {sub: pipeline}}
pools:
  cache: {keys: ["@pool@"], names: "cache-*", labels: {tier: cache}, networks: [127.0.0.0/8], most: 5, silence: 1h}
listed_keys_only: {hosts: {names: [unused]}, except: [svc-backup]}
recordings: {recipients: [@recipient@], keep: 90d}
page: https://approve.example.org
daily_budget: {host: 100MB, key: 5MB}
archive: {at: "@archive@", keep: 180d}
