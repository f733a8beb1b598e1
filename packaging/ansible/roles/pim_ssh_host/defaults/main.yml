# The host's name in pim-ssh, and in hosts.txt: lower-case DNS labels, no address.
pim_ssh_host_name: "{{ inventory_hostname }}"
pim_ssh_token: "{{ pim_ssh_files }}/tokens/{{ pim_ssh_host_name }}.token"
# Becomes /etc/pim-ssh/host.yaml as it is, if it exists: see host.yaml(5).
pim_ssh_settings: "{{ pim_ssh_files }}/draft/hosts/{{ pim_ssh_host_name }}.yaml"
pim_ssh_standing: "{{ pim_ssh_files }}/{{ pim_ssh_host_name }}.json"
pim_ssh_mode: keep # or observe, or enforce
pim_ssh_key_type: "" # ecdsa or ed25519; counts at the enrolment
