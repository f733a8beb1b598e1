- name: x
# want: scenarios.yaml:1:1: a scenario file must be a mapping (key: value), not a list
