package policy

import (
	"bytes"
	"fmt"
)

// RulesFor returns the rules version (see package feature) that the brokers must have reached before they accept a
// policy in the given format version. Rules version 9 brought no new format.
func RulesFor(version int) int {
	if version >= 8 {
		return version + 2
	}
	return version + 1
}

// MinVersion returns the oldest policy format version that supports every field that the document uses. A revision
// raises an existing deployment's version only that far, so that older brokers and hosts can keep reading the policy.
func (d *Document) MinVersion() int {
	c := newChecker(d)
	c.checkRules()
	return c.minVersion
}

// VersionOf returns the format version stated in a payload, even one that this build cannot read, or 0 if there is
// none. It verifies nothing.
func VersionOf(payload []byte) (version int) {
	if _, err := fmt.Fscanf(bytes.NewReader(payload), `{"v":%d,`, &version); err != nil {
		return 0
	}
	return version
}

// CanLabelHosts reports whether the document's format version supports HostLabels. If not, no earlier revision had host
// labels either.
func (d *Document) CanLabelHosts() bool { return d.V >= hostLabelsVersion }

// HasSSO reports whether users can log in at one of the issuers.
func (d *Document) HasSSO() bool {
	for _, issuer := range d.Issuers {
		if issuer.Client != "" {
			return true
		}
	}
	return false
}
