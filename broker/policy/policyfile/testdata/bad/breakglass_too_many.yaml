version: 1
people:
  alice: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDmrtdEvDNK8qeHW20laJXJNFRXlVjs39H9pxaq+QZ1H"]}
  bob: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPUUcjXsf2+/B35btz21Pme8wWDRfLNFo81vlue1KSKz"]}
  carol: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFjY8mdv51BrJWviIaVm+1WxqZmp7XFMlSghKjx5D+XJ"]}
groups:
  approvers: [bob, carol]
stewards:
  threshold: 1
  people: [carol]
operators: [carol]
auditors: [carol]
brokers:
  b1:
    address: b1:7443
    identity: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAID0hKbg0g0EMi70ck3E/O5Wxb4E8Mp2AWWtRURFeza1I
    ca: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIO1yTVYB3Y7hENZtUHJqQ61fepmZL1bXElbmYF807wPR
    log: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEvQUuRAkT36AJgTuhBqYJcnVD9LEsXBldab8Qzi8HLP
breakglass:
  needed: 2
  custodians:
    c0: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPIpJtnhIrlGgDZnY8OwHBGD+T9vDnumiB2xj/EiadoK
    c1: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIH4qQRL3Fbn48ZEdBtBf9HYt7gFcXRR+7n7vGVdSiceb
    c2: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJfklY38JaiqZDcmS4pSWrBBQjnIi1b84m1RrfEz+TVY
    c3: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPH9IG6uF4Yx8e/XGxbzC99Gpv/QFWSIv3AvbKu+2R86
    c4: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFxo8knRFPhD+fxPLF7vDjE9P7iP64sKDXydXRkCc5id
    c5: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICCFvUtq2p3atV6b8B3EIqvUKaj2Eds+8vyy3YCipuaF
    c6: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMOJ6tEQcddbgY9ekdEPwb5eJLwnyEezgPFuJtQgqRD
    c7: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICqqTcCQ2b+5lTfDKVcilDaMlYIWawoUayrqh9Mgqrj4
    c8: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIB4eLkQFjRY5YrqNzbc/Ixk6oeGFKnRnruPotRLY+qoL
    c9: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIETSJgZ+PlbAXkgc3+pyU+lKqwxQZS2kmmOJ7Sj3okRf
    c10: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKgQl9BY+ZZ31v3JA2VN3NkuG5+upZ7c/X/QE/E5+e+J
    c11: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOIMU/TqurwfIGxlqGWfgzLSeUItFemcwD5NNowQ+LSV
    c12: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIMcXRSP4A0V7kbVt+T4FmfTMmkD2ie2Eyeg5iIYST/An
    c13: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIG/ya4jxnuCngecuSByu+M/12jNHASH7KIfbxM63mOl6
    c14: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAID034JxGJJePzGWZxsUK+hc6HaDZ6QgECUSkiBOhdeOd
    c15: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAII3NbmhP4VLI2BPy/gUtP8H2aysUqe9IQl/JrU9Q9RRZ
    c16: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILwaQPBDR4GC6YzgCuMAtq3zhhXFcV3X2mWmveNyz58W
roles:
  db-admin:
    hosts: {labels: {tier: db}}
    accounts: [postgres]
    sudo:
      - as: root
        commands: ["/usr/bin/systemctl restart postgresql"]
    eligible: [alice]
    approvals: {count: 1, from: [approvers]}
    longest: 4h
    default: 1h
# want: policy.yaml:21:3: breakglass.custodians: has 17 custodians, but the limit is 16, because sshd limits how many keys one login may try
