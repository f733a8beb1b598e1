package summary

import (
	"cmp"
	"fmt"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/inventory"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Description is one event in words: who did what.
type Description struct {
	Who  string
	Stem broker.Stem // of the request or grant it is about; "" for none
	What string
}

// Describe describes an event. It leaves out the reasons that people wrote: Reason has them.
func Describe(ev event.Event) Description {
	switch e := ev.(type) {
	case *event.RequestFiled:
		return Description{string(e.Person), e.Request.Stem(), "requests " + string(e.Role)}
	case *event.DecisionFiled:
		return Description{string(e.Person), e.Request.Stem(), string(e.Verdict)}
	case *event.RequestApproved:
		return Description{"", e.Request.Stem(), "approved"}
	case *event.RequestDenied:
		return Description{string(e.Person), e.Request.Stem(), "denied"}
	case *event.RequestWithdrawn:
		return Description{string(e.Person), e.Request.Stem(), "withdraws the request"}
	case *event.RequestExpired:
		return Description{"", e.Request.Stem(), "expired"}
	case *event.PolicyAdopted:
		return Description{"", "", fmt.Sprintf("policy revision %d", e.Revision)}
	case *event.PolicyAnnounced:
		return Description{"", "",
			fmt.Sprintf("custodians sign policy revision %d instead of the stewards; it takes effect at %s", e.Revision,
				e.From)}
	case *event.PolicyForked:
		return Description{"", "", fmt.Sprintf("a second, different policy was signed as revision %d", e.Revision)}
	case *event.RevisionProposed:
		return Description{string(e.Person), "", fmt.Sprintf("proposes policy revision %d", e.Revision)}
	case *event.RevisionSigned:
		return Description{"", "", fmt.Sprintf("the proposed policy revision %d has %s", e.Revision,
			count(len(e.Proof.Signatures), "signature", "signatures"))}
	case *event.RevisionDeclined:
		if e.Withdrawn {
			return Description{string(e.Person), "", fmt.Sprintf("withdraws the proposed policy revision %d", e.Revision)}
		}
		return Description{string(e.Person), "", fmt.Sprintf("declines the proposed policy revision %d", e.Revision)}
	case *event.HostEnrolled:
		return Description{string(e.Host), "", "joins" + poolText(e.Proof)}
	case *event.HostRenewed:
		return Description{string(e.Host), "", renewalText(e)}
	case *event.HostDropped:
		return Description{"", "", dropText(e)}
	case *event.HostRemoved:
		return Description{string(e.Person), "", fmt.Sprintf("removes host %s: %s", e.Host,
			Body[statement.Removal](e.Proof).Why)}
	case *event.KeysBlocked:
		return Description{string(e.Person), "", "blocks " + blockText(Body[statement.Block](e.Proof))}
	case *event.KeysUnblocked:
		return Description{string(e.Person), "", "unblocks " + blockText(Body[statement.Block](e.Proof))}
	case *event.SubjectBlocked:
		return Description{string(e.Person), "", "blocks " + subjectBlockText(e.Proof)}
	case *event.SubjectUnblocked:
		return Description{string(e.Person), "", "unblocks " + subjectBlockText(e.Proof)}
	case *event.HostReported:
		row := Of(e)
		return Description{row.Actor, row.Request.Stem(), row.What}
	case *event.BrokerAdded:
		as := "as a voter"
		if e.Watching {
			as = "as a non-voting broker"
		}
		return Description{string(e.Person), "", fmt.Sprintf("adds broker %s, disk %s, %s", e.Broker, e.Disk, as)}
	case *event.BrokerRemoved:
		return Description{string(e.Person), "", fmt.Sprintf("removes broker %s, disk %s", e.Broker,
			cmp.Or(string(e.Disk), "of a founding member"))}
	case *event.RulesRaised:
		return Description{string(e.Person), "", fmt.Sprintf("raises the cluster's rules version to %d", e.Rules)}
	case *event.EpochBegun:
		return Description{string(e.Person), "", fmt.Sprintf("restores the brokers from a backup, starting epoch %d: %s", e.Epoch,
			Body[statement.Restore](e.Proof).Why)}
	case *event.StatementRefused:
		return Description{string(e.Person) + string(e.Host), "",
			fmt.Sprintf("refused: %s: %s", e.Statement, e.Why)}
	case *event.GrantOpened:
		return Description{string(e.Grant.Person), e.Grant.Stem,
			fmt.Sprintf("may use %s on %s until %s", e.Grant.Role, Join(Scope(e.Grant.Hosts, e.Grant.Labels), ","), e.Grant.Until)}
	case *event.GrantReturned:
		return Description{string(e.Person), e.Grant.Stem(), "ends the grant early"}
	case *event.GrantRevoked:
		return Description{string(e.Person), e.Grant.Stem(), "revoked"}
	case *event.GrantReviewed:
		return Description{string(e.Person), e.Grant.Stem(), "reviewed"}
	case *event.EntryReviewed:
		return Description{string(e.Person), "", "reviewed " + EntryID(e.Session, e.Host)}
	case *event.GrantStarted:
		return Description{"", e.Grant.Stem(), "started"}
	case *event.RenewalAsked:
		return Description{string(e.Person), "", fmt.Sprintf("requests eligibility for %s until %s", e.Role, e.Until)}
	case *event.FactorEnrolled:
		return Description{string(e.Person), "", "enrols a TOTP secret"}
	case *event.FactorReset:
		return Description{string(e.Person), "", "resets the TOTP secret of " + string(e.Of)}
	case *event.DiskFilling:
		return Description{"", "", fmt.Sprintf("broker %s has disk space left for %s", e.Broker, count(int(e.Days), "day", "days"))}
	case *event.FactorsResealed:
		return Description{"", "", fmt.Sprintf("the TOTP secrets of %s were re-encrypted for the current brokers",
			count(len(e.Seeds), "user", "users"))}
	case *event.ProviderKeysChanged:
		return Description{"", "", providerKeysText(e.Set)}
	case *event.GrantAlerted:
		return Description{"", e.Grant.Stem(), fmt.Sprintf("the role responds to the alert %s: %s", e.Rule, e.Action)}
	case *event.AlertsAcknowledged:
		ids := fmt.Sprint(Body[statement.Acknowledgement](e.Proof).Alerts)
		return Description{string(e.Person), "", "acknowledges " + strings.Trim(ids, "[]")}
	case *event.EligibilityReviewed:
		a, answer := Body[statement.Attestation](e.Proof), "remove"
		if a.Keep {
			answer = "keep"
		}
		return Description{string(e.Person), "", fmt.Sprintf("reviews %s: %s %s", a.Role, answer, Join(a.People, ","))}
	case *event.DrillAnnounced:
		d := Body[statement.Drill](e.Proof)
		return Description{string(e.Person), "", fmt.Sprintf("announces a break-glass drill of %s on %s",
			Join(d.Custodians, ","), d.On)}
	case *event.RecordArchived:
		a := Body[statement.Archive](e.Proof)
		return Description{string(e.Person), "", fmt.Sprintf(
			"archived the first %d events, up to %s; brokers may now drop them", a.Size, a.Until)}
	case *event.BudgetSpent:
		return describeSpent(e)
	case *event.RefusalsSummed:
		return describeRefusals(e)
	case *event.NotifyTested:
		return Description{string(e.Person), "", "sends a test notification"}
	case *event.GrantLapsed:
		return Description{"", e.Grant.Stem(), "lapsed"} // a released one-word value, which scripts and SIEM rules match
	case *event.CertificateIssued:
		return Description{"", e.Grant.Stem(), "certificate for " + e.Key.Label()}
	default:
		return Description{What: string(ev.Head().Kind)}
	}
}

func providerKeysText(set policy.KeySet) string {
	var ids []string
	for _, key := range set.Keys {
		ids = append(ids, cmp.Or(key.ID, "a key without an id"))
	}
	return fmt.Sprintf("the identity provider's keys at %s are now: %s", set.From.URL, Some(ids, ", "))
}

// SubjectText names what a statement.SubjectBlock is about.
func SubjectText(of statement.Person, issuer statement.IssuerName, subject string) string {
	if subject == "" {
		return "workload identity " + string(of)
	}
	return fmt.Sprintf("%s, subject %s at %s", of, subject, issuer)
}

func subjectBlockText(p statement.Proof) string {
	b := Body[statement.SubjectBlock](p)
	return SubjectText(b.Of, b.Issuer, b.Subject) + ": " + b.Why
}

func blockText(b statement.Block) string {
	var keys []string
	for _, key := range b.Keys {
		keys = append(keys, key.Label())
	}
	return fmt.Sprintf("%s of %s: %s", strings.Join(keys, ", "), b.Of, b.Why)
}

func describeReport(report statement.Report, missed uint64) string {
	what := reportText(report)
	if report.Account != "" && !report.What.Entry() && report.What != statement.SessionRecorded {
		what += " for " + string(report.Account)
	}
	if missed > 0 {
		what = count(missed, "report", "reports") + " before this one never arrived; " + what
	}
	return what
}

// reportText describes a host's report.
func reportText(r statement.Report) string {
	switch r.What {
	case statement.LogRefused:
		return "rejected a broker's audit log: " + r.Why
	case statement.GrantEnded:
		if r.IsCaughtUp() {
			return r.Why
		}
		return fmt.Sprintf("ended %s and %s: %s", count(r.Sessions, "session", "sessions"),
			count(r.Processes, "process", "processes"), cmp.Or(r.Why, "over"))
	case statement.SessionRecorded:
		return anchorText(r)
	case statement.ReportsBatched:
		return batchText(r)
	case statement.ReportsSummed:
		return "counted " + SumText(r)
	case statement.CommandRan:
		return "sudo ran: " + r.Command
	case statement.ResidueFound:
		return residueText(inventory.ParseResidue(r.Items))
	case statement.HostReady:
		return fmt.Sprintf("%s, version %s: %s", r.Mode, r.Version, cmp.Or(strings.Join(r.Items, "; "), "ready"))
	case statement.HostKeysChanged:
		return "now presents " + KeysText(r.HostKeys)
	case statement.CommandRequested:
		if r.Asked == nil { // only in a forged record
			return "requested: sudo " + r.Command
		}
		return fmt.Sprintf("requested %s: sudo -u %s %s", r.Asked.Role, r.Asked.As, r.Command)
	case statement.HostEntered:
		return fmt.Sprintf("%s: session began, %s: %s", r.Session, EntryKind(r), strings.Join(r.Items, "; "))
	case statement.HostLeft:
		return fmt.Sprintf("%s: session ended: %s", r.Session, cmp.Or(strings.Join(r.Items, "; "), "no sudo commands"))
	case statement.HostDrilled:
		return "break-glass drill: " + cmp.Or(strings.Join(r.Items, "; "), "passed")
	case statement.HostPrivileges:
		return "standing privileges: " + cmp.Or(strings.Join(r.Items, "; "), "none")
	default:
		return "session " + string(r.What)
	}
}

// anchorText says how far a recording has come.
func anchorText(r statement.Report) string {
	if r.Anchor == nil || r.Anchor.Pieces == 0 {
		return fmt.Sprintf("session %s is not recorded: %s", r.Session, cmp.Or(r.Why, "the host gave no reason"))
	}
	text := fmt.Sprintf("recorded session %s in %s", r.Session, count(r.Anchor.Pieces, "chunk", "chunks"))
	if !r.Anchor.Last {
		text += " so far"
	}
	if r.Anchor.Gaps > 0 {
		text += ", with " + count(r.Anchor.Gaps, "gap", "gaps")
	}
	if r.Why != "" {
		text += ": " + r.Why
	}
	return text
}

func count[N int | uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

func residueText(r inventory.Residue) string {
	items := strings.Join(r.Items(statement.MaxItems), "; ")
	if r.Cleared != "" {
		return "found changes, " + items
	}
	return "found changes left behind: " + items
}

// The kinds of entry.
const (
	ByBreakglass = "break-glass"
	ByConsole    = "console"
	ByGap        = "gap" // the host's own files of entries are not whole
)

// EntryID is the id of an entry: e-N@HOST.
func EntryID(session string, host statement.HostName) string { return session + "@" + string(host) }

// DrillID is the id of a drill: d- and the index of its first announcement.
func DrillID(first uint64) string { return fmt.Sprint("d-", first) }

// EntryKind names the way in: break-glass, console, or gap where the host does not know.
func EntryKind(r statement.Report) string {
	switch r.Service {
	case "sshd":
		return ByBreakglass
	case "login":
		return ByConsole
	}
	return ByGap
}

// KeysText names the ssh keys of a host.
func KeysText(keys []statement.Key) string {
	var all []string
	for _, key := range keys {
		all = append(all, key.Fingerprint())
	}
	if len(all) == 1 {
		return "the SSH host key " + all[0]
	}
	return "the SSH host keys " + strings.Join(all, ", ")
}
