  # Every field that 0.2.0 added. The test appends this to policy.yaml, and writes the custodians' keys.
  watched:
    hosts: any
    accounts: ['CORP\SQL']
    permit: [port-forwarding]
    eligible: [engineers]
    approvals: {count: 1, from: [approvers]}
    on_finding: withhold
    on_alert: {new_network: end, residue: review}
    review: {every: 90d, by: [frank], silence: remove}
    longest: 1h
console: refuse
breakglass: {needed: 2, delay: 1h, custodians: {c1: "@c1@", c2: "@c2@", c3: "@c3@"}}
alerts:
  same_pair: {severity: off}
