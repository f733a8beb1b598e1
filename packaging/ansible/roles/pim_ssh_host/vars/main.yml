pim_ssh_has_token: "{{ pim_ssh_mode == 'observe' and query('first_found', pim_ssh_token, skip=true) | length > 0 }}"
