// Package issuertest runs identity providers inside a test's process, over TLS: an OpenID provider for users, built on
// zitadel/oidc with an in-memory directory, a mock that serves the documents of a given vendor, and a stand-in for the
// token service of GitHub Actions.
//
// It is for tests, and no program links it. Read provider.go first, then server.go.
package issuertest
