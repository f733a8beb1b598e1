package statement

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file validates the reports of break-glass sessions ("entries"): logins without a grant, either with the
// custodians' keys or at the console. These reports require rules version 5. A host keeps them on disk until a broker
// says that this version is in force.

// maxEntered limits the length of Report.Items in a HostEntered report, because brokers must keep those items until
// somebody has reviewed the break-glass session.
const maxEntered = 20

// Prefixes of the items in break-glass reports. Brokers of every release refuse other prefixes, so the text must not
// change.
const (
	ItemCustodian = "custodian: " // in HostEntered: "custodian: NAME: FINGERPRINT" for each key used to log in
	ItemTTY       = "tty: "       // precedes the terminal of a root login, in a HostEntered report
	ItemRecording = "recording: " // in HostLeft: "recording: PATH: HASH" for each of sudo's recordings
	ItemMissing   = "missing: "   // in HostEntered or HostLeft: says what is missing, such as a deleted recording
)

// The values of Report.Service in break-glass reports. The agent uses serviceAgent to report a drill, or that the file
// in which the host noted a break-glass session is missing or corrupt.
const (
	serviceSSH     = "sshd"
	serviceConsole = "login"
	serviceAgent   = "pim-hostd"
)

// Entry reports whether this kind of report is about a break-glass session or a drill.
func (w ReportWhat) Entry() bool { return w == HostEntered || w == HostLeft || w == HostDrilled }

// Custodian identifies a key that was used for a break-glass login, and its holder.
type Custodian struct {
	Name        string `json:"name"` // the custodian's name in the policy
	Fingerprint string `json:"key"`  // SHA256:…
}

// Custodians returns the custodians whose keys were used for a break-glass login, in the order in which sshd accepted
// the keys. It returns nil unless r is a HostEntered report.
func (r Report) Custodians() []Custodian {
	var all []Custodian
	for _, item := range r.Items {
		if text, is := strings.CutPrefix(item, ItemCustodian); is && r.What == HostEntered {
			name, fingerprint, _ := strings.Cut(text, ": ")
			all = append(all, Custodian{name, fingerprint})
		}
	}
	return all
}

// checkBreakglassSession checks the fields of reports about break-glass sessions and drills.
func (r Report) checkBreakglassSession() error {
	if !r.What.Entry() {
		return nil
	}
	if r.Grant != "" {
		return fmt.Errorf("%s: must not name a grant", r.What)
	}
	if r.What == HostDrilled {
		if r.Service != serviceAgent || r.Account != "" || r.Session != "" {
			return errors.New("drilled: the service must be pim-hostd, with no account or session")
		}
		return nil
	}

	if number, is := strings.CutPrefix(r.Session, "e-"); !is || !matches(number, digits[1:], digits, 18) {
		return fmt.Errorf("%s: session %.80q: expected e- followed by a positive number", r.What, r.Session)
	}

	allowed, err := r.breakglassItems()
	if err != nil {
		return err
	}
	for i, item := range r.Items {
		if err := checkBreakglassItem(item, allowed); err != nil {
			return fmt.Errorf("%s: items: %.80q: %w", r.What, item, err)
		}
		if slices.Contains(r.Items[:i], item) {
			return fmt.Errorf("%s: items: %.80q is given twice", r.What, item)
		}
	}
	return nil
}

// breakglassItems returns the prefixes, such as ItemCustodian, that are allowed in r.Items. They depend on the kind of
// login, which r.Service and r.Account identify.
func (r Report) breakglassItems() ([]string, error) {
	if r.What == HostEntered && (len(r.Items) == 0 || len(r.Items) > maxEntered) {
		return nil, fmt.Errorf("entered: has %d items, but 1 to %d are required", len(r.Items), maxEntered)
	}

	var entered string
	switch {
	case r.Service == serviceSSH && r.Account == "breakglass":
		entered = ItemCustodian
	case r.Service == serviceConsole && r.Account == "root":
		entered = ItemTTY
	case r.Service == serviceAgent && r.Account == "" && r.What == HostEntered:
		return []string{ItemMissing}, nil
	default:
		return nil, fmt.Errorf("%s: %.40q as %.40q: expected sshd as breakglass, login as root, or pim-hostd for a gap",
			r.What, r.Service, r.Account)
	}

	if r.What == HostLeft {
		return []string{ItemRecording, ItemMissing}, nil
	}
	return []string{entered, ItemMissing}, nil
}

func checkBreakglassItem(item string, allowed []string) error {
	at := slices.IndexFunc(allowed, func(kind string) bool {
		return strings.HasPrefix(item, kind) && len(item) > len(kind)
	})
	if at < 0 {
		return fmt.Errorf("must start with one of %q", allowed)
	}

	text := item[len(allowed[at]):]
	switch allowed[at] {
	case ItemCustodian:
		name, fingerprint, _ := strings.Cut(text, ": ")
		hash, is := strings.CutPrefix(fingerprint, "SHA256:")
		if _, err := ParsePerson(name); err != nil || !is || len(hash) != 43 || !only(hash, versionLetters+"+/") {
			return errors.New("expected a custodian's name and the key's fingerprint (SHA256:…)")
		}
	case ItemRecording:
		path, hash, found := strings.CutLast(text, ": ")
		if !found || path == "" {
			return errors.New("expected a path and a hash")
		}
		_, err := ParseHash(hash)
		return err
	}
	return nil
}
