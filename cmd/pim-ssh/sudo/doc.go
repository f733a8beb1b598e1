// Package sudo implements pim-ssh sudo, which runs on a host and needs no key there. It asks the host's agent whether
// a command may run, shows the code that the user confirms on their workstation, and executes sudo once the request is
// granted.
//
// It never decides anything: the agent does, and sudo checks with the agent again. It accepts answers only from an
// agent that runs as root. Read sudo.go first.
package sudo
