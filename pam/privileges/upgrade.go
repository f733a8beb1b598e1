package privileges

import (
	"path/filepath"
	"slices"
	"strings"
)

// predatesContainers reports whether a release before 0.7.0 took the snapshot.
func (p Snapshot) predatesContainers() bool { return p.States[knowsContainers].Kind == "" }

// isOfUpgrade reports whether a file may seem added or removed only because the earlier snapshot predates containers.
// Such a scan searched their stores, did not watch their configuration, and did not record where it stopped.
func (c Change) isOfUpgrade(earlier Snapshot) bool {
	if c.After.Mark == "" {
		return (c.Before.Kind != "program" && slices.Contains(searchedKinds, c.Before.Kind)) ||
			isBelow(c.Subject, "/run/systemd/transient")
	}
	if c.Before.Mark != "" {
		return false
	}
	if slices.Contains(searchedKinds, c.After.Kind) {
		return c.After.Kind != "program" && earlier.Stopped() != "" // root's search path came first
	}
	return strings.Contains(c.Subject, "/"+homeQuadlets) ||
		slices.ContainsFunc(slices.Concat(containerUnits, containerSettings), func(pattern string) bool {
			parts := strings.Split(c.Subject, "/")
			match, _ := filepath.Match(pattern, strings.Join(parts[:min(len(parts), strings.Count(pattern, "/")+1)], "/"))
			return match
		})
}
