// Package simulate runs scenarios against a policy before anybody signs it: who asks for what, when, who approves, and
// what the result is. It is behind `pim-ssh policy test`.
//
// It has no rules of its own. It replaces people's and providers' keys with throw-away keys, signs the policy, the
// hosts' enrolments, tokens, requests and approvals with them, and lets package broker decide and judge these as
// brokers and hosts do. It cannot simulate codes, hooks and budgets already spent, and lists them in
// Result.NotSimulated. It never reads YAML (package policyfile does), a clock, a disk or the network. Nothing that it
// signs is valid anywhere else.
//
// Read simulate.go first, then deployment.go.
package simulate
