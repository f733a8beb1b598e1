# Ends the run for all machines if one of them has a mistake, and names each mistake once. It takes, for each machine,
#   pim_ssh_mistakes  what the calling role found
#   pim_ssh_new_name  the name that this run gives the machine, or ''
#   pim_ssh_writes    the file that this run writes on the machine that runs Ansible, or ''
# and pim_ssh_name_variable, the variable that sets such a name.
- name: Collect this machine's name and errors
  ansible.builtin.set_fact:
    pim_ssh_noted_name: "{{ pim_ssh_new_name }}"
    pim_ssh_noted_mistakes: "{{ pim_ssh_mistakes + [misplaced] if pim_ssh_writes and pim_ssh_writes | realpath is match(read_as_hosts) else pim_ssh_mistakes }}"
  vars:
    # Ansible leaves out names that begin with a dot.
    read_as_hosts: "({{ ansible_inventory_sources | map('realpath') | map('regex_escape') | join('|') }})(/[^./][^/]*)+$"
    misplaced: >-
      {{ pim_ssh_writes | dirname }} is part of the inventory, so Ansible would read what the roles write there as
      hosts; set pim_ssh_files to another directory

- name: Fail on inventory errors and missing packages
  ansible.builtin.assert:
    that: not mistakes
    fail_msg: "{{ mistakes + ['the run ends here for all machines; to leave some out, use --limit'] }}"
    quiet: true
  run_once: true
  vars:
    mistakes: >-
      {%- set found = ansible_play_batch | map('extract', hostvars, 'pim_ssh_noted_mistakes') | select('defined') | flatten | unique | list -%}
      {%- set named = {} -%}
      {%- for machine in ansible_play_batch -%}
      {%-   set _ = named.setdefault(hostvars[machine].pim_ssh_noted_name | default(''), []).append(machine) -%}
      {%- endfor -%}
      {%- for name, machines in named.items() if name and machines | length > 1 -%}
      {%-   set _ = found.append(machines | join(' and ') ~ ' would share the name ' ~ name ~ '; give each its own in ' ~ pim_ssh_name_variable) -%}
      {%- endfor -%}
      {{ found }}
