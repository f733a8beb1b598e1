# Installs the packages that pim_ssh_install names, from the directory pim_ssh_packages.
- ansible.builtin.include_tasks: find.yml
  when: pim_ssh_system is not defined

- name: Check that there is one file of each package
  ansible.builtin.assert:
    that: not pim_ssh_missing
    fail_msg: "{{ pim_ssh_missing }}"
    quiet: true

- name: Copy the packages
  ansible.builtin.copy:
    src: "{{ lookup('fileglob', pim_ssh_packages ~ '/' ~ item ~ pim_ssh_suffix) }}"
    dest: /var/cache/{{ item }}.{{ pim_ssh_format }}
    mode: "0644"
  diff: false
  loop: "{{ pim_ssh_install }}"
  register: pim_ssh_copies

# Not the modules apt and dnf: they need Python's bindings on the machine, and apt's does not wait for dpkg's lock.
- name: Install the packages
  ansible.builtin.command:
    argv: "{{ ['sh', '-s', pim_ssh_format, 'list' if ansible_check_mode else 'install', pim_ssh_lock_timeout | int | string] + pim_ssh_install }}"
    stdin: "{{ lookup('file', 'install.sh') }}"
  register: pim_ssh_installed
  changed_when: pim_ssh_installed.stdout != '' or ansible_check_mode and pim_ssh_copies is changed
  check_mode: false
