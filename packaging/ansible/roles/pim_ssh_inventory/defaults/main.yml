# The directory on the machine that runs Ansible where the roles read and write: the one that has the inventory, be
# that a file or a directory. Ansible reads the files in an inventory's own directory as hosts.
pim_ssh_files: >-
  {%- for source in ansible_inventory_sources if inventory_file.startswith(source ~ '/') -%}
  {{ source | dirname if loop.first else '' }}
  {%- else -%}
  {{ inventory_dir }}
  {%- endfor -%}
