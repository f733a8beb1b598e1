package summary

import (
	"regexp"
	"strings"
)

var (
	privilegeDates = regexp.MustCompile(`(; (since|seen since|used) \d{4}-\d\d-\d\d){1,2}$`)
	voidPrivilege  = regexp.MustCompile(`^(password|sudo rule): .*, void while this host enforces$`)
)

// EffectivePrivileges returns the items of a report of standing privileges that give access now, without their dates.
// It leaves out break-glass, which the policy gives.
func EffectivePrivileges(items []string) []string {
	var effective []string
	for _, item := range items {
		item = privilegeDates.ReplaceAllString(item, "")
		if !voidPrivilege.MatchString(item) && !strings.HasPrefix(item, "break-glass: ") {
			effective = append(effective, item)
		}
	}
	return effective
}
