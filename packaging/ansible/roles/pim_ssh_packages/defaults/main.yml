# The directory on the machine that runs Ansible that has the debs and rpms, such as build/ after make release.
pim_ssh_packages: "{{ pim_ssh_files }}"
# How many seconds to wait while another program holds the lock of dpkg, apt, rpm or dnf.
pim_ssh_lock_timeout: 600
