# /etc/pim-ssh/host.yaml: see host.yaml(5). Every setting is optional, and the values below are the defaults.
# After editing this file, check it with: pim-hostd check-config

# Service accounts that may use sudo without a grant.
exempt: []          # For example:
#  - {account: borg, keep_sudoers: true}           # keeps the rules that sudoers has for it
#  - account: backup
#    as: root                                      # the default is root
#    commands: ["/usr/bin/rsync --server"]         # matched exactly; ALL is not allowed
#    patterns: ["/usr/bin/du -s /srv/[a-z]"]       # arguments may contain sudo's wildcards

# SSH keys of automated jobs. Each may run one command, or any with any_command: true, without a grant, as an account
# that a role gives. Default: none.
# exempt_keys: [{account: postgres, key: "ssh-ed25519 AAAA…", command: /usr/bin/pg_dumpall, from: 10.0.0.5}]

# Findings that are intended on this host and should not raise an alert. Copy each one from pim-hostd doctor.
accept: []          # For example:
#  - "sshd_not_included /etc/ssh/sshd_backup"

# The uids of accounts that this host creates. Lower ones, such as 70000 to 99999, keep /var/log/lastlog small.
# account_uids: {first: 2010000000, last: 2139999999}

# A host:port to connect to instead of the broker addresses in the policy, such as a TCP forwarder. The host still
# verifies the brokers' keys.
broker: ""

# An HTTP proxy for connections to brokers, as http://[USER:PASSWORD@]HOST:PORT. With a password, chmod 600 this file.
proxy: ""

# Prometheus metrics, /healthz and /readyz: see pim-ssh-alerts(7).
# metrics: {listen: "127.0.0.1:9444"}
