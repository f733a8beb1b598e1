package lint

import "pim-ssh/broker/policy"

// GivesRoot reports whether a role's holder can become root: by logging in as root, through a sudo rule that allows
// arbitrary commands, or through a group such as docker.
func GivesRoot(role policy.Role) bool { return givesRoot(role) != "" }
