// Package policy is pim-ssh policy: it writes a policy.yaml to start from, checks, compares and tries one, signs it as
// the next revision, to a file or into the other stewards' inbox, and publishes and shows revisions.
//
// It decides nothing about access: broker/policy has the rules, and broker/policy/policyfile reads the file. It signs
// only what it has shown.
//
// It sits above cmd/pim-ssh/cli and below cmd/pim-ssh. Read policy.go first, then sign.go.
package policy
