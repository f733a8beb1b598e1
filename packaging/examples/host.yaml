# /etc/pim-ssh/host.yaml, see host.yaml(5). Everything is optional; these are the defaults.

exempt: []          # service accounts that may run named commands without a grant; no role may reach them. For example:
#  - account: backup
#    as: root                                      # root when absent
#    commands: ["/usr/bin/rsync --server"]         # exactly these words; never ALL
#    patterns: ["/usr/bin/du -s /srv/[a-z]"]       # with sudo's wildcards in the arguments

# Keys of programs that run one command as an account that a role gives. Default: none.
# exempt_keys: [{account: postgres, key: "ssh-ed25519 AAAA…", command: /usr/bin/pg_dumpall, from: 10.0.0.5}]

accept: []          # findings that are intended here, as pim-hostd doctor names them, so that they raise no alarm. For example:
#  - "sshd_not_included /etc/ssh/sshd_backup"

broker: ""          # host:port to dial in place of the addresses in the policy, a forwarder for example; the keys stay pinned

# Prometheus metrics, /healthz and /readyz: see pim-ssh-alerts(7).
# metrics: {listen: "127.0.0.1:9444"}
