package statement

import (
	"errors"
	"strings"
)

// Removal is an operator's statement that removes a machine from the deployment. It names the machine by its identity
// key, so it does not apply to a later machine with the same name.
type Removal struct {
	Head     `json:",embed"`
	Name     HostName `json:"name"`
	Identity Key      `json:"identity"` // the identity key with which the machine enrolled
	Why      string   `json:"why"`      // 1–1000 bytes of UTF-8
}

func (Removal) kind() Kind { return KindRemoval }

func (r Removal) check() error {
	if strings.Trim(r.Why, " ") == "" {
		return errors.New("a reason is required: give one with --why")
	}
	return firstError(
		r.Head.check(KindRemoval, byPerson),
		checkParses("name", r.Name, ParseHostName),
		checkParses("identity", r.Identity, ForHost.Parse),
		inField("why", CheckText(r.Why, MaxReason)),
	)
}
