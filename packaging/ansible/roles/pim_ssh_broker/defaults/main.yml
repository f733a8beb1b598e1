pim_ssh_broker_name: "{{ inventory_hostname_short }}"
pim_ssh_broker_address: "{{ inventory_hostname }}:7443"
pim_ssh_chain: "{{ pim_ssh_files }}/chain"
pim_ssh_bootstrap: false
