at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
# want: scenarios.yaml:1:1: missing key "scenarios" in a scenario file
