// Package totp is pim-ssh totp, which enrols, shows and resets the codes of an authenticator app. It also asks for a
// code where a role wants one with a request or an approval.
//
// Brokers check codes; this package only says early why they would take none. A new secret is shown on the terminal and
// nowhere else.
//
// Read code.go first.
package totp
