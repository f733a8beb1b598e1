// Package ssh implements the commands that let users connect to hosts with a grant: pim-ssh access ssh and access cert,
// and the two commands that ssh itself runs, pim-ssh match and pim-ssh known-hosts (hooks.go).
//
// It has their flags, help and completion. Package openssh does the work.
package ssh
