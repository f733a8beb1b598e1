# README.md says how to run this. The first two plays change nothing: a mistake shows before any machine is changed.
- name: Preflight of brokers
  hosts: pim_ssh_brokers
  become: true
  gather_facts: false
  any_errors_fatal: true # with one broker away, restarting another may cost the majority
  tasks:
    - ansible.builtin.import_role: {name: pim_ssh_broker, tasks_from: preflight}

- name: Preflight of hosts
  hosts: pim_ssh_hosts
  become: true
  gather_facts: false
  tasks:
    - ansible.builtin.import_role: {name: pim_ssh_host, tasks_from: preflight}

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
