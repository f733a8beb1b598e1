// Package login gets a provider's token that commits to an SSH key: for a person through their browser, for a job from
// its CI. It has the commands login and logout, and the diagnosis of a provider's set-up.
//
// It believes no token: broker/client verifies each as a host would, and saves it. It keeps no access or refresh token.
//
// Read login.go first, then codeflow.go; machine.go is the way of a job.
package login
