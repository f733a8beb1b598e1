# /etc/pim-ssh/page.yaml: see pim-ssh-page(8).
certificate: /etc/pim-ssh/page.crt # for the host name of the policy's page, with its intermediates
key: /etc/pim-ssh/page.key         # root:pim-ssh-page, mode 0640
chain: /etc/pim-ssh/page.chain     # the chain file that a steward hands out
