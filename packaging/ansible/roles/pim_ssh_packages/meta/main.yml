dependencies: [pim_ssh_inventory]
