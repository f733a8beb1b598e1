- name: Read whether this host is enrolled, observes or enforces
  ansible.builtin.shell: |
    if [ ! -e /var/lib/pim-ssh/host/enrolment.json ]; then echo new
    elif [ -d /var/lib/pim-ssh/enforcing ]; then echo enforce
    elif grep -q pam_pim.so /etc/pam.d/common-account; then echo observe
    else echo enrolled
    fi
  register: pim_ssh_state
  changed_when: false
  check_mode: false

- name: Check the mode
  ansible.builtin.assert:
    that: pim_ssh_mode in ['keep', 'observe'] or pim_ssh_mode == 'enforce' and pim_ssh_state.stdout in ['observe', 'enforce']
    fail_msg: pim_ssh_mode must be keep, observe or enforce, and a host must observe before it enforces; run with pim_ssh_mode=observe first
    quiet: true

- name: Save today's access, for pim-ssh policy draft
  when: pim_ssh_state.stdout == 'new' and pim_ssh_mode == 'keep' and not ansible_check_mode
  block:
    - name: List accounts, keys and sudo rules
      ansible.builtin.command: pim-hostd standing -o json
      register: pim_ssh_access
      changed_when: false

    - name: Write the list, under the inventory's name of the host
      ansible.builtin.copy:
        content: "{{ pim_ssh_access.stdout | from_json | combine({'host': inventory_hostname}) | to_json }}"
        dest: "{{ pim_ssh_standing }}"
        mode: "0600"
      delegate_to: localhost
      become: false

- name: Write host.yaml
  when: pim_ssh_settings is file
  block:
    - name: Make its directory
      ansible.builtin.file:
        path: /etc/pim-ssh
        state: directory
        mode: "0755"

    - name: Copy it
      ansible.builtin.copy:
        src: "{{ pim_ssh_settings }}"
        dest: /etc/pim-ssh/host.yaml
        mode: "0644"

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
      ansible.builtin.shell: trap 'rm /run/pim-ssh.token' EXIT; pim-hostd enrol /run/pim-ssh.token
      changed_when: true

# This is the last task: after enforce, Ansible's own sudo needs a grant.
- name: Observe or enforce
  ansible.builtin.shell: systemctl enable --now pim-hostd.socket pim-hostd.service && pim-hostd {{ pim_ssh_mode }}
  when: pim_ssh_mode not in ['keep', pim_ssh_state.stdout]
  changed_when: true
