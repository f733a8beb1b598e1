pim_ssh_broker_name: "{{ inventory_hostname_short }}"
pim_ssh_broker_address: "{{ inventory_hostname }}:7443"
pim_ssh_chain: "{{ pim_ssh_files }}/chain"
pim_ssh_bootstrap: false
pim_ssh_ca_type: "" # ed25519 where sshd forbids ECDSA; counts when the keys are made
pim_ssh_policy_version: "" # of an existing policy below version 9; counts when the keys are made
