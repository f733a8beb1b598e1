// Package alert finds unusual use in the record. It is a pure function: the same events give every broker the same
// alerts with the same ids. It decides no access; the leader proposes what a role does about an alert.
//
// Read detector.go first. The rules are in requests.go, hosts.go, deployment.go and hourly.go, their defaults in
// broker/policy/alerts.go, and their description in pim-ssh-alerts(7).
package alert
