# README.md says how to run this.
- name: Brokers
  hosts: pim_ssh_brokers
  become: true
  gather_facts: false
  serial: "{{ '100%' if pim_ssh_bootstrap | default(false) | bool else 1 }}" # an upgrade restarts a broker
  roles: [pim_ssh_broker]

- name: Hosts
  hosts: pim_ssh_hosts
  become: true
  gather_facts: false
  roles: [pim_ssh_host]
