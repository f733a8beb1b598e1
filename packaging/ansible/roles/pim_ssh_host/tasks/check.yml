# Stops a host that cannot enforce. Exit code 127 is from a host without the package.
- name: Run pim-hostd check
  ansible.builtin.shell: pim-hostd check -o json
  register: pim_ssh_check
  changed_when: false
  failed_when: not (pim_ssh_check.stdout.startswith('{') or pim_ssh_check.rc == 127 and ansible_check_mode)
  check_mode: false

- name: Warn that the host was not checked
  ansible.builtin.debug:
    msg: whether this host can enforce is unknown until pim-ssh-host is installed
  when: pim_ssh_check.rc > 1

- when: pim_ssh_check.rc <= 1
  vars:
    verdict: "{{ pim_ssh_check.stdout | from_json }}"
  block:
    - name: Show what enforce would change
      ansible.builtin.debug:
        msg: "{{ verdict.changes | map(attribute='where') | zip(verdict.changes | map(attribute='what')) | map('join', ': ') | list }}"
      when: ansible_check_mode and verdict.changes | length > 0

    - name: Show what would still not work after enforce
      ansible.builtin.debug:
        var: verdict.warnings
      when: verdict.warnings | length > 0

    - name: Stop a host that cannot enforce
      ansible.builtin.fail:
        msg: "{{ ['this host cannot enforce as it is'] + verdict.findings }}"
      when: not verdict.can_enforce
