// Package firstrun implements pim-ssh init, which creates a deployment on a broker that waits for its first policy.
//
// It takes the broker's keys only if they match the line that the broker printed, and never takes a policy from the
// network. It replaces no key and no policy.yaml. Every step can be repeated, so an interrupted command continues.
//
// Read init.go first.
package firstrun
