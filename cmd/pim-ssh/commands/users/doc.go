// Package users implements pim-ssh user, which lists, shows, adds and removes users. It also implements pim-ssh account
// whoami and policy prune.
//
// Package invitation does the work of user add, package userview describes a user, and package policyedit signs and
// publishes each change.
//
// Read command.go first, then add.go and remove.go.
package users
