# Reads the broker's state, and refuses what would fail later. It changes nothing.
- name: Check whether this broker has an audit log
  ansible.builtin.stat:
    path: /var/lib/pim-ssh/broker/events.db
    get_checksum: false
  register: pim_ssh_record

- ansible.builtin.import_role: {name: pim_ssh_packages, tasks_from: find}
  tags: [packages]

- ansible.builtin.import_role: {name: pim_ssh_inventory, tasks_from: refuse}
  vars:
    pim_ssh_install: [pim-ssh-broker]
    pim_ssh_name_variable: pim_ssh_broker_name
    pim_ssh_new_name: "{{ '' if pim_ssh_record.stat.exists else pim_ssh_broker_name }}"
    pim_ssh_writes: "{{ '' if pim_ssh_record.stat.exists else pim_ssh_files ~ '/brokers.yaml' }}"
    pim_ssh_mistakes: >-
      {{ (pim_ssh_missing if pim_ssh_system is defined else [])
      + ([bad_name] if not pim_ssh_record.stat.exists and pim_ssh_broker_name | string is not match('[a-z][a-z0-9-]{0,62}$') else [])
      + ([bad_address] if not pim_ssh_record.stat.exists and pim_ssh_broker_address is not match(address) else [])
      + ([no_chain] if not pim_ssh_record.stat.exists and pim_ssh_bootstrap | bool and not query('first_found', pim_ssh_chain, skip=true) else []) }}
    address: '([a-z0-9.-]+|\[[0-9a-f:.]+\]):[0-9]+$'
    bad_name: >-
      {{ inventory_hostname }}: a broker cannot be named {{ pim_ssh_broker_name }}; set pim_ssh_broker_name to a
      lower-case letter, then at most 62 of a-z 0-9 -
    bad_address: >-
      {{ inventory_hostname }}: a broker cannot have the address {{ pim_ssh_broker_address }}; set
      pim_ssh_broker_address to where people and hosts reach it, such as b1.example.org:7443 or [2001:db8::1]:7443
    no_chain: "{{ pim_ssh_chain }} is missing; pim-ssh policy sign --first writes it"
