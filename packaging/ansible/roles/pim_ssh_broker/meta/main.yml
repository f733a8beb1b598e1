dependencies:
  - role: pim_ssh_packages
    pim_ssh_install: [pim-ssh-broker]
    tags: [packages]
