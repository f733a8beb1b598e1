// Package login implements pim-ssh login, which connects this computer to a deployment and logs the user in through
// their browser, with an OIDC token that is bound to an SSH key. It also implements pim-ssh login --check,
// account logout and policy add-sso. It hands pim-ssh login CODE to package invitation. CI jobs log in through
// package sso.
//
// A token is saved only after broker/client has verified it. Access tokens and refresh tokens are never stored.
//
// Read login.go first, then codeflow.go.
package login
