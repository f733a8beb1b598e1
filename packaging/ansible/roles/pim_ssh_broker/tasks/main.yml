- ansible.builtin.import_tasks: preflight.yml

- ansible.builtin.import_role: {name: pim_ssh_packages}
  vars: {pim_ssh_install: [pim-ssh-broker]}
  tags: [packages]

- name: Prepare the first policy
  when: not pim_ssh_record.stat.exists and not ansible_check_mode
  block:
    - name: Create the keys
      ansible.builtin.command:
        argv: >-
          {{ ['pim-brokerd', 'init', '--name', pim_ssh_broker_name, '--address', pim_ssh_broker_address]
          + (['--ca-type', pim_ssh_ca_type] if pim_ssh_ca_type else [])
          + (['--policy-version', pim_ssh_policy_version | string] if pim_ssh_policy_version else []) }}
      register: pim_ssh_keys
      changed_when: false # new keys change the line below

    - name: Write the broker's line for policy.yaml
      ansible.builtin.lineinfile:
        path: "{{ pim_ssh_files }}/brokers.yaml"
        regexp: "^  {{ pim_ssh_broker_name }}: "
        line: "{{ pim_ssh_keys.stdout_lines[-1] }}"
        create: true
        mode: "0644"
      delegate_to: localhost
      become: false
      throttle: 1

# Only on request: a broker with a new disk joins its cluster, and must not found it again.
- name: Bootstrap the cluster
  ansible.builtin.command:
    cmd: pim-brokerd bootstrap /dev/stdin
    stdin: "{{ lookup('file', pim_ssh_chain) | string }}"
  when: not pim_ssh_record.stat.exists and pim_ssh_bootstrap | bool
  changed_when: true

- name: Run the broker
  ansible.builtin.systemd:
    name: pim-brokerd
    enabled: true
    state: started
  when: pim_ssh_record.stat.exists or pim_ssh_bootstrap | bool and not ansible_check_mode # the unit may be missing yet

- name: Show what --check skips
  ansible.builtin.debug:
    msg: would bootstrap the cluster and run the broker
  when: ansible_check_mode and not pim_ssh_record.stat.exists and pim_ssh_bootstrap | bool
  changed_when: true
