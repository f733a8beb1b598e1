// Package sudo is pim-ssh sudo, which runs on a host and needs no key there. It asks the host's agent whether a command
// may run, shows the code with which the person asks for the role on their workstation, and becomes sudo once the
// command may run.
//
// It decides nothing: the agent answers, and sudo asks it again. Only the answers of an agent that runs as root count.
package sudo
