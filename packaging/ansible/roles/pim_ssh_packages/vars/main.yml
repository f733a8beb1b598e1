# What follows from the answer of find.yml for the packages that pim_ssh_install names.
pim_ssh_format: "{{ pim_ssh_system.stdout_lines[0] }}"
pim_ssh_processor: "{{ pim_ssh_system.stdout_lines[1] }}"
pim_ssh_suffix: "{{ ('_*_%s.deb' if pim_ssh_format == 'deb' else '-[0-9]*.%s.rpm') | format(pim_ssh_processor) }}"
pim_ssh_missing: >-
  {%- set missing = [] -%}
  {%- for package in pim_ssh_install if query('fileglob', pim_ssh_packages ~ '/' ~ package ~ pim_ssh_suffix) | length != 1 -%}
  {%-   set _ = missing.append(pim_ssh_packages ~ ' must have exactly one ' ~ package ~ pim_ssh_suffix ~ '; make release builds it for amd64 and arm64') -%}
  {%- endfor -%}
  {{ missing }}
