version: 3
people: []
stewards: 1
operators: x
auditors: {}
brokers: [b1]
roles: any
# want: policy.yaml:1:10: version is the format of this file and is always 1, whichever release or features you use: write version: 1, or leave it out
# want: policy.yaml:2:9: people must be a mapping (key: value), not a list
# want: policy.yaml:3:11: stewards must be a mapping (key: value), not a number
# want: policy.yaml:4:12: operators must be a list such as [a, b], not text
# want: policy.yaml:5:11: auditors must be a list such as [a, b], not a mapping
# want: policy.yaml:6:10: brokers must be a mapping (key: value), not a list
# want: policy.yaml:7:8: roles must be a mapping (key: value), not text
