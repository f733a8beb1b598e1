# Both are directories on the machine that runs Ansible.
pim_ssh_files: "{{ inventory_dir }}"
pim_ssh_packages: "{{ pim_ssh_files }}"
