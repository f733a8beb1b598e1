#cloud-config
# User data for a machine that joins the pool web with its cloud's identity token. See deploy/pools.md in the manual.
write_files:
  - path: /etc/pim-ssh/host.yaml
    content: |
      pool:
        name: web
        chain: /etc/pim-ssh/chain
        token_command: /usr/local/sbin/cloud-token
runcmd:
  - [systemctl, enable, --now, --no-block, pim-hostd-pool.timer]
