package audit

import (
	"cmp"
	"fmt"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/replay"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
)

// description is one event in words: who did what.
type description struct {
	who  string
	stem broker.Stem // of the request or grant it is about; "" for none
	what string
}

// describe describes an event. It leaves out the reasons that people wrote: reasonOf has them.
func describe(event broker.Event) description {
	switch e := event.(type) {
	case *broker.RequestFiled:
		return description{string(e.Person), e.Request.Stem(), "asks for " + string(e.Role)}
	case *broker.DecisionFiled:
		return description{string(e.Person), e.Request.Stem(), string(e.Verdict)}
	case *broker.RequestApproved:
		return description{"", e.Request.Stem(), "approved"}
	case *broker.RequestDenied:
		return description{string(e.Person), e.Request.Stem(), "denied"}
	case *broker.RequestWithdrawn:
		return description{string(e.Person), e.Request.Stem(), "withdraws it"}
	case *broker.RequestExpired:
		return description{"", e.Request.Stem(), "expired"}
	case *broker.PolicyAdopted:
		return description{"", "", fmt.Sprintf("policy revision %d", e.Revision)}
	case *broker.PolicyAnnounced:
		return description{"", "",
			fmt.Sprintf("custodians sign policy revision %d in place of the stewards; it counts from %s", e.Revision,
				e.From)}
	case *broker.PolicyForked:
		return description{"", "", fmt.Sprintf("a second policy revision %d", e.Revision)}
	case *broker.HostEnrolled:
		return description{string(e.Host), "", "joins"}
	case *broker.HostRemoved:
		return description{string(e.Person), "", fmt.Sprintf("removes host %s: %s", e.Host,
			reasonIn(e.Proof, func(r statement.Removal) string { return r.Why }))}
	case *broker.KeysBlocked:
		return description{string(e.Person), "", "blocks " + reasonIn(e.Proof, blockText)}
	case *broker.KeysUnblocked:
		return description{string(e.Person), "", "unblocks " + reasonIn(e.Proof, blockText)}
	case *broker.HostReported:
		return describeReport(e)
	case *broker.BrokerAdded, *broker.BrokerRemoved, *broker.RulesRaised, *broker.EpochBegun:
		return describeCluster(event)
	case *broker.StatementRefused:
		return description{string(e.Person) + string(e.Host), "", "refused: " + string(e.Statement) + ": " +
			e.Why.String()}
	default:
		return describeGrant(event)
	}
}

func blockText(b statement.Block) string {
	return fmt.Sprintf("%s of %s: %s", strings.Join(cli.Fingerprints(b.Keys), ", "), b.Of, b.Why)
}

func describeCluster(event broker.Event) description {
	switch e := event.(type) {
	case *broker.BrokerAdded:
		as := "as a voter"
		if e.Watching {
			as = "without a vote"
		}
		return description{string(e.Person), "", fmt.Sprintf("adds broker %s, disk %s, %s", e.Broker, e.Disk, as)}
	case *broker.BrokerRemoved:
		return description{string(e.Person), "", fmt.Sprintf("removes broker %s, disk %s", e.Broker,
			cmp.Or(string(e.Disk), "it was founded with"))}
	case *broker.RulesRaised:
		return description{string(e.Person), "", fmt.Sprintf("raises the rules to %d", e.Rules)}
	case *broker.EpochBegun:
		return description{string(e.Person), "", fmt.Sprintf("restores the brokers, epoch %d begins: %s", e.Epoch,
			reasonIn(e.Proof, func(r statement.Restore) string { return r.Why }))}
	}
	return description{}
}

func describeGrant(event broker.Event) description {
	switch e := event.(type) {
	case *broker.GrantOpened:
		return description{string(e.Grant.Person), e.Grant.Stem,
			fmt.Sprintf("may use %s on %s until %s", e.Grant.Role, cli.List(e.Grant.Hosts), e.Grant.Until)}
	case *broker.GrantReturned:
		return description{string(e.Person), e.Grant.Stem(), "gives it back"}
	case *broker.GrantRevoked:
		return description{string(e.Person), e.Grant.Stem(), "revoked"}
	case *broker.GrantReviewed:
		return description{string(e.Person), e.Grant.Stem(), "reviewed"}
	case *broker.EntryReviewed:
		return description{string(e.Person), "", "reviewed " + hosts.EntryID(e.Session, e.Host)}
	case *broker.GrantStarted:
		return description{"", e.Grant.Stem(), "started"}
	case *broker.RenewalAsked:
		return description{string(e.Person), "", fmt.Sprintf("asks to be eligible for %s until %s", e.Role, e.Until)}
	case *broker.FactorEnrolled:
		return description{string(e.Person), "", "enrols codes"}
	case *broker.FactorReset:
		return description{string(e.Person), "", "resets the codes of " + string(e.Of)}
	case *broker.GrantLapsed:
		return description{"", e.Grant.Stem(), "lapsed"}
	case *broker.CertificateIssued:
		return description{"", e.Grant.Stem(), "certificate for " + cli.Fingerprint(e.Key)}
	}
	return description{what: string(event.Head().Kind)}
}

func describeReport(e *broker.HostReported) description {
	var report statement.Report
	if err := statement.DecodeStrict(e.Proof.Payload, &report); err != nil {
		return description{who: string(e.Host), what: "reports something unreadable"}
	}
	text := description{who: string(e.Host), what: reportText(report)}
	if report.Account != "" && !report.What.Entry() {
		text.what += " for " + string(report.Account)
	}
	if grant, is := strings.CutPrefix(report.Grant, "g-"); is {
		text.stem = broker.Stem(grant)
	}
	if e.Missed > 0 {
		text.what = fmt.Sprintf("%d reports before it never came; %s", e.Missed, text.what)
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
		return "now shows " + hosts.KeysText(r.HostKeys)
	case statement.CommandRequested:
		return fmt.Sprintf("asked for %s: sudo -u %s %s", r.Asked.Role, r.Asked.As, r.Command)
	case statement.HostEntered:
		return fmt.Sprintf("%s: entered, %s: %s", r.Session, hosts.EntryKind(r), strings.Join(r.Items, "; "))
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

// signatures says who signed an event's statement, and whether the signatures hold. failed is the first event of the
// record that is not sound.
func signatures(e replay.Event, failed uint64) (text string, holds bool) {
	proof, signed := broker.ProofIn(e.Event)
	switch {
	case e.Index == failed:
		return "NOT SOUND", false
	case !signed && e.Index > failed:
		return "follows an event that is not sound", false
	case !signed:
		return "follows from the statements", true
	}
	var keys []string
	signers, err := openSigners(proof, e.Event)
	if err != nil {
		return "DOES NOT HOLD: " + err.Error(), false
	}
	for _, signer := range signers {
		name := signer.Key.Fingerprint()
		if person, held := e.Chain.Current().KeyOwner(signer.Key); held {
			name = string(person) + " " + name
		}
		keys = append(keys, name)
	}
	text = "holds: " + strings.Join(keys, "; ")
	if e.Index > failed {
		return text + "; but what came before it is not sound", false
	}
	return text, true
}

func openSigners(proof statement.Proof, event broker.Event) ([]statement.Signer, error) {
	switch event.(type) {
	case *broker.PolicyAdopted, *broker.PolicyAnnounced, *broker.PolicyForked:
		return statement.OpenPayload(statement.KindPolicy, proof)
	}
	o, err := statement.Open(proof)
	return o.Signers, err
}
