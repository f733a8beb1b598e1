at: 2026-12-01T09:00:00Z
hosts:
  db1: {tier: db}
scenarios: []
# want: scenarios.yaml:4:12: scenarios is empty: add at least one item
