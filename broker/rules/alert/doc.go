// Package alert detects unusual activity in the audit log. It is deterministic: Detectors of the same release that
// observe the same log from its first event, up to the same time, raise the same alerts with the same IDs. A broker
// that had to continue without the archived events and without a saved Detector may raise different ones (see
// Detector.Restart). The package itself never changes anyone's access. If a role has an on_alert action, the Raft
// leader proposes that action.
//
// An alert's text is written once, when the alert is raised, and is then saved and copied between brokers of different
// releases. New code must therefore not match on the text. Add a field to Alert instead, such as Drill. (Alert.IsDrill
// also checks the text, because release 0.3.0 lacked that field.)
//
// Read detector.go first. The rules are in requests.go, hosts.go, deployment.go and hourly.go, their defaults in
// package policy, and their description in pim-ssh-alerts(7). cause.go joins the reports of many hosts into one alert.
package alert
