// Package requests has the commands about requests and grants, in files such as request.go, decide.go (approve, deny)
// and end.go (withdraw, return, revoke). The pages use its cards, checks and steps, so that they show and sign what the
// commands do.
package requests
