  # Fields that 0.4.0 added. The test inserts this after the last role of policy.yaml. The delay and the admins' MFA are
  # missing, because the test's later steps could then not be signed.
  read-log:
    description: Read the audit log
    admin: auditor
    eligible: [mallory.smith]
    approvals: {count: 1, from: [approvers]}
    longest: 2h
name: Acme production
blockers: [hr-hook]
host_labels:
  - {labels: {tier: web, site: ber}, hosts: [web1]}
