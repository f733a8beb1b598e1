// Package model says who may do what, on which host and until when. It is a second, deliberately simple statement of
// the whole policy (version 6), which tests compare with the product. It follows the manual, above all policy.yaml(5)
// and dev/formats.md, imports only the standard library, and uses brute force where the product computes.
//
// The model reads the same JSON payloads as the product, but verifies no signature: whoever made a signature tells it
// the truth about it (see Signature). It also leaves syntax and size limits to the product. So if the product refuses a
// payload as malformed, or a policy as invalid, while the model accepts it, the two do not disagree.
//
// Read the files in this order:
//
//	reason.go     the names of refusals and of the ways in
//	message.go    signed messages, and what is known about their signatures
//	policy.go     one revision of the policy
//	chain.go      which revision may follow which, and after what delay
//	removals.go   which revisions need not wait
//	identity.go   who signed a message: a listed user, an SSO user or a CI job
//	request.go    what a role demands of a request
//	approvals.go  which approvals count, and when the quorum is complete
//	grant.go      the window, and what it allows on a host
//	admin.go      host tokens, pools, blocks, restores and removals
//	hostview.go   what a host has been shown by brokers that may lie
//	search.go     the most that such brokers can get from that host
//
// fields_test.go lists every field of the product's policy and messages that the model does not read, with the reason
// why it cannot give access.
package model
