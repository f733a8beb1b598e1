# For `promtool test rules`: a limit that stays three quarters full is announced, a short burst is not. The same
# goes for a revocation that stays unconfirmed.
rule_files: [rules.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'pim_broker_limit_used_ratio{limit="ended_requests"}', values: 0.76x30}
      - {series: 'pim_broker_limit_used_ratio{limit="statement_rate"}', values: 0x15 1x3 0x10}
      - {series: 'pim_host_limit_used_ratio{limit="reports"}', values: 0.76x30}
      - {series: 'pim_host_limit_used_ratio{limit="disk"}', values: 0.85x30}
    alert_rule_test:
      - eval_time: 20m
        alertname: PimBrokerLimitNear
        exp_alerts:
          - exp_labels: {severity: warning, limit: ended_requests}
            exp_annotations: {summary: "A broker is near its limit ended_requests. See limits.md beside these rules."}
      - eval_time: 20m
        alertname: PimHostLimitNear
        exp_alerts:
          - exp_labels: {severity: warning, limit: reports}
            exp_annotations: {summary: "A host is near its limit reports. See limits.md beside these rules."}
  - interval: 1m
    input_series:
      - {series: 'pim_broker_hosts_unconfirmed{listing="dropped"}', values: 1x10}
      - {series: 'pim_broker_hosts_unconfirmed{listing="enrolled"}', values: 0x8 9x2}
    alert_rule_test:
      - eval_time: 10m
        alertname: PimRevocationUnconfirmed
        exp_alerts:
          - exp_labels: {severity: warning, listing: dropped}
            exp_annotations: {summary: "Some dropped hosts have not confirmed that a grant has ended, so its sessions may still be running. As an operator, run: pim-ssh status"}
