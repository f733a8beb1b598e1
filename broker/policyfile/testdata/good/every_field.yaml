---
# Every field that is enforced, every accepted type of key, lists out of order, both quotes.
version: 1
expires: 30d
people:
  zoe:
    account: zoe_ops
    subjects: {corp: 108234567890123456789, partner: none}
    passkeys:
      - sk-ecdsa-sha2-nistp256@openssh.com AAAAInNrLWVjZHNhLXNoYTItbmlzdHAyNTZAb3BlbnNzaC5jb20AAAAIbmlzdHAyNTYAAABBBJvRq+OsIro9mUi2Nh1ozKSxGYKAZ7R2ucWy2EAUjUkL/pgZBIXNIex3JYpYyLgaU8rK/IECJZclycCob1SB/ygAAAAPYXBwcm92ZS5leGFtcGxl zoe's phone
    keys:
      - ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCmCqkJLh/9FWi6D1ViVi2xO7UcMsDiCrMPd60HtRlqCsWsEp5I8VlAxpltgN5xmOWeolfjA8CSUX577tFbqiPZT8KjPEa6QKupIrO9+L9nEUWesAmYkW4guiFXr5Txe5JGHcXg8lmoKAdQJSGXJf5LJ4xKB9nl7V9HTJNA9Hd+DJzMcCwZo75UhxGUFtoNBY1tZ+34PuYeEWF7Y9h808n8pPn9Z61lMY3B4zQ6rKkuEg9S+fmW5ll8/k0l9SG8PanaTHyZyS0WdWQ2FMtWTjZerdNW3EWSHaXj2NrhAWJpuuhd8tTf/xch1HiGceTmxfWN1mNDzSzWCuwTY/X2LQqJz2TAp0Cf7hyHSbHrDQJ1HAe56/rxyFb/hDwTHN9JahWrIOCqyUrW2XOJlJG683COHEMovso+7HpV6MzGfY1t4fN7a46GFkuCgWKmGypV2gQ5tSbPP4XsEeiutzJZG3yZoDNtPoIPvDYtPcrfGCDMRkvb4amDnho/ElrkgGT/hL0= old laptop
      - sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIADZr+H6Gwd41OGWVAvpeanD9f+5wA5fodueLDgG85vGAAAABHNzaDo= zoe's security key
      - ecdsa-sha2-nistp256 AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTYAAABBBBOt5Uq1b5fB0li/5e6+3LdBv/Os+djqunRGCq99AE0e68lxOgJUiyl4bUs1b4N2ogoXouZnQOVZ6TSS2tEJ/yI=
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDmrtdEvDNK8qeHW20laJXJNFRXlVjs39H9pxaq+QZ1H   # a comment of YAML's
  'on': {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPUUcjXsf2+/B35btz21Pme8wWDRfLNFo81vlue1KSKz"], subjects: {corp: 6f1c-on}}          # no YAML 1.1 here: on, yes and no are words
  _cron-owner: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFjY8mdv51BrJWviIaVm+1WxqZmp7XFMlSghKjx5D+XJ"], account: cron-owner}
groups:
  everybody: [zoe, 'on', _cron-owner]
  on-call: ["on"]
stewards:
  threshold: 2
  people: [zoe, on]
operators: [zoe, on]
auditors: [zoe, "corp:Audit Team"]
issuers:
  corp:
    url: https://login.corp.example/realms/staff
    keys: https://login.corp.example/realms/staff/certs
    ca: |
      -----BEGIN CERTIFICATE-----
      MIIBfzCCASWgAwIBAgIUYVOPHE0UcWXjl4zYU1jWpTSSMaMwCgYIKoZIzj0EAwIw
      FDESMBAGA1UEAwwJQ29ycCBSb290MCAXDTI2MTIyNjA2MTY1MloYDzIxMjYxMjAy
      MDYxNjUyWjAUMRIwEAYDVQQDDAlDb3JwIFJvb3QwWTATBgcqhkjOPQIBBggqhkjO
      PQMBBwNCAAQWPji1bjyGEEypZVSjRfd7riqfl5Bs2szu+k7xbqqUql1DUV6yFKQY
      7MSpfqvgYNvvcNqt9n0vOGoCBg3F3e03o1MwUTAdBgNVHQ4EFgQU/S03goYXK/Xr
      3E7DFgjJoiF9V6MwHwYDVR0jBBgwFoAU/S03goYXK/Xr3E7DFgjJoiF9V6MwDwYD
      VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNIADBFAiAzFSdVT1NTP1hNWakVKoDE
      371y9z/c/zB7sXdAWOwbqQIhAOi3o6mPoVW3BTBjbAsq9mhH8bB46BoF+037CfK3
      ilc4
      -----END CERTIFICATE-----
    client: 0012345
    client_secret: GOCSPX-of-a-desktop-client
    scopes: [profile, email]
    subject: oid
    name: email
    account: posix.login
    groups: roles
    domain: corp.example
    claims: {hd: corp.example, guest: false}
    second_factor: {amr: [mfa, hwk], acr: 2}
    since: iat
    lasts: 12h
  partner: {url: "https://id.partner.example", keys: "https://id.partner.example/jwks", client: pim-ssh}
  ci:
    url: https://ci.corp.example
    keys:
      - {"kty":"RSA","kid":"b","use":"sig","alg":"RS256","key_ops":["verify"],"e":"AQAB","n":"xU5c9bUYJx-nC4rkKPD3IWT044olIZ4JqXGyZbGIPiejoz-WLvvdYJdG_gcjRzoZgt3CnDVCzY1B4TWpFZBDcJQVygz1pyl7g0BPMHvUY2sqfGKOwR7Qu8fIqAStxRt-dnaGThzdjaE6N3PihfFp1k9v-VwINJAoTnG2OYnMzkQXEPoOWfI8aI0TuU7gd78_IEWrbhDbTZmqS6FoSOl6Hh4d1wcpMcQe1AaXaQm_hbYulCFi5vMRo5OSfftm1Ex0WDxMkewBamCAor7t4cPHFo3JClPkuZlTBgDqn1bOtDLTjqYoNzeHWd5MSejzFmvKsh8JBkhu-FzWg_B2751RvQ"}
      - {kty: EC, kid: 1, crv: P-256, x: "Fj44tW48hhBMqWVUo0X3e64qn5eQbNrM7vpO8W6qlKo", y: "XUNRXrIUpBjsxKl-q-Bg2-9w2q32fS84agIGDcXd7Tc"}
machines:
  deploy: {issuer: ci, claims: {repository_id: 042, ref: refs/heads/main, runner.version: 1.10}, lasts: 30m}
  nightly: {issuer: ci, claims: {repository_id: "43"}}
brokers:
  b2: {address: "192.0.2.7:7443", identity: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKBCCmw7v+3aYMMjfdUKDWFrAiiN9g+9kPsRWX4qHq3n", ca: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBZx/TUjFMIi3aLcu7C1FPybAMz24iYtNHkp5485j1Mq", log: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOad6gGPKFgUBH/NgnXXxoS3ioLlogamyOp8vJFN6XhF"}
  b1: {address: "b1.example.org:7443", identity: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAID0hKbg0g0EMi70ck3E/O5Wxb4E8Mp2AWWtRURFeza1I", ca: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIO1yTVYB3Y7hENZtUHJqQ61fepmZL1bXElbmYF807wPR", log: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ4emV8W7Puvs+KLsTPV36eAVgW7JWUwNVDEpC7LbPKe"}
  b3: {address: "[2001:db8::3]:7443", identity: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJOs7lo8BA+oYDthBjFywxfKrnCxduUj2IOmOJyJQOc0", ca: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHeWnXj47+2GyKHSvX5sHuGcrSslnDFdyfhcDGu51k1s", log: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBhVp6kGVkdKj6wHRcZJV1xod5cB3AA0/5FQduWaIzPH"}
console: refuse
breakglass:
  needed: 2
  custodians:
    safe-zrh: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILPkOIW5LsnrHAR6JZxo5G2KxMGuX1tvxFETrcBlCGAt kept in the safe
    zoe: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHPUq/oSclYbAj4URMdrgrVT6qzp+9+tlDKi9JTlDZ7T"
    _vault: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBHjHH7W3cXK8e1FXeBrZiDPRz3t7DZceE6d7+ZkUVPk
  longest: 8h
  delay: 90m
roles:
  by-name:
    hosts:
      names: [web1, db1.example.org]
    accounts: [shop]
    sudo_from: shop
    sudo:
    - as: root
      commands:
      - /usr/bin/systemctl restart postgresql@15-main.service
      - /usr/bin/journalctl -u postgresql
      - /usr/bin/setfacl -m u:www-data:rx /srv/www
      - /usr/bin/env LANG=C.UTF-8 /usr/bin/id
      - /usr/bin/chown a,b
      - /usr/bin/id
    eligible: [zoe, on-call]
    approvals: {count: 1, from: [everybody]}
    longest: 90s
    pending: 15m
    offline: window
  by-label:
    hosts: {labels: {tier: web, site: zrh-1}}
    accounts: [www-data, deploy]
    permit: [port-forwarding, agent-forwarding]
    eligible: [everybody]
    approvals: none
    longest: 7d
    default: 2h
    offline: {grace: 1h}
  everything-else:
    hosts: any
    accounts: [postgres]
    eligible:
      - everybody
      - {who: on-call, until: 2027-01-31T00:00:00Z}
      - who: zoe
        from: 2026-12-01T00:00:00Z
        until: 2026-12-24T12:00:00Z
        hosts: {names: [web1, db1.example.org]}
      - {who: zoe, hosts: {labels: {tier: db}}}
    active:
      - {who: _cron-owner, until: 2027-01-31T00:00:00Z, hosts: {names: [web1]}}
      - 'on'
    approvals:
      - {count: 1, from: [zoe, _cron-owner, on]}
      - {count: 1, from: [everybody]}
    fallback:
      - {after: 4h, from: [zoe, _cron-owner]}
      - after: 30m
        from: [on-call]
    second_factor: {ask: totp, approve: none, fresh: 15m}
    reason: {least: 20}
    approver_reason: true
    ticket: "(INC|CHG)-[0-9]{4,}"
    budget: 8h per 7d
    hours:
      zone: Europe/Berlin
      weekly: ["sat 10:00-12:30", "mon-fri 08:00-18:00", "fri-sun 22:00-04:00", sun 06:00-07:00]
    networks: ["2001:db8::/32", 10.0.0.0/8]
    hook: {url: "https://hook.example.org/pim", key: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIE93SCGGTjIgpXanQ8d61F943MRZgZwqcKMkZcTM9Z8B of the hook"}
    plain_key: false
    groups: [www-data, adm]
    on_finding: withhold
    on_alert: {new_network: end, residue: review}
    review: {every: 90d, by: [zoe, 'on'], silence: remove}
    longest: 2h
  rescue:
    hosts: any
    accounts: [root]
    eligible: [zoe, on]
    approvals: {count: 1, from: [everybody]}
    emergency: true
    plain_key: true
    second_factor: totp
    longest: 1h
  containers:
    hosts: any
    groups: [docker]
    root_equivalent: true
    eligible: [on]
    approvals: {count: 1, from: [zoe]}
    longest: 1h
  commands:
    hosts: any
    accounts: [app]
    eligible: [on]
    approvals: {count: 1, from: [zoe]}
    commands_only: true
    longest: 1h
  touched:
    hosts: any
    accounts: [root]
    eligible: [on]
    approvals: {count: 1, from: [zoe]}
    second_factor: {approve: security-key}
    longest: 1h
  coded:
    hosts: any
    accounts: [root]
    own_account: create
    eligible: [on]
    approvals: {count: 1, from: [zoe]}
    second_factor: totp
    passkeys: 1
    longest: 1h
  directory:
    hosts: any
    accounts: [reports]
    eligible: [corp:dba, {who: "corp:interns", until: 2027-01-31T00:00:00Z}]
    approvals: {count: 1, from: [zoe, "corp:leads"]}
    fallback: [{after: 1h, from: ["corp:managers"]}]
    second_factor: {ask: sign-in, approve: sign-in, fresh: 1h}
    sign_in: corp
    trusts: [corp]
    longest: 1h
  pipeline:
    hosts: {labels: {tier: web}}
    accounts: [release]
    eligible: [deploy, on]
    active: [nightly]
    approvals: {count: 1, from: [zoe]}
    trusts: [ci]
    by_label: true
    record: required
    expect_changes: true
    longest: 30m
  operator:
    admin: operator
    description: Enrol and remove hosts
    eligible: [on]
    approvals: {count: 1, from: [zoe]}
    longest: 4h
listed_keys_only: {hosts: {labels: {tier: db}}, except: [svc-backup, ansible]}
recordings: {recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p], keep: 400d}
archive: {at: s3://corp-audit/pim-ssh, keep: 180d}
page: https://approve.example
daily_budget: {host: 100MB, key: 500kB}
alerts:
  same_pair: {severity: off}
  denials: {threshold: 2}
  fast_approval: {severity: warning, threshold: 10s}
