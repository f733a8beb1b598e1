# Installs the packages that pim_ssh_install names, from the directory pim_ssh_packages.
- name: Check that there is one file of each package
  ansible.builtin.assert:
    that: query('fileglob', pim_ssh_packages ~ '/' ~ item ~ '_*.deb') | length == 1
    fail_msg: "{{ pim_ssh_packages }} must have exactly one {{ item }}_*.deb; make package builds it"
    quiet: true
  loop: "{{ pim_ssh_install }}"

- name: Copy the packages
  ansible.builtin.copy:
    src: "{{ lookup('fileglob', pim_ssh_packages ~ '/' ~ item ~ '_*.deb') }}"
    dest: /var/cache/{{ item }}.deb
    mode: "0644"
  loop: "{{ pim_ssh_install }}"

- name: Install the packages
  ansible.builtin.apt:
    deb: /var/cache/{{ item }}.deb
  loop: "{{ pim_ssh_install }}"
