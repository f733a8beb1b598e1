// Package oracle is a second, deliberately simple implementation of the rules for requests, written from policy.yaml(5)
// for use in tests. Names are strings, times are seconds, and it uses brute force where the real code computes.
//
// Tests compare the real code with it on single requests under random policies, on random histories step by step, and
// on what users and hosts observed in clusters with injected faults. It shares no code with the real implementation,
// and no program links it.
//
// Read policy.go for what one policy allows, then request.go and step.go for the life of a request.
package oracle
