// Package policy implements pim-ssh policy. Its commands create, edit, check, compare and test a policy.yaml, sign it
// as the next revision (into a file or the other stewards' inbox), and publish and show revisions. The subcommand
// prune is in package users, and add-sso is in package login.
//
// It makes no access decisions: broker/policy has the rules, and broker/policyfile reads the file. Package
// policyedit shows, signs and publishes revisions.
//
// Read policy.go first, then edit.go and propose.go.
package policy
