package reader

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/auditor/evidence"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// export is one evidence folder that is being written.
type export struct {
	logs     *Logs
	auditLog *Selection
	source   *Recordings
	writer   *evidence.Writer
	added    map[string]bool // the ids added so far; checked only for grants, because two sessions can share an id
}

// WriteEvidence writes the selected grants and break-glass sessions to a new evidence folder, has the user sign the
// folder, and returns the verdict on it. It needs a connection to the brokers, and does not work on a local copy of the
// log.
func (s *Selection) WriteEvidence(ctx context.Context, dir string, allReports bool) (none evidence.Verdict, err error) {
	if err := s.logs.client.Update(ctx); err != nil { // the checkpoint may cover a revision that the client does not have yet
		return none, err
	}
	accesses, err := s.Grants()
	if err != nil {
		return none, err
	}
	if len(accesses) == 0 {
		return none, broker.Refusef(broker.Missing, "pim-ssh audit grants", "no matching grants or break-glass sessions; a folder cannot "+
			"prove that there were none")
	}

	x := &export{logs: s.logs, auditLog: s, added: map[string]bool{}}
	if x.source, err = s.Recordings(ctx); err != nil {
		return none, err
	}
	if x.writer, err = x.create(dir, allReports); err != nil {
		return none, err
	}
	defer x.writer.Discard()
	if err := x.addAll(ctx, accesses); err != nil {
		return none, err
	}

	gaps, err := x.source.gaps()
	if err != nil {
		return none, err
	}
	period, err := x.source.periodVerdict(gaps)
	if err != nil {
		return none, err
	}
	if len(gaps.unenforced) > 0 {
		s.logs.config.Warn("%s", summary.Some(DescribeUnenforced(gaps.unenforced), "; "))
	}
	x.writer.AddMissing(period.Reasons...)
	return x.finish(ctx)
}

func (x *export) create(dir string, allReports bool) (*evidence.Writer, error) {
	s := x.auditLog
	chain := x.logs.config.Chain()
	head, err := x.logs.client.Head(evidence.Kind, 0) // head.Policy is the newest revision that is not disputed
	if err != nil {
		return nil, err
	}
	config := evidence.Config{Chain: chain, Record: evidence.AuditLog{Signed: s.log.Signed, Source: s.log.Source},
		Question: evidence.Question{ID: s.ID, Since: s.Since, Until: s.Until, Person: s.Person, Host: s.Host, Role: s.Role},
		Now:      head.Created, AllReports: allReports, Disputed: head.Policy != chain.Ref()}
	if config.ProviderKeys, err = s.providerKeys(); err != nil {
		return nil, err
	}
	return evidence.Create(dir, config)
}

func (x *export) addAll(ctx context.Context, accesses []*summary.Access) error {
	progress := x.logs.config.Progress("collecting evidence", uint64(len(accesses)))
	defer progress.Done()
	for _, a := range accesses {
		if err := x.add(ctx, a); err != nil {
			return err
		}
		progress.Add(1)
	}
	return nil
}

// add adds a grant or break-glass session. Sessions continue across extensions, so it first adds the grant that this
// one extends, and afterwards the grants that extend it.
func (x *export) add(ctx context.Context, a *summary.Access) error {
	if a.Kind == summary.ByGrant && x.added[a.ID] {
		return nil
	}
	x.added[a.ID] = true
	if err := x.addGrant(ctx, a.Extends); err != nil {
		return err
	}

	read, in, err := x.source.input(ctx, a)
	if err != nil {
		return err
	}
	g := evidence.Gathered{Input: in, Stores: func(rec *accesscheck.Recording) []accesscheck.Store { return x.source.Stores(ctx, rec) }}
	if g.Own, g.Causes, err = read.eventsOf(a); err != nil {
		return err
	}
	// Some of the hosts that the grant's labels selected may be unknown. Do not write the folder, because its reader
	// could not tell that hosts are missing.
	if !g.Input.AllHosts {
		return broker.Refusef(broker.Invalid, "specify a copy of the archive with --archive",
			"cannot tell which hosts the labels of %s selected: %w", a.ID, ErrNeedsArchive)
	}

	ofStores, err := x.writer.Add(g)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	} else if err != nil {
		return err
	}
	for _, r := range ofStores {
		x.logs.config.Warn("%s, the recording of %s on %s: %s", a.ID, r.Session, r.Host, r.Text)
	}

	for _, e := range g.Input.Events {
		if filed, is := e.(*event.RequestFiled); is && evidence.Extended(e) == a.ID {
			if err := x.addGrant(ctx, filed.Request.Stem().Grant()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *export) addGrant(ctx context.Context, id broker.GrantID) error {
	if id == "" || x.added[string(id)] {
		return nil
	}
	found, err := x.auditLog.withQuery(summary.Question{ID: string(id), Host: x.auditLog.Host}).Grants()
	switch {
	case broker.KindOf(err) == broker.Missing: // skip this grant, because the query is for one host and the grant does not cover it
		return nil
	case err != nil:
		return err
	}
	return x.add(ctx, found[0])
}

func (x *export) finish(ctx context.Context) (evidence.Verdict, error) {
	// Fetch the checkpoints again, so that the folder can include those of brokers that have caught up in the meantime.
	x.logs.refresh(x.auditLog.log.Signed.Size)
	var others []evidence.AuditLog
	for _, r := range x.logs.reaching(0) {
		others = append(others, evidence.AuditLog{Signed: r.Signed, Source: r.Source})
	}
	done := func() {}
	defer func() { done() }()
	return x.writer.Finish(others, func(encode func(statement.Head) ([]byte, error)) (statement.Proof, error) {
		proof, err := x.logs.client.SignAsReader(ctx, evidence.Kind, encode)
		// Start the progress bar only after signing, which may prompt the user.
		done = x.logs.config.Progress("verifying the new folder", 0).Done
		return proof, err
	})
}
