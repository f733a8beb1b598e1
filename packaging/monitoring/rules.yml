# Prometheus rules for one deployment, scraped as the jobs pim-brokerd and pim-hostd. See pim-ssh-alerts(7).
groups:
  - name: pim-ssh
    rules:
      - alert: PimBrokerDown
        expr: up{job="pim-brokerd"} == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "A broker is not responding. Run: pim-ssh cluster status"}
      - alert: PimNoLeader
        expr: absent(pim_broker_leader == 1)
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The cluster has no leader, so no access can be granted. Start a majority of the brokers."}
      - alert: PimBrokerBehind
        expr: scalar(max(pim_broker_record_events offset 2m)) - pim_broker_record_events > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A broker's audit log is lagging behind the other brokers. Run: pim-ssh cluster status"}
      - alert: PimBrokerDiskLow
        expr: pim_broker_disk_low == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A broker's disk is almost full. Free space on the file system of /var/lib/pim-ssh/broker."}
      - alert: PimBrokerDiskFilling
        expr: pim_broker_disk_room_seconds / 86400 < 30
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "A broker's disk will be full in {{ $value }} days. Enlarge it, or run: pim-ssh audit archive --drop"}
      - alert: PimDecisionsSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(pim_broker_decision_seconds_bucket[10m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The brokers take more than a second to process requests. Check the brokers' disks and network."}
      - alert: PimPolicyExpires
        expr: max(pim_broker_policy_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The policy expires within two weeks. A steward must run: pim-ssh policy renew"}
      - alert: PimCriticalAlertOpen
        expr: max(pim_broker_alerts_open{severity="critical"}) > 0
        for: 15m
        labels: {severity: critical}
        annotations: {summary: "A critical alert has not been acknowledged. Run: pim-ssh alerts"}
      - alert: PimNotifyFailing
        expr: max by (address) (pim_broker_notify_failing) == 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Brokers cannot deliver notifications to a destination. Run: pim-ssh alerts notify status"}
      - alert: PimNotifyGivenUp
        expr: max by (address) (increase(pim_broker_notify_given_up_total[1h])) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "Brokers dropped notifications that they could not deliver. Run: pim-ssh alerts notify status"}
      - alert: PimIssuerFailing
        expr: max by (issuer) (pim_broker_issuer_failing) == 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The leader cannot fetch an identity provider's keys, so SSO tokens signed with a new key are refused. On the leader, run: journalctl -u pim-brokerd -g PROVIDER"}
      - alert: PimHostsMissing
        expr: max(pim_broker_hosts_enrolled) - sum(pim_broker_hosts_connected) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Some enrolled hosts are not connected to any broker. Run: pim-ssh host list"}
      - alert: PimHostsRefusing
        expr: max by (id) (pim_broker_hosts_refusing) > 0
        for: 1m # after a broker's restart, hosts dial again within 15 s
        labels: {severity: warning}
        annotations: {summary: "Some hosts would refuse a grant or are not responding. Run: pim-ssh host list"}
      - alert: PimRevocationUnconfirmed
        expr: max by (listing) (pim_broker_hosts_unconfirmed) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Some {{ $labels.listing }} hosts have not confirmed that a grant has ended, so its sessions may still be running. As an operator, run: pim-ssh status"}
      - alert: PimAgentDown
        expr: up{job="pim-hostd"} == 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A host's metrics cannot be scraped. On that host, run: systemctl status pim-hostd pim-uplink"}
      - alert: PimHostNotGranting
        expr: pim_host_granting == 0
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "A host refuses every grant. On that host, run: pim-hostd doctor"}
      - alert: PimHostStoppedEnforcing
        expr: pim_host_enforcing == 0 and max_over_time(pim_host_enforcing[1d]) == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A host has switched from enforce mode to observe mode. On that host, run: pim-hostd enforce"}
      - alert: PimHostCutOff
        expr: time() - pim_host_contact_timestamp_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A host cannot reach the brokers, so it does not receive revocations. On that host, run: pim-hostd doctor"}
      - alert: PimHostClockSkew
        expr: abs(pim_host_clock_skew_seconds) > 30
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A host's clock is wrong. On that host, run: timedatectl"}
      - alert: PimBrokerLimitNear
        expr: avg_over_time(pim_broker_limit_used_ratio[10m]) > 0.75
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A broker is near its limit {{ $labels.limit }}. See limits.md beside these rules."}
      - alert: PimHostLimitNear
        expr: avg_over_time(pim_host_limit_used_ratio[10m]) > 0.75 unless pim_host_limit_used_ratio{limit="disk"} < 0.9
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A host is near its limit {{ $labels.limit }}. See limits.md beside these rules."}
