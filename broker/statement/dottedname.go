package statement

import "strings"

// IsDotted reports whether p is a non-SSO user name with a dot, such as mallory.smith. Releases before 0.4.0 refuse
// every policy and signed message with such a name. The names of SSO users have always allowed dots.
func (p Person) IsDotted() bool { return strings.Contains(string(p), ".") && !p.FromDirectory() }
