version: 1
people: {alice: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDmrtdEvDNK8qeHW20laJXJNFRXlVjs39H9pxaq+QZ1H"]}}
stewards: {threshold: 1, people: [alice]}
operators: [alice]
auditors: [alice]
brokers: {b1: {address: "b1:7443", identity: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAID0hKbg0g0EMi70ck3E/O5Wxb4E8Mp2AWWtRURFeza1I", ca: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIO1yTVYB3Y7hENZtUHJqQ61fepmZL1bXElbmYF807wPR", log: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ4emV8W7Puvs+KLsTPV36eAVgW7JWUwNVDEpC7LbPKe"}}
