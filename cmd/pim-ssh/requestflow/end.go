package requestflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// endJSON is what cancel and revoke print with -o json.
type endJSON struct {
	Request broker.RequestID `json:"request,omitzero"`
	Grant   broker.GrantID   `json:"grant,omitzero"`
	How     statement.How    `json:"how"`
	// Index is the position of the new event in the audit log. It is zero if nothing was submitted, because --wait
	// found that the grant had already ended.
	Index uint64 `json:"index,omitzero"`

	// EndedOn lists the hosts that confirmed the end while the command waited.
	EndedOn    []broker.EndedOn     `json:"ended_on,omitempty"`
	Unanswered []statement.HostName `json:"unanswered,omitempty"`
	Revocation *revocationJSON      `json:"revocation,omitzero"`
	reader.EndNotes

	OtherGrants []broker.GrantID `json:"other_grants,omitempty"` // after a revocation: the user's remaining grants on those hosts

	wasEnded bool // the grant was already revoked or cancelled before this command tried to end it
}

func (out *endJSON) addHosts(end reader.End) {
	out.EndedOn = end.EndedOn
	for _, host := range end.Unconfirmed {
		out.Unanswered = append(out.Unanswered, host.Host)
	}
	// Remove duplicates. A name is listed twice if two machines have been enrolled under it.
	out.Unanswered = slices.Compact(out.Unanswered)
}

// EndByID withdraws a request, or cancels or revokes a grant. Ending a grant also ends its open extensions. Withdrawing a
// request affects only that request.
func EndByID(ctx context.Context, c *cli.Connection, how statement.How, id string, flags EndFlags) error {
	timeout, err := flags.timeout()
	if err != nil {
		return err
	}
	stem, err := resolveID(ctx, c, id)
	if err != nil {
		return err
	}

	related, unread := readRelated(ctx, c, stem)
	if unread != nil && (flags.noWait || how == statement.Withdraw) {
		c.Term.Warn("%s", unread)
	}
	if how == statement.Withdraw {
		return withdraw(ctx, c, stem, related, flags.reason)
	}

	mustBeGrant := flags.mustBeGrant(id)
	if how == statement.Revoke && related.last(c.Clock()) == nil {
		if wasPending, err := stopIfPending(ctx, c, stem, flags); wasPending && (err != nil || !mustBeGrant) {
			return err
		}
	}

	hadOrphans, notStopped := stopOrphans(ctx, c, how, related, flags.reason)
	grants := grantsToEnd(stem, mustBeGrant, related, c.Clock())
	out, err := submitEnds(ctx, c, statement.End{How: how, Reason: flags.reason}, grants, hadOrphans || flags.wait != nil)
	if err != nil {
		return cmp.Or(notStopped, explainFailedEnd(ctx, c, how, out.Grant.Stem(), err))
	}

	err = cmp.Or(notStopped, reportEnd(ctx, c, how, out, grants, timeout, flags))
	if err == nil && unread != nil && !flags.noWait {
		return unconfirmedError(how, out.Grant, timeout, unread.Error())
	}
	return err
}

// grantToEnd is what ending a grant needs to know about it. If the grant could not be read, only ID is set.
type grantToEnd struct {
	ID, Extends broker.GrantID
	Until       statement.Time
	isEnded     bool
}

// grantsToEnd returns the grant whose ID the user typed and its extensions, in order, leaving out those that have
// expired.
//
// If that leaves nothing, or the typed grant is not in the "related" list from the brokers, it adds a placeholder that
// has only the typed ID. That way the caller still tries to end that grant.
func grantsToEnd(typed broker.Stem, mustBeGrant bool, related Related, now statement.Time) (grants []grantToEnd) {
	for _, r := range related.unexpired(now) {
		grants = append(grants, grantToEnd{r.Grant.ID, r.Grant.Extends, r.Grant.Until, r.Grant.Ended != nil})
	}
	isAccountedFor := slices.ContainsFunc(related, func(r client.Request) bool {
		return r.Dossier.Stem() == typed && (r.Grant != nil || !mustBeGrant)
	})
	if len(grants) == 0 || !isAccountedFor {
		grants = append(grants, grantToEnd{ID: typed.Grant()})
	}
	return grants
}

// submitEnds revokes or cancels a grant and its extensions. The user usually signs only one message, because ending a
// grant automatically ends its extensions.
//
// The returned endJSON describes the first grant that was ended. On error, only its Grant field is set, and names the
// grant that could not be ended.
func submitEnds(ctx context.Context, c *cli.Connection, body statement.End, grants []grantToEnd, mayBeEnded bool) (endJSON, error) {
	open := lists.Keep(grants, func(g grantToEnd) bool { return !g.isEnded })
	if len(open) == 0 {
		open = grants[:1]
	}

	var first endJSON
	isEnded := map[broker.GrantID]bool{}
	for i, g := range open {
		if isEnded[g.Extends] {
			isEnded[g.ID] = true
			continue
		}

		body.Grant = string(g.ID)
		index, earlier, err := submitEnd(ctx, c, body, mayBeEnded)
		if broker.KindOf(err) == broker.Expired && c.Clock().Add(broker.MaxAhead) >= g.Until && i+1 < len(open) {
			continue // This grant expired just before we could end it. Go on to the next grant in the list, which is its extension.
		}
		if err != nil {
			return endJSON{Grant: g.ID}, err
		}

		isEnded[g.ID] = true
		if first.Grant == "" {
			first = endJSON{Grant: g.ID, How: cmp.Or(earlier, body.How), Index: index, wasEnded: earlier != ""}
		}
	}
	return first, nil
}

// reportEnd waits for hosts to confirm that the grants have ended, and warns about any access that remains. It fails if
// some host has not confirmed, unless the user chose not to wait.
func reportEnd(ctx context.Context, c *cli.Connection, how statement.How, out endJSON, grants []grantToEnd, timeout time.Duration,
	flags EndFlags) error {
	watcher := endWatcher{id: out.Grant}
	if !c.JSON() {
		c.Term.Value(out.Grant)
		c.Term.Info("%s", asCancelled(endedText(watcher.describe(ctx, c), out.How, out.wasEnded)))
	}
	if out.wasEnded && flags.reason != "" {
		c.Term.Warn("the reason was not logged, because the grant had already ended")
	}

	var problem error
	if how == statement.Return {
		for _, g := range grants {
			problem = errors.Join(problem, c.Grants.Remove(g.ID.Stem()))
		}
	}

	n := watcher.awaitAll(ctx, c, grants, timeout, flags.noWait)
	out.Revocation = newRevocationJSON(n)
	out.EndNotes = watcher.reports.NotesOnEnd()
	if n.End != nil && !flags.noWait {
		out.addHosts(*n.End)
		if !c.JSON() {
			watcher.printProgress(c, *n.End)
		}
	}

	if n.End != nil {
		c.Term.WarnEach(cli.NonEmpty(requestview.DisputedText(*n.End)))
	}
	if flags.noWait {
		c.Term.WarnEach(cli.NonEmpty(n.Warning))
	} else if n.Warning != "" {
		problem = errors.Join(problem, cmp.Or(context.Cause(ctx), unconfirmedError(how, out.Grant, timeout, n.Warning)))
	}

	if how == statement.Revoke && watcher.user != "" && ctx.Err() == nil {
		out.OtherGrants = warnOfOtherGrants(ctx, c, watcher.user, watcher.hosts)
	}
	if c.JSON() {
		problem = errors.Join(problem, c.Term.JSON(out))
	}
	return problem
}

// submitEnd signs and submits the message that ends a grant, and returns the message's index in the audit log.
//
// If mayBeEnded is set, it is not an error if the grant has already ended. The "earlier" result then says whether it
// was revoked or cancelled. Only the broker vouches for that, so the caller must still check that the hosts have
// confirmed the end.
func submitEnd(ctx context.Context, c *cli.Connection, body statement.End,
	mayBeEnded bool) (index uint64, earlier statement.How, err error) {
	if mayBeEnded {
		earlier = howEnded(ctx, c, body.Grant)
		if earlier != "" {
			return 0, earlier, nil
		}
	}

	answer, err := c.End(ctx, body)
	if mayBeEnded && broker.KindOf(err) == broker.Conflict { // someone else may have ended the grant in the meantime
		earlier = howEnded(ctx, c, body.Grant)
		if earlier != "" {
			return 0, earlier, nil
		}
	}
	return answer.Index, "", err
}

// howEnded returns statement.Revoke if a grant was revoked, and statement.Return if its user cancelled it. Otherwise,
// or if the grant cannot be read, it returns "". A grant that merely expired does not count as ended, because access
// may continue under an extension.
func howEnded(ctx context.Context, c *cli.Connection, id string) statement.How {
	var ended *broker.Ended
	if r, err := c.Grant(ctx, id); err == nil {
		ended = r.Grant.Ended
	} else if u, found := reader.FindUnverified(ctx, c.Client, id, err); found {
		ended = u.View.Dossier.Ended
	}

	switch {
	case ended == nil:
		return ""
	case ended.How == broker.EndedByReturn:
		return statement.Return
	}
	return statement.Revoke
}

func endedText(grant string, how statement.How, already bool) string {
	ended := map[statement.How]string{statement.Return: "returned", statement.Revoke: "revoked"}[how]
	if already {
		return grant + " was already " + ended
	}
	return ended + " " + grant
}

// asCancelled shows "cancelled" instead of "returned" on a terminal, to match the command's name. Piped output keeps
// "returned", which existing scripts look for.
func asCancelled(sentence string) term.Cell {
	return term.Cell{Text: sentence, OnTerminal: strings.Replace(sentence, "returned", "cancelled", 1)}
}

// explainFailedEnd improves the hint in the error from a failed "withdraw", "return" or "revoke" command.
//
// If the user mistook a grant for a pending request, or the other way round, the new hint names the right command. The
// brokers may also suggest requesting the access again. That is no use to someone who wants to end it, so the new hint
// suggests pim-ssh show.
func explainFailedEnd(ctx context.Context, c *cli.Connection, how statement.How, stem broker.Stem, refusal error) error {
	if refused, is := errors.AsType[*broker.Error](refusal); is && strings.HasPrefix(refused.Hint, "pim-ssh request ") {
		return broker.Refusef(refused.Kind, "pim-ssh show "+cli.ShortID(stem.Grant()), "%w", refusal)
	}

	// A conflict means that the grant had already ended. Still warn if some host has not confirmed that.
	if how != statement.Withdraw && broker.KindOf(refusal) == broker.Conflict {
		watcher := endWatcher{id: stem.Grant()}
		if n := watcher.await(ctx, c, hostsTimeout, true); n.Warning != "" {
			c.Term.Warn("%s", n.Warning)
		}
	}

	mayBeGranted := how == statement.Withdraw && broker.KindOf(refusal) == broker.Conflict
	mayBePending := how != statement.Withdraw && broker.KindOf(refusal) == broker.Missing
	if !mayBeGranted && !mayBePending {
		return refusal
	}

	r, err := c.Find(ctx, string(stem.Request()))
	switch {
	case err == nil && mayBeGranted && r.Grant != nil && requestview.IsOpen(r, c.Clock()):
		return broker.Refusef(broker.Conflict, endHint(c, r), "%v", refusal)
	case err == nil && mayBePending && r.Grant == nil:
		return notAGrant(c, r)
	}
	return refusal
}

func notAGrant(c *cli.Connection, r client.Request) error {
	return cli.Missing(endHint(c, r), "%s is not a grant: the request is %s", r.ID(), r.State(c.Clock()))
}

// resolveID expands a prefix of a request or grant ID to the full ID. A full ID is accepted without looking it up, so
// that users can end even a grant whose lookup would fail verification. Only revoke passes prefixes.
func resolveID(ctx context.Context, c *cli.Connection, id string) (broker.Stem, error) {
	if stem, err := broker.ParseStem(client.BareID(id)); err == nil {
		return stem, nil
	}

	user := c.UserNamed(id)
	_, isListed := c.Policy().People[user]
	isUser := isListed || user.FromDirectory()
	r, err := c.Find(ctx, id)
	if u, found := reader.FindUnverified(ctx, c.Client, id, err); found {
		return u.Stem, nil
	}
	if err != nil && isUser {
		c.Term.Warn("to end all of a user's access at once, run: pim-ssh block %s --why \"…\"", text.ShellWord(id))
		if client.CheckID(id) != nil {
			return "", cli.Usage("pim-ssh access list --user "+text.ShellWord(id), "revoke takes the ID of a grant, and %s is a user", id)
		}
	}
	if broker.KindOf(err) == broker.Missing {
		hint := "pim-ssh access list"
		// IDs contain a dash, so an argument without one is probably a misspelt user name. Suggest "access list --user
		// NAME", which will tell the user about similar names that do exist.
		if !strings.Contains(id, "-") {
			hint += " --user " + text.ShellWord(id)
		}
		return "", cli.Missing(hint, "no such grant: %s", id)
	}
	if err != nil {
		return "", err
	}
	return r.Dossier.Stem(), nil
}

// End asks for the user's consent, and then ends a request or grant as cancel and revoke do. If a host does
// not confirm that within a few seconds, the error wraps ErrUnconfirmed.
func End(ctx context.Context, c *cli.Connection, r client.Request, how statement.How, reason string,
	consent cli.Consent) error {
	if err := consent(ctx, requestview.Card(ctx, c, r), endQuestion(r, how == statement.Revoke)); err != nil {
		return err
	}
	id := string(r.ID())
	if r.Grant != nil {
		id = string(r.GrantID())
	}
	return EndByID(ctx, c, how, id, EndFlags{reason: reason})
}

func endQuestion(r client.Request, revokes bool) string {
	whose := "cancel your"
	if revokes {
		whose = fmt.Sprintf("revoke %s's", r.Person)
	}
	what := "request for"
	hosts := r.Hosts
	if r.Grant != nil {
		what = "grant of"
		hosts = r.Grant.Hosts
	}
	return fmt.Sprintf("%s %s %s on %s?", whose, what, requestview.Granted(r), cli.ShortScope(hosts, r.Labels))
}

// HowToEnd returns how the user can end a request or its grant now, or "" if they cannot.
func HowToEnd(c *cli.Connection, r client.Request) statement.How {
	switch {
	case !requestview.IsOpen(r, c.Clock()):
	case c.Owns(r) && r.Grant == nil:
		return statement.Withdraw
	case c.Owns(r):
		return statement.Return
	case broker.MayRevoke(c.Policy(), c.Person(), r.Role):
		return statement.Revoke
	}
	return ""
}

// EndFlags are the flags of cancel and revoke.
type EndFlags struct {
	reason string
	noWait bool
	wait   *string // nil without --wait, which also accepts a grant that has already ended
}

// mustBeGrant reports whether success needs the hosts' confirmations, whatever the broker says. Otherwise a dishonest
// broker could avoid them, by claiming that the request is still pending.
func (f EndFlags) mustBeGrant(id string) bool { return !f.noWait && strings.HasPrefix(id, "g-") }

// timeout returns how long the hosts have to confirm the end.
func (f EndFlags) timeout() (time.Duration, error) {
	switch {
	case f.wait == nil:
		return hostsTimeout, nil
	case f.noWait:
		return 0, cli.Usage("leave out one of them", "--wait and --no-wait cannot be used together")
	}
	timeout, err := cli.ParseDuration(*f.wait)
	return timeout.Std(), err
}

// Register adds the flags to a command.
func (f *EndFlags) Register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.reason, "why", "", "the reason; this `TEXT` is kept in the audit log")
	cmd.Flags().BoolVar(&f.noWait, "no-wait", false, "succeed even if a host has not confirmed that the grant has ended")
	cmd.Flags().Func("wait", "wait up to this `DURATION` for every host to confirm (default 5s)",
		func(typed string) error { f.wait = &typed; return nil })
}
