// Package sshd finds the SSH servers of this machine and reads their settings, without connecting to them.
//
// Only sshd knows which setting holds for a login, so settings.go asks `sshd -T`. That answers for one connection:
// config.go reads the files, and connections.go derives from them which connections are worth asking about. servers.go
// finds the servers, listen.go their addresses, and hostkeys.go their keys. The package judges nothing; doctor does.
package sshd
