package agent

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/report"
	"pim-ssh/pam/sudoers"
)

// A host that enforces may stop doing so unnoticed: somebody edits sshd_config, or another sshd starts. So the agent
// compares a cheap fingerprint of its configuration often, and checks everything whenever the fingerprint changed, and
// every few minutes. It puts back what enforce wrote and reports all else; pam/ledger decides what a finding withholds.

// Watch holds the functions that find ways past the grants. The zero Watch finds nothing.
type Watch struct {
	Fingerprint func() string // of the files that Findings reads; it costs next to nothing
	// checks everything, in a process outside of the agent's own unit
	Findings func(ctx context.Context) ([]finding.Finding, error)
	// finds whatever else keeps this host from its work; nil: nobody looks
	All func(ctx context.Context) ([]finding.Finding, error)
	// finds what enforce would refuse on a host that observes; nil: nobody tries
	Trial func(ctx context.Context) ([]finding.Finding, error)
}

const (
	quickLookPause = 2 * time.Second
	fullLookPause  = 5 * time.Minute
	retryLookPause = 30 * time.Second // after a look that failed, or found something else than the one before
	maxLogged      = 10               // lines of the journal for the findings of one look
)

// findingsFile keeps the findings for the next agent, which uses them until its own first look.
const findingsFile = "holes.json"

// watchFindings looks until ctx ends.
func (a *Agent) watchFindings(ctx context.Context) {
	if a.Watch.Findings == nil {
		return
	}
	w := findingsWatch{a: a}
	for ctx.Err() == nil {
		pause := w.look(ctx)
		select {
		case <-ctx.Done():
			return
		case <-a.Clock.After(pause):
		}
	}
}

// findingsWatch holds what watchFindings remembers between looks.
type findingsWatch struct {
	a            *Agent
	fingerprint  string        // the fingerprint before the last full check
	nextFullLook time.Duration // boottime of the next full check without a change
	trial        trialWatch
}

// look looks once, and returns how long until the next look. It takes the fingerprint before it checks everything: so a
// change meanwhile gives another fingerprint, and another check.
func (w *findingsWatch) look(ctx context.Context) time.Duration {
	if !w.a.isEnforcing() {
		w.fingerprint = ""
		w.a.setFindings(nil)
		w.a.noteWaysSearched(statement.Observing)
		w.trial.look(ctx, w.a)
		return quickLookPause
	}
	w.trial.forget(w.a)
	began := w.a.Clock.Boot()
	fingerprint := w.a.fingerprint()
	if fingerprint == w.fingerprint && began < w.nextFullLook {
		return quickLookPause
	}
	w.fingerprint = fingerprint
	findings, err := w.findAndRepair(ctx)
	took := w.a.Clock.Boot() - began
	if ctx.Err() != nil {
		return 0
	}
	known := w.a.Ledger.Facts().Findings.All
	if err != nil {
		findings = append(slices.DeleteFunc(slices.Clone(known), isUnread), finding.Finding{
			ID: "unread", Where: "pim-hostd doctor", Kind: finding.Unread, Next: "pim-hostd doctor",
			What: "this host could not be looked at, and what was known before still counts: " + err.Error(),
		})
	} else {
		findings = append(findings, stillCounted(known, findings)...)
	}
	w.nextFullLook = began + took + fullLookPause
	if err != nil || !slices.Equal(known, findings) {
		w.nextFullLook = began + took + retryLookPause
	}
	w.a.setFindings(findings)
	w.a.noteWaysSearched(statement.Enforcing)
	return max(quickLookPause, took)
}

func isUnread(h finding.Finding) bool { return h.Kind == finding.Unread }

// stillCounted returns the earlier findings that withheld a part of grants and that this look does not mention, because
// it could not read the files they were about.
func stillCounted(before, now []finding.Finding) []finding.Finding {
	return slices.DeleteFunc(slices.Clone(before), func(old finding.Finding) bool {
		hidden := func(h finding.Finding) bool {
			return isUnread(h) && slices.ContainsFunc(h.Withholds.All(), old.Withholds.Has)
		}
		return isUnread(old) || slices.Contains(now, old) || !slices.ContainsFunc(now, hidden)
	})
}

// findAndRepair checks everything. It repairs at once what enforce would repair, and only what is left counts: a new
// version of this program may want other files than the last one wrote. It tries each repair once. When the host
// changed during a check that found something, it checks once more, because half of the findings may be older than the
// change.
func (w *findingsWatch) findAndRepair(ctx context.Context) ([]finding.Finding, error) {
	w.a.checkSudoVersion(ctx)
	var tried []finding.Finding
	for repeated := false; ; {
		findings, err := w.a.Watch.Findings(ctx)
		if fingerprint := w.a.fingerprint(); len(findings) > 0 && fingerprint != w.fingerprint && !repeated {
			w.fingerprint, repeated = fingerprint, true
			continue
		}
		isRepairable := func(h finding.Finding) bool {
			return (h.Kind == finding.Written || h.Kind == finding.Mended) && !slices.Contains(tried, h)
		}
		if err != nil || w.a.ApplyPolicy == nil || !slices.ContainsFunc(findings, isRepairable) {
			return findings, err
		}
		tried = append(tried, findings...)
		w.a.logFindings("A WAY PAST THE GRANTS: mending it",
			slices.DeleteFunc(slices.Clone(findings), func(h finding.Finding) bool { return h.Kind != finding.Written }))
		w.a.logFindings("what custodians need is not as it should be: mending it",
			slices.DeleteFunc(slices.Clone(findings), func(h finding.Finding) bool { return h.Kind != finding.Mended }))
		if err := w.a.applyPolicy(ctx); err != nil {
			w.a.Log.Error("not mended", "error", err)
		}
		w.fingerprint = w.a.fingerprint()
	}
}

// logFindings writes findings to the journal, up to maxLogged of them.
func (a *Agent) logFindings(what string, findings []finding.Finding) {
	for i, h := range findings {
		if i == maxLogged {
			a.Log.Error(what, "more", len(findings)-i, "try", "pim-hostd doctor")
			return
		}
		a.Log.Error(what, "id", h.ID, "where", h.Where, "what", h.What, "try", h.Next)
	}
}

// setFindings takes the findings of a look and logs the new ones. The loop acts on them.
func (a *Agent) setFindings(findings []finding.Finding) {
	now := ledger.NewFindings(findings)
	a.Ledger.Lock()
	before := a.Ledger.Findings
	a.Ledger.Findings = now
	a.Ledger.Unlock()
	if slices.Equal(before.All, findings) {
		return
	}
	a.logNewFindings(slices.DeleteFunc(slices.Clone(findings), func(h finding.Finding) bool {
		return slices.Contains(before.All, h)
	}))
	if was, is := before.Parts(), now.Parts(); !slices.Equal(was, is) {
		a.Log.Error("what starts nothing under grants on this host until it is repaired",
			"withheld", cmp.Or(strings.Join(is, ", "), "nothing any more"))
	}
	if before.Past != nil && now.Past == nil {
		a.Log.Warn("the ways past the grants are shut or accepted")
	}
	accepted := func(h finding.Finding) bool { return h.Accepted }
	if slices.ContainsFunc(before.All, accepted) || slices.ContainsFunc(findings, accepted) {
		a.residue.RequestSnapshot() // operators see it among the standing privileges
	}
	if err := a.writeFindings(findings); err != nil {
		a.Log.Error("holes not kept", "error", err)
	}
	a.Wake.Set()
}

// logNewFindings writes findings to the journal, each kind with its own message.
func (a *Agent) logNewFindings(found []finding.Finding) {
	for what, is := range map[string]func(finding.Finding) bool{
		"A WAY PAST THE GRANTS":                             finding.Finding.IsWayPast,
		"not known, and what was known before still counts": isUnread,
		"a way past the grants that root accepted":          func(h finding.Finding) bool { return h.Accepted },
		"this host is not as it should be": func(h finding.Finding) bool {
			return h.Kind == finding.Unfit || h.Kind == finding.Mended
		},
	} {
		a.logFindings(what, slices.DeleteFunc(slices.Clone(found), func(h finding.Finding) bool { return !is(h) }))
	}
}

func (a *Agent) writeFindings(findings []finding.Finding) error {
	path := filepath.Join(a.RunDir, findingsFile)
	if len(findings) == 0 {
		return atomicfile.RemoveNoSync(path)
	}
	data, err := json.Marshal(findings)
	if err != nil {
		return err
	}
	return atomicfile.WriteNoSync(path, data)
}

// loadFindings reads the findings of the agent before this one. A torn file is itself a finding, which withholds
// nothing: the first look comes within seconds.
func (a *Agent) loadFindings() []finding.Finding {
	data, err := os.ReadFile(filepath.Join(a.RunDir, findingsFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	var findings []finding.Finding
	if err == nil {
		err = statement.DecodeStrict(data, &findings)
	}
	if err != nil {
		return []finding.Finding{{ID: "unread", Where: findingsFile, Kind: finding.Unread,
			What: findingsFile + ": " + strings.ToValidUTF8(err.Error(), "?"), Next: "pim-hostd doctor"}}
	}
	for i, h := range findings {
		if h.Kind == "" { // an agent of 0.1.0 wrote it, which withheld everything: so does this one until it has looked
			findings[i].Withholds = finding.Parts(finding.Logins + " " + finding.SudoRules + " " + finding.Groups)
		}
	}
	return findings
}

// checkSudoVersion checks again whether this machine's sudo is fit to grant with. While the version cannot be read, as
// in the middle of an upgrade, the earlier answer counts.
func (a *Agent) checkSudoVersion(ctx context.Context) {
	unfit := a.Tools.CheckVersion(ctx)
	if errors.Is(unfit, sudoers.ErrVersionUnknown) {
		if !a.Reports.SeenRecently("fit", report.LogPause) {
			a.Log.Error("whether this machine's sudo is fit to grant with is not known", "error", unfit)
		}
		return
	}
	a.Ledger.Lock()
	before := a.Ledger.Unfit
	a.Ledger.Unfit = unfit
	a.Ledger.Unlock()
	switch {
	case unfit != nil && before == nil:
		a.Log.Error("sudo starts nothing under grants on this host", "why", unfit)
	case unfit == nil && before != nil:
		a.Log.Warn("this machine's sudo is fit to grant with again")
	}
	a.Wake.Set()
}

// acceptedFindings returns the ways past the grants that root accepts on this host, as standing privileges.
func (a *Agent) acceptedFindings() []privileges.StandingPrivilege {
	var items []privileges.StandingPrivilege
	for _, h := range a.Ledger.Facts().Findings.All {
		if h.Accepted {
			items = append(items, privileges.StandingPrivilege{What: "accepted", Subject: string(h.ID),
				Detail: privileges.Printable(strings.TrimPrefix(h.What, h.Where+": ") + ", at " + h.Where)})
		}
	}
	return items
}
