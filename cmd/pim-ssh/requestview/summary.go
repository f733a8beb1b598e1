package requestview

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Summary holds the key facts of a request. It appears at the top of the request's details, in a terminal or a browser,
// and as the request's row in web lists.
type Summary struct {
	Sentence
	ID             string // the request ID, or the grant ID once it is granted
	Role           statement.RoleName
	Hosts          []statement.HostName // empty if the hosts are selected by Labels instead
	Labels         map[string]string
	CommandText    string // set if the request is for one command
	Input          string // that command's
	Reason, Ticket string
	Created        statement.Time
	Status         Status
	Risk           lint.Risk
	Approvals      string            // such as "1 of 2 approvals", while the request is pending
	Answers        []client.Decision // only the valid decisions
	TimeLeft       string            // "42m left" for an active grant, "starts in 2h" for a scheduled one, or else ""
	Unusual        []string
}

// Summarise returns the Summary of a request, without contacting a broker.
func Summarise(c *cli.Connection, r client.Request) Summary {
	described, hasChanged := asDescribed(c, r)
	s := summarise(described, c.Clock())
	if hasChanged {
		s.Unusual = append(s.Unusual, "the role has changed since the request")
	}
	return s
}

// asDescribed chooses which policy revision to use for describing r's role, and returns r with that revision in
// r.Under. It also reports whether the role's privileges have changed since the request was made.
//
// For a request or grant that is over, it picks the old or the new revision, whichever makes the role riskier. This
// stops past access from looking harmless after privileges are removed from the role.
func asDescribed(c *cli.Connection, r client.Request) (_ client.Request, hasChanged bool) {
	then, known := c.Chain().At(r.Policy.Revision)
	if !known || then.Revision == r.Under.Revision || slices.Equal(policyfile.Gives(then.Roles[r.Role]), policyfile.Gives(r.Under.Roles[r.Role])) {
		return r, false
	}
	if !IsOpen(r, c.Clock()) && lint.RiskOf(then, r.Role).Level.Rank() >= lint.RiskOf(r.Under, r.Role).Level.Rank() {
		r.Under = then.As(r.SignedIn)
	}
	return r, true
}

func summarise(r client.Request, now statement.Time) Summary {
	s := Summary{Sentence: NewSentence(r, now), ID: string(r.ID()), Role: r.Role, Hosts: r.Hosts, Labels: r.Labels, Reason: r.Reason,
		Ticket: r.Ticket, Created: r.Created, Status: StatusOf(r, now), Risk: riskOf(r), CommandText: r.Command.Text, Input: r.Command.Input,
		Answers: Answers(r, now), Unusual: slices.Concat(scopeNotes(r), Notes(r, now, Span))}
	if r.Grant != nil {
		s.ID = string(r.GrantID())
		s.Hosts = r.Grant.Hosts
	}

	switch s.Status {
	case Pending:
		s.Approvals = approvalsText(r, len(s.Answers))
		if r.AwaitsBroker || r.View.MoreApprovals > 0 {
			s.Unusual = append(s.Unusual, "the brokers want more approvals than the role needs"+cli.Unverified)
		}
		if !r.IsCommand() && strings.Contains(r.Reason, "[sudo ") { // pim-ssh confirm appends "[sudo COMMAND]" to the reason
			s.Unusual = append(s.Unusual, "this grants the whole role, not only the command in the reason")
		}
		for _, d := range s.Answers {
			if d.Duration > 0 || d.Hosts != nil {
				s.Unusual = append(s.Unusual, string(d.Person)+" approved less time or fewer hosts")
			}
		}
	case Expired:
		if r.Grant == nil && r.Dossier.Ended != nil && r.Dossier.Ended.How == broker.EndedByRevoke {
			s.Unusual = append(s.Unusual, r.Refusal(now).Error())
		}
	case Scheduled:
		s.TimeLeft = "starts in " + Span(r.Grant.From.Sub(now))
	case Active:
		s.TimeLeft = Span(r.Grant.Until.Sub(now)) + " left"
	}
	return s
}

// Span formats a duration in whole minutes, so that a list does not change every second.
func Span(d statement.Seconds) string {
	if d < 60 {
		return "<1m"
	}
	return cli.RoughDuration(d - d%60)
}

// Answers returns the valid decisions, without duplicates. For a pending request it leaves out expired decisions.
func Answers(r client.Request, now statement.Time) (answers []client.Decision) {
	isPending := r.State(now) == api.Pending
	for _, d := range r.Decisions {
		if d.Counts && !(isPending && d.NotAfter < now) {
			repeats := func(other client.Decision) bool { return other.Person == d.Person && other.Verdict == d.Verdict }
			answers = append(slices.DeleteFunc(answers, repeats), d)
		}
	}
	return answers
}

// approvalsText returns text like "1 of 2 approvals". It counts only approvals that help: if a role needs one from each
// of two teams, two from the same team count as one.
func approvalsText(r client.Request, answers int) string {
	needed := policy.Slots(r.Under.Roles[r.Role].Quorum())
	missing := 0
	for _, need := range r.Needs {
		missing += need.Count
	}

	given := needed - missing
	needed += max(r.View.MoreApprovals, 0)
	// AwaitsBroker means that the request has all the approvals that the policy requires, but the broker demands extra
	// ones. "missing" then counts only those extra approvals, so compute "given" again from the increased total.
	if r.AwaitsBroker {
		given = min(answers, needed-missing)
	}
	if needed == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %s", max(given, 0), text.Count(needed, "approval"))
}

// SearchText returns the text that a list's search box matches against.
func (s Summary) SearchText() string {
	_, stem, _ := strings.Cut(s.ID, "-")
	return strings.Join(append(text.Strings(s.Hosts), "r-"+stem, "g-"+stem, s.String(), string(s.Role), s.CommandText, s.Reason, s.Ticket), " ")
}

// fields formats the summary as the first fields of a request's card.
func (s Summary) fields(state string) []term.Field {
	fields := []term.Field{
		{Label: "summary", Weight: term.Decisive, Lines: []string{s.String()}, Tone: term.Bold},
		CommandField(s.CommandText),
		InputField(s.Input),
		{Label: "why", Weight: term.Notable, Lines: []string{s.Reason}, Quoted: true},
		{Label: "ticket", Weight: term.Notable, Lines: cli.NonEmpty(s.Ticket), Quoted: true},
		{Label: stateLabel, Weight: term.Background, Join: ", ", Lines: append(cli.NonEmpty(state), cli.NonEmpty(s.Approvals)...), Tone: s.Status.Tone()},
		RiskField(s.Risk),
		{Label: "unusual", Weight: term.Notable, Join: "; ", Lines: s.Unusual, Tone: term.Waiting},
	}
	for i := range fields {
		fields[i].InSummary = true
	}
	return fields
}

const stateLabel = "state"

// RiskField is the risk of a role on a card.
func RiskField(risk lint.Risk) term.Field {
	if risk.Level == "" {
		return term.Field{}
	}
	return term.Field{Label: "risk", Weight: term.Decisive, Lines: []string{string(risk.Level) + ": " + risk.Why},
		Tone: map[lint.Level]term.Tone{lint.High: term.Danger, lint.Medium: term.Waiting}[risk.Level]}
}
