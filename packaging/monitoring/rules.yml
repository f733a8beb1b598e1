# Prometheus rules for one deployment, scraped as the jobs pim-brokerd and pim-hostd. See pim-ssh-alerts(7).
groups:
  - name: pim-ssh
    rules:
      - alert: PimBrokerDown
        expr: up{job="pim-brokerd"} == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "A broker does not answer. Type: pim-ssh cluster status"}
      - alert: PimNoLeader
        expr: absent(pim_broker_leader == 1)
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "No broker leads, so nobody gets a grant. Start a majority of the brokers."}
      - alert: PimBrokerBehind
        expr: scalar(max(pim_broker_record_events offset 2m)) - pim_broker_record_events > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A broker's record is behind the others. Type: pim-ssh cluster status"}
      - alert: PimBrokerDiskLow
        expr: pim_broker_disk_low == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A broker's disk is almost full. Free space on the file system of /var/lib/pim-ssh/broker."}
      - alert: PimBrokerDiskFilling
        expr: pim_broker_disk_room_seconds / 86400 < 30
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "A broker's disk is full in {{ $value }} days. Make it larger, or type: pim-ssh audit archive --drop"}
      - alert: PimDecisionsSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(pim_broker_decision_seconds_bucket[10m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Decisions take over a second. Check the brokers' disks and network."}
      - alert: PimPolicyExpires
        expr: max(pim_broker_policy_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The policy expires within two weeks. Stewards type: pim-ssh policy renew"}
      - alert: PimCriticalAlertOpen
        expr: max(pim_broker_alerts_open{severity="critical"}) > 0
        for: 15m
        labels: {severity: critical}
        annotations: {summary: "Nobody has acknowledged a critical alert. Type: pim-ssh alerts"}
      - alert: PimNotifyFailing
        expr: max by (address) (pim_broker_notify_failing) == 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Brokers cannot deliver notifications to an address. Type: pim-ssh notify status"}
      - alert: PimNotifyGivenUp
        expr: max by (address) (increase(pim_broker_notify_given_up_total[1h])) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "Brokers dropped notifications that they could not deliver. Type: pim-ssh notify status"}
      - alert: PimIssuerFailing
        expr: max by (issuer) (pim_broker_issuer_failing) == 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The leader cannot get an identity provider's keys, so sign-ins with a new key fail. Type on the leader: journalctl -u pim-brokerd -g PROVIDER"}
      - alert: PimHostsMissing
        expr: max(pim_broker_hosts_enrolled) - sum(pim_broker_hosts_connected) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Some enrolled hosts are connected to no broker. Type: pim-ssh host list"}
      - alert: PimHostsRefusing
        expr: max by (id) (pim_broker_hosts_refusing) > 0
        for: 1m # after a broker's restart, hosts dial again within 15 s
        labels: {severity: warning}
        annotations: {summary: "Hosts would refuse a grant, or are silent. Type: pim-ssh host list"}
      - alert: PimAgentDown
        expr: up{job="pim-hostd"} == 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A host's metrics cannot be scraped. On it: systemctl status pim-hostd pim-uplink"}
      - alert: PimHostNotGranting
        expr: pim_host_granting == 0
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "A host refuses every grant. On it: pim-hostd doctor"}
      - alert: PimHostStoppedEnforcing
        expr: pim_host_enforcing == 0 and max_over_time(pim_host_enforcing[1d]) == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A host stopped enforcing, and only observes. On it: pim-hostd enforce"}
      - alert: PimHostCutOff
        expr: time() - pim_host_contact_timestamp_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A host has no contact with the brokers, so it misses revocations. On it: pim-hostd doctor"}
      - alert: PimHostClockSkew
        expr: abs(pim_host_clock_skew_seconds) > 30
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A host's clock is wrong. On it: timedatectl"}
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
