# /etc/pim-ssh/page.yaml: settings for the mobile approval server. See pim-ssh-page(8).
certificate: /etc/pim-ssh/page.crt # TLS certificate and intermediates, for the host under page: in the policy
key: /etc/pim-ssh/page.key         # its private key: owner root:pim-ssh-page, mode 0640
chain: /etc/pim-ssh/page.chain     # the signed policy file, from a steward
