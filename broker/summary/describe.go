package summary

import (
	"cmp"
	"fmt"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Description is one event in words: who did what.
type Description struct {
	Who  string
	Stem broker.Stem // of the request or grant it is about; "" for none
	What string
}

// Describe describes an event. It leaves out the reasons that people wrote: Reason has them.
func Describe(event broker.Event) Description {
	switch e := event.(type) {
	case *broker.RequestFiled:
		return Description{string(e.Person), e.Request.Stem(), "asks for " + string(e.Role)}
	case *broker.DecisionFiled:
		return Description{string(e.Person), e.Request.Stem(), string(e.Verdict)}
	case *broker.RequestApproved:
		return Description{"", e.Request.Stem(), "approved"}
	case *broker.RequestDenied:
		return Description{string(e.Person), e.Request.Stem(), "denied"}
	case *broker.RequestWithdrawn:
		return Description{string(e.Person), e.Request.Stem(), "withdraws it"}
	case *broker.RequestExpired:
		return Description{"", e.Request.Stem(), "expired"}
	case *broker.PolicyAdopted:
		return Description{"", "", fmt.Sprintf("policy revision %d", e.Revision)}
	case *broker.PolicyAnnounced:
		return Description{"", "",
			fmt.Sprintf("custodians sign policy revision %d in place of the stewards; it counts from %s", e.Revision,
				e.From)}
	case *broker.PolicyForked:
		return Description{"", "", fmt.Sprintf("a second policy revision %d", e.Revision)}
	case *broker.HostEnrolled:
		return Description{string(e.Host), "", "joins"}
	case *broker.HostRemoved:
		return Description{string(e.Person), "", fmt.Sprintf("removes host %s: %s", e.Host,
			Body[statement.Removal](e.Proof).Why)}
	case *broker.KeysBlocked:
		return Description{string(e.Person), "", "blocks " + blockText(Body[statement.Block](e.Proof))}
	case *broker.KeysUnblocked:
		return Description{string(e.Person), "", "unblocks " + blockText(Body[statement.Block](e.Proof))}
	case *broker.HostReported:
		return describeReport(e)
	case *broker.BrokerAdded, *broker.BrokerRemoved, *broker.RulesRaised, *broker.EpochBegun:
		return describeCluster(event)
	case *broker.StatementRefused:
		return Description{string(e.Person) + string(e.Host), "", "refused: " + string(e.Statement) + ": " +
			e.Why.String()}
	default:
		return describeGrant(event)
	}
}

func blockText(b statement.Block) string {
	var keys []string
	for _, key := range b.Keys {
		keys = append(keys, key.Label())
	}
	return fmt.Sprintf("%s of %s: %s", strings.Join(keys, ", "), b.Of, b.Why)
}

func describeCluster(event broker.Event) Description {
	switch e := event.(type) {
	case *broker.BrokerAdded:
		as := "as a voter"
		if e.Watching {
			as = "without a vote"
		}
		return Description{string(e.Person), "", fmt.Sprintf("adds broker %s, disk %s, %s", e.Broker, e.Disk, as)}
	case *broker.BrokerRemoved:
		return Description{string(e.Person), "", fmt.Sprintf("removes broker %s, disk %s", e.Broker,
			cmp.Or(string(e.Disk), "it was founded with"))}
	case *broker.RulesRaised:
		return Description{string(e.Person), "", fmt.Sprintf("raises the rules to %d", e.Rules)}
	case *broker.EpochBegun:
		return Description{string(e.Person), "", fmt.Sprintf("restores the brokers, epoch %d begins: %s", e.Epoch,
			Body[statement.Restore](e.Proof).Why)}
	}
	return Description{}
}

func describeGrant(event broker.Event) Description {
	switch e := event.(type) {
	case *broker.GrantOpened:
		return Description{string(e.Grant.Person), e.Grant.Stem,
			fmt.Sprintf("may use %s on %s until %s", e.Grant.Role, Join(e.Grant.Hosts, ","), e.Grant.Until)}
	case *broker.GrantReturned:
		return Description{string(e.Person), e.Grant.Stem(), "gives it back"}
	case *broker.GrantRevoked:
		return Description{string(e.Person), e.Grant.Stem(), "revoked"}
	case *broker.GrantReviewed:
		return Description{string(e.Person), e.Grant.Stem(), "reviewed"}
	case *broker.EntryReviewed:
		return Description{string(e.Person), "", "reviewed " + EntryID(e.Session, e.Host)}
	case *broker.GrantStarted:
		return Description{"", e.Grant.Stem(), "started"}
	case *broker.RenewalAsked:
		return Description{string(e.Person), "", fmt.Sprintf("asks to be eligible for %s until %s", e.Role, e.Until)}
	case *broker.FactorEnrolled:
		return Description{string(e.Person), "", "enrols codes"}
	case *broker.FactorReset:
		return Description{string(e.Person), "", "resets the codes of " + string(e.Of)}
	case *broker.FactorsResealed:
		return Description{"", "", fmt.Sprintf("the seeds of %d people are sealed to new brokers", len(e.Seeds))}
	case *broker.GrantAlerted:
		return Description{"", e.Grant.Stem(), fmt.Sprintf("the role acts on the alert %s: %s", e.Rule, e.Action)}
	case *broker.AlertsAcknowledged:
		ids := fmt.Sprint(Body[statement.Acknowledgement](e.Proof).Alerts)
		return Description{string(e.Person), "", "acknowledges " + strings.Trim(ids, "[]")}
	case *broker.EligibilityReviewed:
		a, answer := Body[statement.Attestation](e.Proof), "remove"
		if a.Keep {
			answer = "keep"
		}
		return Description{string(e.Person), "", fmt.Sprintf("reviews %s: %s %s", a.Role, answer, Join(a.People, ","))}
	case *broker.DrillAnnounced:
		d := Body[statement.Drill](e.Proof)
		return Description{string(e.Person), "", fmt.Sprintf("announces a break-glass drill of %s on %s",
			Join(d.Custodians, ","), d.On)}
	case *broker.NotifyTested:
		return Description{string(e.Person), "", "tests the notifications"}
	case *broker.GrantLapsed:
		return Description{"", e.Grant.Stem(), "lapsed"}
	case *broker.CertificateIssued:
		return Description{"", e.Grant.Stem(), "certificate for " + e.Key.Label()}
	}
	return Description{What: string(event.Head().Kind)}
}

func describeReport(e *broker.HostReported) Description {
	var report statement.Report
	if err := statement.DecodeStrict(e.Proof.Payload, &report); err != nil {
		return Description{Who: string(e.Host), What: "reports something unreadable"}
	}
	text := Description{Who: string(e.Host), What: reportText(report)}
	if report.Account != "" && !report.What.Entry() {
		text.What += " for " + string(report.Account)
	}
	if grant, is := strings.CutPrefix(report.Grant, "g-"); is {
		text.Stem = broker.Stem(grant)
	}
	if e.Missed > 0 {
		text.What = fmt.Sprintf("%d reports before it never came; %s", e.Missed, text.What)
	}
	return text
}

// reportText describes a host's report.
func reportText(r statement.Report) string {
	switch r.What {
	case statement.LogRefused:
		return "refused a broker's record: " + r.Why
	case statement.GrantEnded:
		return fmt.Sprintf("ended %d sessions and %d processes: %s", r.Sessions, r.Processes, cmp.Or(r.Why, "over"))
	case statement.CommandRan:
		return "sudo ran: " + r.Command
	case statement.ResidueFound:
		return "found left behind: " + strings.Join(r.Items, "; ")
	case statement.HostReady:
		return fmt.Sprintf("%s, version %s: %s", r.Mode, r.Version, cmp.Or(strings.Join(r.Items, "; "), "ready"))
	case statement.HostKeysChanged:
		return "now shows " + KeysText(r.HostKeys)
	case statement.CommandRequested:
		return fmt.Sprintf("asked for %s: sudo -u %s %s", r.Asked.Role, r.Asked.As, r.Command)
	case statement.HostEntered:
		return fmt.Sprintf("%s: entered, %s: %s", r.Session, EntryKind(r), strings.Join(r.Items, "; "))
	case statement.HostLeft:
		return fmt.Sprintf("%s: over: %s", r.Session, cmp.Or(strings.Join(r.Items, "; "), "sudo ran nothing"))
	case statement.HostDrilled:
		return "break-glass drill: " + cmp.Or(strings.Join(r.Items, "; "), "passed")
	case statement.HostPrivileges:
		return "privileged without a grant: " + cmp.Or(strings.Join(r.Items, "; "), "nothing")
	default:
		return "session " + string(r.What)
	}
}

// The kinds of entry.
const (
	ByBreakglass = "break-glass"
	ByConsole    = "console"
	ByGap        = "gap" // the host's own files of entries are not whole
)

// EntryID is the id of an entry: e-N@HOST.
func EntryID(session string, host statement.HostName) string { return session + "@" + string(host) }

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
		return "the ssh host key " + all[0]
	}
	return "the ssh host keys " + strings.Join(all, ", ")
}
