// Package exposure works out what a compromised identity provider, mobile approval server or operator key could do under
// a policy.
//
// It only informs: package policyfile turns its results into the sentences of pim-ssh policy check, and package lint
// into warnings. It assumes the worst about the brokers, so it ignores what only they check, such as TOTP codes, hours,
// networks and hooks. policy.Document.Exposure is a different thing: the released rule that decides which roles need
// trusts, which must never change.
//
// Package brokertest/differential compares every result with a search that holds the compromised keys.
package exposure
