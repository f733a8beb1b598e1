- ansible.builtin.import_tasks: preflight.yml

- ansible.builtin.import_role: {name: pim_ssh_packages}
  vars: {pim_ssh_install: [pim-ssh-host, pim-ssh]}
  tags: [packages]

# Also of a host that cannot enforce yet, so that the draft has it.
- name: Save today's access, for pim-ssh policy draft
  when: pim_ssh_state.stdout == 'new' and pim_ssh_mode == 'keep' and not ansible_check_mode
  block:
    - name: List accounts, keys and sudo rules
      ansible.builtin.command: pim-hostd standing -o json
      register: pim_ssh_access
      changed_when: false

    - name: Write the list, under the host's name
      ansible.builtin.copy:
        content: "{{ pim_ssh_access.stdout | from_json | combine({'host': pim_ssh_host_name}) | to_json }}"
        dest: "{{ pim_ssh_standing }}"
        mode: "0600"
      delegate_to: localhost
      become: false

- name: Write host.yaml
  when: pim_ssh_settings is file
  block:
    - name: Create its directory
      ansible.builtin.file:
        path: /etc/pim-ssh
        state: directory
        mode: "0755"

    - name: Copy it
      ansible.builtin.copy:
        src: "{{ pim_ssh_settings }}"
        dest: /etc/pim-ssh/host.yaml
        mode: "{{ '0600' if pim_ssh_has_password else '0644' }}"
      diff: "{{ ansible_diff_mode and not pim_ssh_has_password }}"
      vars:
        pim_ssh_has_password: "{{ pim_ssh_settings is file and lookup('ansible.builtin.file', pim_ssh_settings) is search('://[^ /[]+@') }}"
      register: pim_ssh_settings_copy

# After host.yaml, which check reads. Nothing holds back a host that goes from enforce to observe.
- ansible.builtin.import_tasks: check.yml
  when: pim_ssh_state.stdout != 'enforce' or pim_ssh_settings_copy is changed and pim_ssh_mode != 'observe'

- name: Show what --check skips
  ansible.builtin.debug:
    msg: would {{ 'enrol and ' if pim_ssh_state.stdout == 'new' else '' }}{{ pim_ssh_mode }}
  when: ansible_check_mode and pim_ssh_mode not in ['keep', pim_ssh_state.stdout]
  changed_when: true

- name: Enrol
  when: pim_ssh_state.stdout == 'new' and pim_ssh_mode == 'observe'
  block:
    - name: Copy the token
      ansible.builtin.copy:
        src: "{{ pim_ssh_token }}"
        dest: /run/pim-ssh.token
        mode: "0600"
      diff: false

    - name: Use and delete the token
      ansible.builtin.shell: |
        trap 'rm /run/pim-ssh.token' EXIT
        pim-hostd enrol /run/pim-ssh.token {{ '--key-type ' ~ pim_ssh_key_type | quote if pim_ssh_key_type else '' }}
      changed_when: true

# This is the last task: after enforce, Ansible's own sudo needs a grant.
- name: Observe or enforce
  ansible.builtin.shell: systemctl enable --now pim-hostd.socket pim-hostd.service && pim-hostd {{ pim_ssh_mode }}
  when: pim_ssh_mode not in ['keep', pim_ssh_state.stdout]
  changed_when: true
