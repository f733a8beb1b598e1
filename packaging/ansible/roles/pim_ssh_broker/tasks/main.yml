- name: Check whether this broker has a record
  ansible.builtin.stat:
    path: /var/lib/pim-ssh/broker/events.db
    get_checksum: false
  register: pim_ssh_record

- name: Prepare the first policy
  when: not pim_ssh_record.stat.exists
  block:
    - name: Make the keys
      ansible.builtin.command:
        argv: [pim-brokerd, init, --name, "{{ pim_ssh_broker_name }}", --address, "{{ pim_ssh_broker_address }}"]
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
      when: not ansible_check_mode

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
  when: pim_ssh_record.stat.exists or pim_ssh_bootstrap | bool
