// Package groups adds a person's account to the Unix groups of a grant, and removes it again.
//
// A file for systemd's userdb in /run makes the account a member. At the end two shell scripts remove the file and
// kill every process that still has the group. systemd's timers run the same scripts, so the membership ends even
// when none of our programs runs. The package refuses groups that this machine cannot give safely. It never decides
// which groups a grant has: policy does.
//
// Read groups.go first, then end.go.
package groups
