package statement

import "fmt"

// Admin is an administrative right in pim-ssh that a role can give: operator or auditor. The zero value means neither.
type Admin string

// The admin rights that a role can give. No role can make a user a steward, because the policy must list stewards by
// name.
const (
	Operator Admin = "operator"
	Auditor  Admin = "auditor"
)

// ParseAdmin accepts "operator" and "auditor".
func ParseAdmin(s string) (Admin, error) {
	if admin := Admin(s); admin == Operator || admin == Auditor {
		return admin, nil
	}
	return "", fmt.Errorf("%.40q: expected operator or auditor", s)
}
