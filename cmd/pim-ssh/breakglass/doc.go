// Package breakglass is pim-ssh breakglass: the way into hosts when nothing else works, with the keys of several
// custodians together. It makes their keys, writes the kit and the page that they need, opens a host with them, and
// proves in a drill that this works.
//
// It needs no broker, and it drives stock ssh with the same files as the printed page, so that a drill proves the page
// too. sshd on the host decides whether the keys are enough.
//
// Read kit.go first, then agent.go.
package breakglass
