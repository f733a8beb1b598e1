pim_ssh_token: "{{ pim_ssh_files }}/tokens/{{ inventory_hostname }}.token"
pim_ssh_settings: "{{ pim_ssh_files }}/draft/hosts/{{ inventory_hostname }}.yaml"
pim_ssh_standing: "{{ pim_ssh_files }}/{{ inventory_hostname }}.json"
pim_ssh_mode: keep # or observe, or enforce
