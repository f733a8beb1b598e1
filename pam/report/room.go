package report

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/spool"
)

// At most MaxWaiting reports wait for a broker. When there are more, reports of what started, ran or was refused are
// dropped first. Reports of ends stay: those of the closed sessions of one grant are merged into one
// report that has their number.

var errNoRoom = errors.New("no room for more reports")

// isKept reports whether a report is not dropped, and others are dropped to make room for it.
func isKept(what statement.ReportWhat) bool {
	switch what {
	case statement.SessionOpened, statement.SessionRefused, statement.CommandRan, statement.CommandRequested:
		return false
	default:
		return true
	}
}

// keptFactor times MaxWaiting is how many reports may wait when none of them can be dropped or merged. Beyond that only
// entries without a grant are still written: custodians and root make those by hand.
const keptFactor = 4

// dropAtOnce is how many reports are dropped at a time: each search reads the whole directory.
const dropAtOnce = 256

// checkRoom makes room for one more report, or refuses it. The first refused report still uses a number, so that
// brokers see a gap, and only that one is logged. The caller holds the spool's lock.
func (r *Reporter) checkRoom(what statement.ReportWhat) error {
	if r.Count < r.MaxWaiting {
		r.full = false
		return nil
	}
	if !r.full {
		r.log.Error("reports are dropped: as many as this host keeps wait for a broker", "waiting", r.Count)
	}
	logged := r.full
	r.full = true
	switch {
	case isKept(what) && r.Count < keptFactor*r.MaxWaiting:
		return r.makeRoom()
	case what == statement.HostEntered, what == statement.HostLeft:
		return nil
	case logged && !isKept(what):
		return errNoRoom
	}
	_, err := r.files.NextSequence(1)
	return errors.Join(errNoRoom, err)
}

// HasRoom reports whether one more report may wait without another being dropped.
func (r *Reporter) HasRoom() bool {
	r.files.Lock()
	defer r.files.Unlock()
	return r.Count < r.MaxWaiting
}

// skipNumber leaves a number out, so that brokers see that a report is missing.
func (r *Reporter) skipNumber() error {
	r.files.Lock()
	defer r.files.Unlock()
	_, err := r.files.NextSequence(1)
	return err
}

// makeRoom drops the oldest reports that may be dropped. If there are none, it merges those of closed sessions.
func (r *Reporter) makeRoom() error {
	names, err := r.files.List(spool.ReportDir)
	if err != nil {
		return err
	}
	gone := 0
	for _, name := range names {
		if gone == dropAtOnce {
			break
		}
		if f := file(name); f.has(markKept) || f.has(markOvertaking) {
			continue
		}
		if err := atomicfile.Remove(r.files.Path(spool.ReportDir, name)); err != nil {
			return err
		}
		gone++
	}
	r.Count = len(names) - gone
	if gone > 0 {
		return nil
	}
	return r.mergeClosed(names)
}

// closedSessions collects the reports about closed sessions of one grant.
type closedSessions struct {
	last  statement.Report
	first statement.Time
	count int
	names []string
}

// mergeClosed replaces the reports about closed sessions of each grant by one report. It writes that report before it
// removes the others.
func (r *Reporter) mergeClosed(names []string) error {
	byGrant := map[string]*closedSessions{}
	for _, name := range names {
		report, err := r.Read(name)
		if err != nil || report.What != statement.SessionClosed || report.Grant == "" {
			continue
		}
		c := byGrant[report.Grant]
		if c == nil {
			c = &closedSessions{first: report.At}
			byGrant[report.Grant] = c
		}
		c.last, c.names = report, append(c.names, name)
		c.count += MergedCount(report.Why)
	}
	for _, grant := range slices.Sorted(maps.Keys(byGrant)) {
		if err := r.mergeClosedOf(*byGrant[grant]); err != nil {
			return err
		}
	}
	return nil
}

// mergedWhy is the text of a report that replaces several.
const mergedWhy = "%d sessions of this grant closed, the first reported at %s: no broker took reports"

// MergedCount is how many closed sessions a report stands for.
func MergedCount(why string) int {
	count := 0
	if _, err := fmt.Sscanf(why, "%d sessions of this grant closed", &count); err != nil {
		return 1
	}
	return max(1, count)
}

func (r *Reporter) mergeClosedOf(c closedSessions) error {
	if len(c.names) < 2 {
		return nil
	}
	head, err := r.host.NewHead(statement.KindReport, Life)
	if err != nil {
		return err
	}
	c.last.Why = fmt.Sprintf(mergedWhy, c.count, c.first)
	if err := r.write(c.last, head); err != nil {
		return err
	}
	for _, name := range c.names {
		if err := atomicfile.Remove(r.files.Path(spool.ReportDir, name)); err != nil {
			return err
		}
		r.Count--
	}
	return nil
}

// Read reads a report of this host from the spool.
func (r *Reporter) Read(name string) (statement.Report, error) {
	proof, err := r.files.ReadProof(spool.ReportDir, name)
	if err != nil {
		return statement.Report{}, err
	}
	opened, err := statement.Open(proof)
	if err != nil {
		return statement.Report{}, err
	}
	report, ok := opened.Body.(statement.Report)
	if !ok {
		return statement.Report{}, errors.New("not a report")
	}
	return report, nil
}
