// Package requests implements the commands that request, approve, inspect and end access: request, extend, cancel,
// status, inbox, show, approve, deny, revoke, explain and their relatives. The web and mobile pages reuse its cards,
// checks and steps, so they show and sign exactly what the commands do.
//
// It never grants anything. Its checks only report early what the brokers and hosts would refuse, and whatever it
// cannot verify by a signature is marked as unverified.
//
// Read request.go first, then decide.go (approve, deny) and end.go (cancel, revoke).
package requests
