# For the roles directory and pipeline of policyfile/testdata/good/every_field.yaml.
at: 2026-12-01T09:00:00Z
hosts: {web1: {tier: web, site: zrh}, web2: {tier: web, site: ber}, shop-1: {}}
scenarios:
  - name: a member asks, and a listed person approves after signing in
    person: zed@corp
    sign_in: {groups: ["corp:dba"], second_factor: true}
    asks: directory
    hosts: [web1]
    approved_by: [{who: zoe, sign_in: {second_factor: true}}]
    then: granted
    until: 2026-12-01T10:00:00Z
  - name: the window ends with the sign-in
    person: zed@corp
    sign_in: {groups: ["corp:dba"], second_factor: true, ago: 30m}
    asks: directory
    hosts: [web1]
    approved_by: [{who: yann@corp, after: 11h, sign_in: {groups: ["corp:leads"], second_factor: true}}]
    then: granted
    until: 2026-12-01T20:30:00Z
  - {name: in no group, person: zed@corp, asks: directory, hosts: [web1], then: refused, because: not-eligible}
  - name: without a second factor
    person: zed@corp
    sign_in: {groups: ["corp:dba"]}
    asks: directory
    hosts: [web1]
    then: refused
    because: sign-in-without-factor
  - name: too long ago
    person: zed@corp
    sign_in: {groups: ["corp:dba"], second_factor: true, ago: 2h}
    asks: directory
    hosts: [web1]
    then: refused
    because: sign-in-not-fresh
  - name: a listed key alone does not approve
    person: zed@corp
    sign_in: {groups: ["corp:dba"], second_factor: true}
    asks: directory
    hosts: [web1]
    approved_by: [zoe]
    then: pending
    because: sign-in-missing
  - name: the provider does not approve in a listed person's name
    person: deploy
    asks: pipeline
    hosts: [web1]
    approved_by: [{who: zoe, key: unlisted, sign_in: corp}]
    then: pending
  - name: a machine's window ends with its token
    person: deploy
    asks: pipeline
    hosts: [web1]
    approved_by: [{who: zoe, after: 10m}]
    then: granted
    until: 2026-12-01T09:30:00Z
  - {name: a machine that is approved beforehand, person: nightly, asks: pipeline, hosts: [web1], then: granted}
  - {name: a host of a pool has its labels, person: nightly, asks: pipeline, hosts: [shop-1], then: granted}
  - {name: by label, person: nightly, asks: pipeline, labels: {tier: web}, hosts: [web1, web2], then: granted}
  - {name: by another label, person: nightly, asks: pipeline, labels: {site: zrh}, hosts: [web2], then: refused, because: grant-other-hosts}
  - {name: not by label, person: "on", asks: coded, labels: {tier: web}, hosts: [web1], then: refused, because: labels-not-allowed}
