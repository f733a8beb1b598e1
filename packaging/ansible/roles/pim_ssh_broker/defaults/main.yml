pim_ssh_broker_name: "{{ inventory_hostname_short }}"
pim_ssh_broker_address: "{{ inventory_hostname }}:7443"
pim_ssh_chain: "{{ pim_ssh_files }}/chain"
pim_ssh_bootstrap: false
pim_ssh_ca_type: "" # ecdsa where FIPS forbids Ed25519; counts when the keys are made
