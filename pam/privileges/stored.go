package privileges

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
)

// A saved snapshot has no JSON field for a file's mode and owner (State.Access). Release 0.3.0 refuses snapshots with
// unknown fields, and a host may be downgraded to it while grants are open. Instead, State.Detail starts with text such
// as "mode 0644 of 1000:1000". Only this file writes and parses that text, and its format must not change.

// For the same reason, these facts are stored in fields that older releases know, in a form that they ignore.
const (
	// knowsContainers is a key of Snapshot.States in scans from 0.7.0 on. Its State has no Mark, so it is never a change.
	knowsContainers = "knows containers"
	// searchOnly ends a directory in Snapshot.Skipped that the search for programs did not finish. The watched paths
	// below it were read.
	searchOnly = "/"
	// scanStopped begins the line of Snapshot.LeftOut about a scan that reached a limit.
	scanStopped = "the scan stopped"
)

// String returns the mode and the owner in words. It leaves out root as the owner.
func (a Access) String() string {
	text := fmt.Sprintf("mode %04o", a.Mode)
	if a.UID != 0 || a.GID != 0 {
		text += fmt.Sprintf(" of %d:%d", a.UID, a.GID)
	}
	return text
}

func parseAccess(detail string) (a Access) {
	n, _ := fmt.Sscanf(detail, "mode %o of %d:%d", &a.Mode, &a.UID, &a.GID) // for root's files, the text ends after the mode
	a.IsKnown = n > 0
	return a
}

// UnmarshalJSONFrom reads a stored state, and restores its Access.
func (e *State) UnmarshalJSONFrom(from *jsontext.Decoder) error {
	type stored State
	err := json.UnmarshalDecode(from, (*stored)(e))
	e.Access = parseAccess(e.Detail)
	return err
}
