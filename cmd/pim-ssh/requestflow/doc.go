// Package requestflow has the steps in the life of a request: drafting and signing it, waiting for the grant, the
// inbox, approving, denying, reviewing and ending it. The commands, the web UI and the mobile approval server call the
// same checks. Package requestview decides how a request is shown.
//
// The brokers and hosts decide whether access is granted. Most checks in this package report early what they would
// refuse. A few also catch likely mistakes, such as a host name that looks mistyped, or a second extension for the same
// time.
//
// Read request.go first. It combines the steps of draft.go and submit.go with the prompts and messages of prompt.go and
// print.go. Then read decide.go (approve, deny) and end.go (cancel, revoke).
package requestflow
