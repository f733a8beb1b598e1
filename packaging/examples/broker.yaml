# /etc/pim-ssh/broker.yaml: everything is optional; what stands here is what you get without it.

# name: b1                          # this broker's name in the policy; without it, what `pim-brokerd init` wrote
listen: ":7443"                     # host:port of the one port: people, hosts and other brokers
dir: /var/lib/pim-ssh/broker        # keys, raft's log and the event log; 0700, on a disk that honours fsync
ca: /var/lib/pim-ssh/broker/ca      # signs certificates: a private key file, or agent:/run/hsm/agent.sock#SHA256:FINGERPRINT
log: /var/lib/pim-ssh/broker/log    # signs checkpoints of the record; the same two ways

# Nobody is told, and no metrics are served, until you say so: see broker.yaml(5).
# notify: [{name: mail, url: "smtp://mail.corp.example/?from=pim@corp.example&to={person}@corp.example"}]
# feed: [{name: siem, url: "syslog+tls://siem.corp.example"}]
# metrics: {listen: "127.0.0.1:9443"}
