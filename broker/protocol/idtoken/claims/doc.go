// Package claims decides what an identity provider's token proves: which user or CI job holds a key, in which groups, with
// or without MFA, and until when.
//
// It is trusted code, and pure: the caller supplies the provider's keys, which package issuer fetches. Package idtoken
// checks a token's signature. Read verify.go first; the rules for each claim are in read.go.
package claims
