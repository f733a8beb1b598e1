package reader

import (
	"cmp"
	"errors"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// hostScan reads one host's events in order from a start time, until its callback returns true.
type hostScan struct {
	host  statement.HostName
	since statement.Time
	take  func(event.Event) (isDone bool) // called for each report from the host, and each time the host enrols, renews or leaves

	verifies bool // take verifies the signature of each report

	next   uint64 // the index of the next event to read
	isDone bool
}

const (
	fewHosts        = 16 // up to this many hosts, separate index lookups are cheaper than one pass over the log
	eventsPerLookup = 50 // reading this many events takes about as long as one lookup
)

var errEnough = errors.New("enough events were read")

// scanHosts runs the scans to completion. horizon is the time by which most of them are expected to finish.
func (s *Selection) scanHosts(scans []*hostScan, horizon statement.Time) error {
	scans = lists.Drop(scans, func(scan *hostScan) bool { return scan.isDone })
	slices.SortStableFunc(scans, compareStarts)
	if s.index == nil || (s.indexes != nil && s.indexes.isGone) {
		return s.scanTogether(scans, 0)
	}
	// With many hosts, run the scans together in one pass over the log. Exclude a few that start before all others,
	// because they could make that pass much longer. The loop below runs those by index.
	if len(scans) > fewHosts {
		early, _ := slices.BinarySearchFunc(scans, scans[fewHosts], compareStarts)
		if err := s.scanTogether(scans[early:], horizon); err != nil {
			return err
		}
		// The scan of a silent host finishes only at the end of the log. If that is near, continue the pass.
		rest := lists.Drop(scans[early:], func(scan *hostScan) bool { return scan.isDone })
		if len(rest) > fewHosts && s.auditLog.Head.Size-rest[0].next <= uint64(eventsPerLookup*len(rest)) {
			if err := s.scanTogether(rest, 0); err != nil {
				return err
			}
		}
	}

	for _, scan := range scans {
		if err := s.scanByIndex(scan); err != nil {
			return err
		}
	}
	return nil
}

func compareStarts(a, b *hostScan) int { return cmp.Compare(a.since, b.since) }

// resumeAt returns the index at which a scan begins or continues.
func (s *Selection) resumeAt(scan *hostScan) (uint64, error) {
	if scan.next > 0 {
		return scan.next, nil
	}
	return s.firstAt(scan.since, 0)
}

// scanByIndex finishes one scan, using the index to read only that host's events.
func (s *Selection) scanByIndex(scan *hostScan) error {
	size := s.auditLog.Head.Size
	if scan.isDone || scan.next >= size {
		return nil
	}
	first, err := s.resumeAt(scan)
	if err != nil {
		return err
	}

	p, err := s.planFor(summary.Lookup{Host: scan.host, Since: scan.since, First: first, End: size})
	if err != nil {
		return err
	}
	p.start = first
	return s.feed(p, []*hostScan{scan}, 0)
}

// scanTogether runs scans in one pass over every event, from the start of the earliest scan to horizon. A zero horizon
// means no limit.
func (s *Selection) scanTogether(scans []*hostScan, horizon statement.Time) error {
	if len(scans) == 0 {
		return nil
	}
	start, err := s.resumeAt(slices.MinFunc(scans, compareStarts))
	if err != nil {
		return err
	}
	return s.feed(plan{start: start, stop: s.auditLog.Head.Size}, scans, horizon)
}

func (s *Selection) feed(p plan, scans []*hostScan, horizon statement.Time) error {
	running := runningOf(scans)

	// Verify ahead only when reading every event. With an index, each further event may cost a download.
	var isNeeded func(event.Event) bool
	if p.index == nil && scans[0].verifies {
		isNeeded = func(e event.Event) bool {
			reported, isReport := e.(*event.HostReported)
			return isReport && running[reported.Host] != nil && reported.At >= running[reported.Host].since
		}
	}

	next := p.stop
	err := s.readVerifyingAhead(p, isNeeded, func(e event.Event) error {
		running.take(e)
		if len(running) == 0 || (horizon != 0 && e.Head().At > horizon) {
			next = e.Head().Index + 1
			return errEnough
		}
		return nil
	})

	running.pauseAt(next)
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// runningScans holds the unfinished scans that share one pass over the log.
type runningScans map[statement.HostName]*hostScan

func runningOf(scans []*hostScan) runningScans {
	running := runningScans{}
	for _, scan := range scans {
		if !scan.isDone {
			running[scan.host] = scan
		}
	}
	return running
}

// take passes the next event to its host's scan.
func (r runningScans) take(e event.Event) {
	host := memberOf(e)
	if reported, is := e.(*event.HostReported); is {
		host = reported.Host
	}
	if scan := r[host]; scan != nil && e.Head().At >= scan.since {
		scan.isDone = scan.take(e)
		if scan.isDone {
			delete(r, host)
		}
	}
}

func (r runningScans) pauseAt(next uint64) {
	for _, scan := range r {
		scan.next = next
	}
}

// claimedReport decodes the host report in an event without verifying it. It returns the zero report for other events.
func claimedReport(e event.Event) (r statement.Report) {
	reported, isReport := e.(*event.HostReported)
	if !isReport {
		return r
	}
	r, isCached := statement.Remembered(reported.Proof).(statement.Report)
	if !isCached {
		_ = statement.DecodeStrict(reported.Proof.Payload, &r) // package accesscheck later refuses a report that does not decode
	}
	return r
}
