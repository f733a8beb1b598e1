package reader

import (
	"cmp"
	"errors"
	"slices"

	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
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

// fewHosts is the number of hosts up to which separate index lookups are cheaper than one pass over the log.
const fewHosts = 16

var errEnough = errors.New("enough events were read")

// scanHosts runs the scans to completion. horizon is the time by which most of them are expected to finish.
func (s *Selection) scanHosts(scans []*hostScan, horizon statement.Time) error {
	slices.SortStableFunc(scans, func(a, b *hostScan) int { return cmp.Compare(a.since, b.since) })
	if s.index == nil || (s.indexes != nil && s.indexes.isGone) {
		return s.scanTogether(scans, 0)
	}
	// With many hosts, run the scans together in one pass over the log. Exclude the scans that start earliest, because
	// they may start long before the others and make that pass much longer. The loop below runs those by index.
	if len(scans) > fewHosts {
		if err := s.scanTogether(scans[fewHosts:], horizon); err != nil {
			return err
		}
	}

	for _, scan := range scans {
		if err := s.scanByIndex(scan); err != nil {
			return err
		}
	}
	return nil
}

// scanByIndex finishes one scan, using the index to read only that host's events.
func (s *Selection) scanByIndex(scan *hostScan) (err error) {
	size := s.auditLog.Head.Size
	first := scan.next
	if scan.isDone || first >= size {
		return nil
	}

	if first == 0 {
		if first, err = s.firstAt(scan.since, 0); err != nil {
			return err
		}
	}

	p, err := s.planFor(summary.Lookup{Question: summary.Question{Host: scan.host, Since: scan.since}, First: first, End: size})
	if err != nil {
		return err
	}
	p.start = first
	return s.feed(p, []*hostScan{scan}, 0)
}

// scanTogether runs scans in one pass over every event, from the start of the first scan to horizon. A zero horizon
// means no limit.
func (s *Selection) scanTogether(scans []*hostScan, horizon statement.Time) error {
	if len(scans) == 0 {
		return nil
	}
	start, err := s.firstAt(scans[0].since, 0)
	if err != nil {
		return err
	}
	return s.feed(plan{start: start, stop: s.auditLog.Head.Size}, scans, horizon)
}

func (s *Selection) feed(p plan, scans []*hostScan, horizon statement.Time) error {
	running := map[statement.HostName]*hostScan{}
	for _, scan := range scans {
		running[scan.host] = scan
	}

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
		host := memberOf(e)
		if reported, is := e.(*event.HostReported); is {
			host = reported.Host
		}
		if scan := running[host]; scan != nil && e.Head().At >= scan.since {
			scan.isDone = scan.take(e)
			if scan.isDone {
				delete(running, host)
			}
		}
		if len(running) == 0 || (horizon != 0 && e.Head().At > horizon) {
			next = e.Head().Index + 1
			return errEnough
		}
		return nil
	})

	for _, scan := range running {
		scan.next = next
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// claimedReport decodes the host report in an event without verifying it. It returns the zero report for other events.
func claimedReport(e event.Event) (r statement.Report) {
	if reported, is := e.(*event.HostReported); is {
		_ = statement.DecodeStrict(reported.Proof.Payload, &r) // package accesscheck later refuses a report that does not decode
	}
	return r
}
