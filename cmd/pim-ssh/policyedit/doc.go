// Package policyedit turns a change into the next revision of the policy. It edits policy.yaml, shows what changes, has
// the steward sign, and publishes the revision or sends it to the other stewards.
//
// The package shows the changes before the steward signs, except when pim-ssh policy sign runs without a prompt, as in
// a script or with --yes. That command may then show them afterwards, or omit them if --json is set. The policy's rules
// are in broker/policy, and broker/policyfile reads the file.
//
// Read edit.go first, then propose.go and sign.go.
package policyedit
