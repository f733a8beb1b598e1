// Package oracle models what honest brokers do with a request over its life: filing, approving, denying, withdrawing,
// revoking, expiring and dropping it, who may see it, and the kind of each refusal. It also models the review of a
// break-glass session. The random walks of broker/rules/fsm and the chaos tests of cluster/clustertest compare the brokers
// with it, step by step. It is written independently of the state machine, and no program links it.
//
// It is not the model of the policy. That is broker/brokertest/model, which is the place for new settings. This package
// knows the parts of a policy that it needs for the life of a request: listed users, groups and admins, and a role's
// hosts, time limits, eligibility, quorum, fallbacks, reasons and tickets. It also knows requests for one command. Its
// requests are unsigned and its policies are Go values, so it cannot call that model.
//
// Read policy.go for what one policy allows, then request.go and step.go for the life of a request. rules8.go has what
// rules version 8 adds about extensions, hooks, blocks and restores, and rules11.go what version 11 adds about eligibility
// reviews and returning user names.
package oracle
