// Package simulate runs scenarios against a policy before it is signed, for `pim-ssh policy test`. A scenario says who
// requests which role, when, who approves it, and what the result should be.
//
// The package runs the real access rules. It replaces the keys of users and identity providers with temporary keys,
// signs the policy, host enrolments, tokens, requests and approvals with them, and lets package broker decide as
// brokers and hosts would. It cannot simulate TOTP codes, hooks or budget already spent, and lists those in
// Result.NotSimulated. It never reads YAML, the clock or the network, and no files except the time zone database. The
// temporary keys are not secret, but the requests and approvals name the simulated deployment, so a real one refuses
// them.
//
// Read simulate.go first, then deployment.go.
package simulate
