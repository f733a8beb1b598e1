// Package issuertest runs the issuers of tokens in a test's process, over TLS: an OpenID provider for people, which is
// zitadel/oidc with a directory in memory, and the token service of GitHub Actions.
//
// It verifies no token, and no program links it. Read provider.go first, then server.go.
package issuertest
