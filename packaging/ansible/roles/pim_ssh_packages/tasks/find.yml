# A machine may have both dpkg and rpm. This chooses as pim-hostd does, by the tool that writes the PAM stacks.
- name: Detect the package format and the architecture
  ansible.builtin.shell: |
    if [ ! -e /usr/sbin/pam-auth-update ] && [ -e /usr/bin/rpm ]; then echo rpm; uname -m
    elif [ -e /usr/bin/dpkg ]; then echo deb; dpkg --print-architecture
    else echo "this machine has neither dpkg nor rpm, and pim-ssh has no other packages" >&2; exit 1
    fi
  register: pim_ssh_system
  changed_when: false
  check_mode: false
