package hostverify

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Fleet collects the verified enrolments, removals and reports of hosts. Add removals first, then enrolments and drops
// in the order of the audit log, then reports.
type Fleet struct {
	trust       Trust
	hasAllHosts bool
	machines    map[statement.HostName][]*machine // the machines that have had each name, oldest first
	terms       map[statement.HostName]Machines
	// The machines that are known to be genuine, in no particular order. Either the caller has verified them before, or
	// an operator has signed their removal.
	vouched   map[statement.HostName]Machines
	reporters map[string]map[statement.HostName]bool // for each grant, the hosts that reported on it
}

// machine is one identity that was enrolled under a host's name.
type machine struct {
	host     Host
	enrolled statement.Time
	reports  []Report        // sorted by sequence number
	index    map[topic][]int // indexes into reports, so that auditing one grant need not scan them all
}

// topic is a key by which reports are indexed. Exactly one field is set.
type topic struct {
	grant              string
	session            string // selects the reports with this session ID, whichever grant they name
	isBreakglassAnchor bool   // selects the reports about session recordings without a grant (break-glass)
}

// indexFrom adds m.reports[first:] to the index.
func (m *machine) indexFrom(first int) {
	for i := first; i < len(m.reports); i++ {
		r := &m.reports[i].body
		for _, t := range []topic{{grant: r.Grant}, {session: r.Session}, {isBreakglassAnchor: r.Grant == "" && r.Anchor != nil}} {
			if t != (topic{}) {
				m.index[t] = append(m.index[t], i)
			}
		}
	}
}

// NewFleet returns an empty fleet. The argument "known" lists the enrolments that the caller has verified before.
//
// Pass true for hasAllHosts if every host that could match a grant's labels will be added to the fleet. Pass false if
// only the hosts that are known to be involved will be added.
func NewFleet(t Trust, known []statement.Enrolment, hasAllHosts bool) *Fleet {
	f := &Fleet{trust: t, hasAllHosts: hasAllHosts, machines: map[statement.HostName][]*machine{},
		vouched:   map[statement.HostName]Machines{},
		reporters: map[string]map[statement.HostName]bool{}, terms: map[statement.HostName]Machines{}}
	for _, e := range known {
		f.vouched[e.Host] = append(f.vouched[e.Host], Term{Identity: e.Identity, From: e.Created})
	}
	return f
}

// AddRemoval adds an operator's removal of a host. It ignores a removal that is forged, or that a former operator may
// have signed after leaving.
//
// A valid removal also proves that the machine was genuine, and may be the only proof left. When an operator leaves,
// stewards confirm the hosts that this operator enrolled (see policy.Pin). But they do not confirm hosts that have
// already been removed.
func (f *Fleet) AddRemoval(p statement.Proof) {
	r, err := VerifyRemoval(f.trust.Chain, p)
	if err == nil && f.trust.whenLogged(p).BackingOfSigner(p, r.signer, r.body.Policy.Revision) == policy.Backed {
		f.vouched[r.body.Name] = append(f.vouched[r.body.Name], Term{Identity: r.body.Identity, Removed: r.body.Created})
	}
}

// AddEnrolment verifies and adds an enrolment. A pool host enrols many times. It counts as genuine if at least one of
// its enrolments could not have been forged by the brokers (see Host.Doubt).
func (f *Fleet) AddEnrolment(p statement.Proof) error {
	claim, err := OpenEnrolment(p)
	if err != nil {
		return err
	}

	e := claim.enrolment
	isKnown := len(f.vouched[e.Host].Of(e.Identity)) > 0
	host, err := claim.Verify(f.trust, isKnown)
	if err != nil {
		return err
	}

	f.terms[e.Host] = f.terms[e.Host].Enrol(p, e.Identity, claim.token.body, e.Created)
	m := f.machine(e.Host, e.Identity)
	if m == nil {
		f.machines[e.Host] = append(f.machines[e.Host], &machine{host: host, enrolled: e.Created, index: map[topic][]int{}})
		slices.SortFunc(f.machines[e.Host], func(x, y *machine) int {
			return cmp.Or(cmp.Compare(x.enrolled, y.enrolled), cmp.Compare(x.host.Identity(), y.host.Identity()))
		})
		return nil
	}
	if host.doubt == nil {
		m.host.doubt = nil
	}
	return nil
}

// AddDrop records that brokers dropped a host from its pool. The host got no grants until it enrolled again, so audits
// expect no reports from it for that time.
//
// Nobody signs a drop, so the brokers have to be trusted on this point. Otherwise an audit would expect reports on
// every later grant from every instance that has ever left a pool.
func (f *Fleet) AddDrop(name statement.HostName, identity statement.Key, at statement.Time) {
	f.terms[name].Drop(identity, at)
}

// VerifyReport verifies that an enrolled machine signed a report, without adding the report to the fleet.
func (f *Fleet) VerifyReport(p statement.Proof) (Report, error) {
	_, report, err := f.openReport(p)
	return report, err
}

func (f *Fleet) openReport(p statement.Proof) (*machine, Report, error) {
	body, opened, err := broker.OpenStatement[statement.Report](f.trust.Chain, p)
	if err != nil {
		return nil, Report{}, err
	}
	m := f.machine(body.Host, opened.Signers[0].Key)
	if m == nil {
		return nil, Report{}, fmt.Errorf("it is signed by %s, which was never enrolled as that host", opened.Signers[0].Key.Fingerprint())
	}
	report, err := m.host.report(opened)
	return m, report, err
}

// AddReport verifies and adds a report, or all reports of a batch. Duplicate reports count once.
func (f *Fleet) AddReport(p statement.Proof) error {
	m, report, err := f.openReport(p)
	if err != nil {
		return err
	}

	at := len(m.reports)
	for at > 0 && m.reports[at-1].body.Sequence > report.body.Sequence {
		at--
	}
	if at > 0 && m.reports[at-1].proof == report.proof {
		return nil
	}

	var unpacked []Report
	for place, one := range report.body.Each() {
		unpacked = append(unpacked, Report{one, place, report.proof})
		if f.reporters[one.Grant] == nil {
			f.reporters[one.Grant] = map[statement.HostName]bool{}
		}
		f.reporters[one.Grant][m.host.Name()] = true
	}

	isLast := at == len(m.reports)
	m.reports = slices.Insert(m.reports, at, unpacked...)
	if !isLast {
		clear(m.index)
		at = 0
	}
	m.indexFrom(at)
	return nil
}

func (f *Fleet) machine(name statement.HostName, identity statement.Key) *machine {
	for _, m := range f.machines[name] {
		if m.host.Identity() == identity {
			return m
		}
	}
	return nil
}

// retired returns when a machine was removed or another machine took its name, or zero if neither happened. The machine
// is not trusted after that time, because a discarded machine's key is easier to steal than a running machine's. Reuse
// of the name counts too, because brokers could hide the removal.
func (f *Fleet) retired(m *machine) statement.Time {
	name := m.host.Name()
	return slices.Concat(f.terms[name], f.vouched[name]).retired(m.host.Identity(), m.enrolled)
}
