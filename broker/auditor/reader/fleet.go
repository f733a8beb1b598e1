package reader

import (
	"errors"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Fleet returns when each host was enrolled and each revision was adopted. Call it after EachVerified. It is empty if
// the log could not be opened, or those events are in an archive that is not available.
func (s *Selection) Fleet() *summary.Follower {
	if s.members == nil || s.members.all == nil {
		return summary.NewFollower(s.chain)
	}
	return s.members.all
}

// ReadFleet is Fleet for a caller that needs the hosts before it calls EachVerified.
func (s *Selection) ReadFleet() (*summary.Follower, error) {
	err := s.members.readAll()
	return s.members.all, err
}

// EachEarlierMode lets the caller find out whether hosts were enforcing or observing when the period began. A host
// states its mode in each readiness report. So this method calls take, in order, with each verified readiness report
// from before the period, except archived ones.
//
// The hosts must be among those that the Fleet method returns.
func (s *Selection) EachEarlierMode(hosts []statement.HostName, take func(summary.Event)) error {
	if len(hosts) == 0 || s.log.First() >= s.auditLog.Head.Size {
		return nil
	}
	oldest, err := s.event(s.log.First())
	if err != nil {
		return err
	}

	takeMode := func(e event.Event) (isDone bool) {
		if e.Head().At >= s.Since {
			return true
		}
		if claimedReport(e).What == statement.HostReady {
			proof, _ := event.ProofOf(e)
			if _, err := s.enrolments.VerifyReport(proof); err == nil {
				take(summary.Of(e))
			}
		}
		return false
	}
	var scans []*hostScan
	for _, host := range hosts {
		scans = append(scans, &hostScan{host: host, since: oldest.Head().At + 1, take: takeMode})
	}
	if err := s.scanHosts(scans, s.Since); !errors.Is(err, ErrNeedsArchive) {
		return err
	}
	return nil
}
