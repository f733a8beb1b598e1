// Package draft turns today's access to a fleet into a policy.yaml, and a host.yaml for each host that has services.
//
// It never gives anybody more than they have on that host: what it cannot say exactly, it lists as not mapped. It reads
// no file and signs nothing. It sits below cmd/pim-ssh/policy. Read people.go first, then sudo.go, then yaml.go.
package draft
