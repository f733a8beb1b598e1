package broker

import (
	"fmt"
	"strings"
)

// A grant's certificate principal, systemd unit and sudoers file are all named after its Stem.

// Principal returns the one principal that the grant's certificates have.
func (s Stem) Principal() string { return unitPrefix + string(s) }

// Unit returns the name of the systemd unit that holds the grant's processes.
func (s Stem) Unit() string { return unitPrefix + string(s) + unitSuffix }

// SudoersFile returns the grant's file name in /run/pim-ssh/sudoers.d.
func (s Stem) SudoersFile() string { return grantPrefix + string(s) }

// ParsePrincipal reads a certificate principal, "pim-g-" and a stem.
func ParsePrincipal(s string) (Stem, error) { return cutID(s, unitPrefix) }

// ParseUnit extracts the Stem from a systemd unit name of the form pim-g-STEM.service.
func ParseUnit(s string) (Stem, error) {
	principal, ok := strings.CutSuffix(s, unitSuffix)
	if !ok {
		return "", fmt.Errorf("unit %.60q: expected %s<stem>%s", s, unitPrefix, unitSuffix)
	}
	return cutID(principal, unitPrefix)
}
