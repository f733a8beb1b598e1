// Package exposure works out what a compromised identity provider, mobile approval server or operator key could do
// under a policy. It assumes that the brokers are compromised too, so it does not count on TOTP codes, allowed hours,
// networks or hooks, which the brokers enforce.
//
// The results are advisory: brokers and hosts do not use them to decide a request or a login. Package policyfile prints
// them for pim-ssh policy check and in the list of a revision's changes, where they also mark the changes that widen
// access. Package lint turns them into warnings. Do not confuse this package with policy.Document.Exposure. That method
// decides which roles need the "trusts" setting for the policy to be valid, so changing its results could invalidate a
// signed policy.
//
// Package brokertest/differential tests the results for each provider, approval server and operator key against a
// simulated attacker who holds the compromised keys.
package exposure
