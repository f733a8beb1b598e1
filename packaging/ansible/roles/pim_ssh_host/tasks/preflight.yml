# Reads the host's state, and refuses what would fail later. It changes nothing.
- name: Read whether this host is enrolled, observes or enforces
  ansible.builtin.shell: |
    if [ ! -e /var/lib/pim-ssh/host/enrolment.json ]; then echo new
    elif [ -d /var/lib/pim-ssh/enforcing ]; then echo enforce
    elif grep -qs pam_pim.so /etc/pam.d/common-account /etc/pam.d/password-auth; then echo observe
    else echo enrolled
    fi
  register: pim_ssh_state
  changed_when: false
  check_mode: false

- ansible.builtin.import_role: {name: pim_ssh_packages, tasks_from: find}
  tags: [packages]

- ansible.builtin.import_role: {name: pim_ssh_inventory, tasks_from: refuse}
  vars:
    pim_ssh_install: [pim-ssh-host, pim-ssh]
    pim_ssh_name_variable: pim_ssh_host_name
    # A token has the host's name in it, whatever its file is called.
    pim_ssh_new_name: "{{ pim_ssh_host_name if pim_ssh_state.stdout == 'new' and not pim_ssh_has_token else '' }}"
    pim_ssh_writes: "{{ pim_ssh_standing if pim_ssh_state.stdout == 'new' and pim_ssh_mode == 'keep' else '' }}"
    pim_ssh_mistakes: >-
      {{ (pim_ssh_missing if pim_ssh_system is defined else [])
      + ([bad_name] if pim_ssh_new_name and pim_ssh_new_name | string is not match(dns_name) else []) }}
    dns_name: '(?=.{1,253}$)(?!(.*\.)?[0-9]+$)((?!-)[a-z0-9-]{1,63}(?<!-)(\.(?!$)|$))+$'
    bad_name: >-
      {{ inventory_hostname }}: a host cannot be named {{ pim_ssh_host_name }}; set pim_ssh_host_name to lower-case DNS
      labels such as db1 or db1.example.org

- name: Check the mode
  ansible.builtin.assert:
    that: pim_ssh_mode in ['keep', 'observe'] or pim_ssh_mode == 'enforce' and pim_ssh_state.stdout in ['observe', 'enforce']
    fail_msg: pim_ssh_mode must be keep, observe or enforce, and a host must observe before it enforces; run with pim_ssh_mode=observe first
    quiet: true

- name: Check that there is a token
  ansible.builtin.assert:
    that: pim_ssh_has_token
    fail_msg: "{{ pim_ssh_token }} is missing; pim-ssh host token --from hosts.txt writes it"
    quiet: true
  when: pim_ssh_state.stdout == 'new' and pim_ssh_mode == 'observe'
