# /etc/pim-ssh/broker.yaml: every setting is optional, and the values shown here are the defaults.
# Check your changes with: pim-brokerd check-config

# name: b1                          # this broker's name in the policy; default: the name given to `pim-brokerd init`
listen: ":7443"                     # the single host:port that users, hosts and other brokers connect to
dir: /var/lib/pim-ssh/broker        # keys, the raft log and the audit log; mode 0700, on a disk that honours fsync
ca: /var/lib/pim-ssh/broker/ca      # signs certificates: a private key file, or agent:/run/hsm/agent.sock#SHA256:FINGERPRINT
log: /var/lib/pim-ssh/broker/log    # signs audit log checkpoints: a file or an agent, as for ca

# Notifications, SIEM export (feed) and metrics are off by default. See broker.yaml(5).
# notify: [{name: mail, url: "smtp://mail.corp.example/?from=pim@corp.example&to={person}@corp.example"}]
# feed: [{name: siem, url: "syslog+tls://siem.corp.example"}]
# metrics: {listen: "127.0.0.1:9443"}
