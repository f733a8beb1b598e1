package verify

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/poolenrol"
	"pim-ssh/broker/statement"
)

// machine is one identity that was enrolled under a host's name.
type machine struct {
	broker.Host
	identity statement.Key
	pool     statement.PoolName
	enrolled statement.Time
	retired  statement.Time // when it was removed, or another machine got its name; zero: never
	doubt    error          // why brokers could have made its enrolment up
	reports  []placed
}

type machineKey struct {
	name     statement.HostName
	identity statement.Key
}

// readMachines verifies the enrolments. A machine of a pool has many, of which the best counts.
func (a *Access) readMachines(in Input) {
	vouched, removed := map[machineKey]bool{}, map[machineKey]statement.Time{}
	for _, known := range in.Known {
		vouched[machineKey{known.Host, known.Identity}] = true
	}
	removals := slices.Clone(in.Removals)
	for _, e := range in.Events {
		if e, is := e.(*event.HostRemoved); is {
			removals = append(removals, e.Proof)
		}
	}
	for _, p := range removals {
		if removal, backed := backedRemoval(a.chain, p); backed {
			key := machineKey{removal.Name, removal.Identity}
			vouched[key], removed[key] = true, removal.Created
		}
	}
	for _, e := range in.Events {
		name, proof, enrols := enrolmentIn(e)
		if !enrols {
			continue
		}
		m, err := a.openEnrolment(proof, vouched)
		if err != nil {
			a.remark(Remark{Host: name, From: e.Head().At}.saying(Forged,
				"the enrolment of %s in event %d is forged: %v", name, e.Head().Index, err))
			continue
		}
		key := machineKey{m.Name, m.identity}
		if m.retired = removed[key]; a.machines[key] == nil {
			a.machines[key] = m
		} else if m.doubt == nil {
			a.machines[key].doubt = nil
		}
	}
	a.retireReplaced(in.Known)
}

func enrolmentIn(e event.Event) (statement.HostName, statement.Proof, bool) {
	switch e := e.(type) {
	case *event.HostEnrolled:
		return e.Host, e.Proof, true
	case *event.HostRenewed:
		return e.Host, e.Proof, true
	}
	return "", statement.Proof{}, false
}

// retireReplaced ends the time of each machine whose name another one got. Brokers can hide a removal, and the key of a
// discarded machine is easier to come by than that of a running one.
func (a *Access) retireReplaced(known []statement.Enrolment) {
	retire := func(name statement.HostName, identity statement.Key, at statement.Time) {
		for _, m := range a.machines {
			if m.Name == name && m.identity != identity && m.enrolled < at {
				m.retired = min(cmp.Or(m.retired, at), at)
			}
		}
	}
	for _, m := range a.machines {
		retire(m.Name, m.identity, m.enrolled)
	}
	for _, e := range known {
		retire(e.Host, e.Identity, e.Created)
	}
}

// backedRemoval opens a removal. Its operator has verified the machine that it names, which matters because stewards
// pin no enrolment of a host that is gone.
func backedRemoval(c policy.Chain, p statement.Proof) (statement.Removal, bool) {
	removal, err := broker.CheckRemoval(c, p)
	if err != nil {
		return removal, false
	}
	o, err := statement.Open(p)
	return removal, err == nil && c.BackingOf(p, o.Signers[0].Key, removal.Policy.Revision) == policy.Backed
}

// openEnrolment verifies an enrolment by the policy revision that its token names.
func (a *Access) openEnrolment(p statement.Proof, vouched map[machineKey]bool) (*machine, error) {
	enrolment, _, err := broker.OpenStatement[statement.Enrolment](a.chain, p)
	if err != nil {
		return nil, err
	}
	token, o, err := broker.OpenStatement[statement.HostToken](a.chain, enrolment.Token)
	if err != nil {
		return nil, err
	}
	m := &machine{Host: broker.Host{Name: token.Name, Labels: token.Labels, Admitted: token.AdmittedAt()},
		identity: enrolment.Identity, enrolled: enrolment.Created}
	isVouched := vouched[machineKey{m.Name, m.identity}]
	if token.Pool != "" {
		err = a.checkPool(m, token, o)
	} else {
		err = a.checkOperator(m, token, o, p, isVouched)
	}
	if isVouched {
		m.doubt = nil
	}
	return m, err
}

func (a *Access) checkOperator(m *machine, token statement.HostToken, o statement.Opened, p statement.Proof,
	isVouched bool) error {
	then, key := a.chain.Until(token.Policy.Revision).Current(), o.Signers[0].Key
	if broker.CheckSigner(then, o) != nil || !then.Operator(token.Person) {
		return fmt.Errorf("its enrolment token is signed by %s, which does not belong to any operator", key.Fingerprint())
	}
	switch backing := a.chain.BackingOf(p, key, token.Policy.Revision); {
	case backing == policy.LeftOut && !isVouched:
		return errors.New("its enrolment token was signed by a former operator's key, and the stewards have not " +
			"pinned the host")
	case backing == policy.Unpinned:
		m.doubt = errors.New("its enrolment token was signed by a former operator's key; stewards can confirm the " +
			"host with pim-ssh policy sign --pin-hosts")
	}
	return poolenrol.CheckOutside(then, token)
}

func (a *Access) checkPool(m *machine, token statement.HostToken, o statement.Opened) error {
	then := a.chain.Until(token.Policy.Revision)
	if err := poolenrol.CheckMember(then.Current(), token, o.Signers[0].Key); err != nil {
		return err
	}
	m.Labels = then.Current().Pools[token.Pool].Labels
	if _, err := poolenrol.CheckToken(then, token, o); err != nil {
		if _, err := poolenrol.CheckToken(then.WithKeys(a.recordedKeys), token, o); err != nil {
			return err
		}
		m.doubt = fmt.Errorf("the brokers report that the key which signed its token belonged to %s, but this is unverified", token.SignIn.Issuer)
	}
	if poolenrol.CheckMember(a.chain.Current(), token, o.Signers[0].Key) != nil {
		m.doubt = fmt.Errorf("pool %s no longer accepts its token, so the token could have been signed at any time", token.Pool)
	}
	m.pool = token.Pool
	return nil
}

// machinesOf returns the machines that had a name, the oldest first.
func (a *Access) machinesOf(name statement.HostName) (all []*machine) {
	for _, m := range a.machines {
		if m.Name == name {
			all = append(all, m)
		}
	}
	slices.SortFunc(all, func(x, y *machine) int {
		return cmp.Or(cmp.Compare(x.enrolled, y.enrolled), cmp.Compare(x.identity, y.identity))
	})
	return all
}

// checkCovers refuses a machine on which the grant gave no access.
func (a *Access) checkCovers(m *machine) error {
	if m.retired != 0 && m.retired.Add(Slack) < a.From {
		return fmt.Errorf("that host was removed or replaced at %s, before %s began", m.retired, a.ID)
	}
	if a.Grant == nil {
		return nil
	}
	host := m.Host
	err := a.Grant.LiveOn(host, max(a.Grant.From, a.Grant.Newest))
	for revision := a.revision; err != nil && m.pool != "" && revision <= a.chain.Ref().Revision; revision++ {
		host.Labels = a.chain.Until(revision).Current().Pools[m.pool].Labels // a revision can relabel a pool
		err = a.Grant.LiveOn(host, max(a.Grant.From, a.Grant.Newest))
	}
	return err
}
