package hostview

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Host is one line of `host list -o json`. The fields that a host reports about itself are filled in only for
// operators, auditors and stewards.
type Host struct {
	Name       statement.HostName `json:"name"`
	Labels     map[string]string  `json:"labels"`
	Addresses  []string           `json:"addresses"`
	Operator   statement.Person   `json:"operator"` // who signed the host's token; empty for a pool host
	Pool       statement.PoolName `json:"pool,omitzero"`
	EnrolledAt statement.Time     `json:"enrolled_at"`
	HostKeys   []statement.Key    `json:"host_keys"`
	// Fresh is true if the host is online: it is responding, and a broker has seen it within the freshFor interval.
	Fresh    bool           `json:"fresh"`
	LastSeen statement.Time `json:"last_seen,omitzero"`
	Mode     statement.Mode `json:"mode,omitzero"`
	Version  string         `json:"version,omitzero"`
	// PolicyVersion is the newest policy version that the host can read, or 0 if unknown.
	PolicyVersion int `json:"policy_version,omitzero"`
	// RefusesP384 is true if the host's sshd would refuse a P-384 CA.
	RefusesP384 bool `json:"refuses_p384,omitzero"`
	// Ready is true if the host reports no problems and would refuse no grant. For a host in observe mode, it means
	// that enforcement can be turned on.
	Ready *bool `json:"ready,omitempty"`
	// Granting is true if a new grant would work on the host now, whichever of the host's roles it is for.
	Granting *bool `json:"granting,omitempty"`
	// Checking is true while the host's health is not known yet. Either `pim-hostd doctor` has not run since the host
	// entered its current mode, or the host is applying a new policy revision.
	Checking bool `json:"checking,omitzero"`
	// Refusals are the findings that would make the host refuse a grant, each with its fix.
	Refusals   []hoststate.Finding `json:"refusals,omitempty"`
	ReportedAt statement.Time      `json:"reported_at,omitzero"`
	Count      int                 `json:"finding_count,omitzero"`
	Findings   []string            `json:"findings,omitempty"` // set only by `host show`
	// HardLimitUntil is set if the host has sent as many reports as it may in one day. It is the time until which brokers
	// refuse most further reports from the host.
	HardLimitUntil statement.Time `json:"ceiling_until,omitzero"`
	// BreakglassIDs are the IDs of the host's unreviewed break-glass and console sessions.
	BreakglassIDs []string `json:"entries,omitempty"`

	Enrolled client.Host `json:"-"`
	live     bool        // the fields come from the host's live state, not from its last signed report
	fixes    []string    // the suggested fix for each finding, where known
	// onlySigned holds the findings that are in the host's last signed report, but not in the live state that brokers
	// show.
	onlySigned []string
	// stateFindings holds all problems that the host reports, as structs rather than text, so that warnings can group
	// hosts by cause.
	stateFindings []hoststate.Finding
}

// freshFor is how long after its last contact with a broker a host is still shown as "fresh". It can be short, because
// a healthy host stays connected all the time.
const freshFor statement.Seconds = 60

// ReadinessCells returns the SEEN, MODE, VERSION and READY columns as coloured table cells.
func (h Host) ReadinessCells(now statement.Time) []term.Cell {
	cells := term.Cells(h.Readiness(now)...)
	seen := &cells[0]
	mode := &cells[1]
	ready := &cells[3]

	seen.Tone = term.Danger
	if h.Fresh {
		seen.Tone = term.Good
	}
	if h.Mode == statement.Observing {
		mode.Tone = term.Waiting
	}

	switch {
	case len(h.Refusals) > 0, h.HardLimitUntil != 0:
		ready.Tone = term.Danger
	case h.IsReady():
		ready.Tone = term.Good
	case h.Ready != nil:
		ready.Tone = term.Waiting
	}
	return cells
}

// WarnOfProblems warns about hosts that refuse grants, have reached their daily report limit, have a failing disk,
// cannot record sessions, or lack an identity provider's keys.
func WarnOfProblems(c *cli.Connection, shown []Host) {
	warnOfRefusals(c, shown)
	WarnOfHardLimits(c, shown...)
	c.Term.WarnEach(append(diskLines(shown), unrecordedLines(shown)...))
	warnOfProviders(c, shown)
}

// findHost returns one enrolled host with its state. For operators, auditors and stewards, it also reads the host's
// findings.
func findHost(ctx context.Context, c *cli.Connection, name statement.HostName) (Host, error) {
	shown, err := ListMatching(ctx, c, api.HostsNamed(name))
	if err != nil {
		return Host{}, err
	}
	return FindIn(ctx, c, shown, name)
}

// FindIn is like findHost, but looks the host up in a list that the caller has already fetched. It does not modify the
// list.
func FindIn(ctx context.Context, c *cli.Connection, seen []Host, name statement.HostName) (host Host, err error) {
	i := slices.IndexFunc(seen, func(h Host) bool { return h.Name == name })
	if i < 0 {
		return Host{}, NoSuchHost(c, name)
	}
	host = seen[i]
	if c.Oversees() {
		err = ReadReadiness(ctx, c, &host)
	}
	return host, err
}

// NoSuchHost returns the error for a name that is not enrolled. It says if the host was removed, or suggests a similar
// name.
func NoSuchHost(c *cli.Connection, name statement.HostName) error {
	return cmp.Or(c.CheckNotRemoved(string(name)),
		cli.Missing("pim-ssh host list", "no such host: %s%s", name, cli.DidYouMean(string(name), c.SavedHostNames(""))))
}

// Facts returns the host's details as labelled fields.
func (h Host) Facts(now statement.Time) (facts []term.Field) {
	for _, f := range h.facts(now, statement.Time.String) {
		facts = append(facts, term.Field{Label: f.label, Lines: cli.NonEmpty(f.value.Text)})
	}
	return facts
}

type fact struct {
	label string
	value term.Cell
}

func (h Host) facts(now statement.Time, format func(statement.Time) string) []fact {
	readiness := h.ReadinessCells(now)
	if at := h.StaleModeAt(); at != 0 {
		readiness[1].Text += " as last reported at " + format(at)
	}
	return []fact{
		{"host", term.Cell{Text: string(h.Name)}}, {"labels", term.Cell{Text: cli.Labels(h.Labels)}},
		{"addresses", term.Cell{Text: strings.Join(h.Addresses, ", ")}},
		{"enrolled", term.Cell{Text: format(h.EnrolledAt) + ", with a token from " + h.Enrolled.SignedBy()}},
		{"identity", term.Cell{Text: h.Enrolled.Enrolment.Identity.Fingerprint()}},
		{"seen", readiness[0]}, {"mode", readiness[1]}, {"version", readiness[2]}, {"ready", readiness[3]},
		{"keys", term.Cell{Text: summary.KeysText(h.HostKeys)}},
	}
}

// Cure returns the suggested fix for Findings[finding], or "" if there is none.
func (h Host) Cure(finding int) string {
	if finding < len(h.fixes) {
		return h.fixes[finding]
	}
	return ""
}

// PrintDetails prints one host's state and findings, for pim-ssh host show.
func PrintDetails(ctx context.Context, c *cli.Connection, name statement.HostName) error {
	host, err := findHost(ctx, c, name)
	if err != nil {
		return err
	}
	entered := BreakglassOrWarn(ctx, c)
	host.BreakglassIDs = BreakglassIDsOn(entered, name)
	defer WarnOfSignedOnly(c, host)
	defer WarnOfHardLimits(c, host)

	if c.JSON() {
		return c.Term.JSON(host)
	}
	for _, f := range host.facts(c.Clock(), c.Instant) {
		f.value.Text = cmp.Or(f.value.Text, "-")
		c.Term.Result("%-10s %s", f.label, f.value)
	}

	for _, e := range BreakglassOnHosts(entered, []Host{host}) {
		c.Term.Result("%-10s %s: %s", "entered", e.ID(), e.text(c.Clock()))
	}

	for i, finding := range host.Findings {
		c.Term.Result("  %s", finding)
		if fix := host.Cure(i); fix != "" {
			c.Term.Result("    try: %s", fix)
		}
	}
	if len(host.Findings) > 0 {
		c.Term.Info("to see how to fix each finding, run on %s: pim-hostd doctor", host.Name)
	}
	return nil
}

// Readiness returns the columns SEEN, MODE, VERSION and READY.
func (h Host) Readiness(now statement.Time) []string {
	seen := "fresh"
	switch {
	case h.LastSeen == 0:
		seen = "never"
	case !h.Fresh:
		seen = "stale: " + cli.RoughDuration(now.Sub(h.LastSeen))
	}
	return []string{seen, cmp.Or(string(h.Mode), "-"), cmp.Or(h.Version, "-"), h.readyText()}
}

// StaleModeAt returns when an offline host last reported its mode (enforce or observe). It returns zero if the host is
// online, or if its mode is unknown.
func (h Host) StaleModeAt() statement.Time {
	if h.Fresh || h.Mode == "" {
		return 0
	}
	return cmp.Or(h.ReportedAt, h.LastSeen)
}

// IsReady reports whether the host has reported its state, and has no finding.
func (h Host) IsReady() bool { return h.Ready != nil && *h.Ready }

// MatchesPattern reports whether the host's name matches a shell pattern. A malformed pattern matches nothing.
func (h Host) MatchesPattern(pattern string) bool {
	matches, _ := path.Match(pattern, string(h.Name))
	return matches
}

// NewHost returns a Host with the details of its enrolment, but without its state.
func NewHost(host client.Host) Host {
	h := Host{
		Name: host.Token.Name, Labels: host.Token.Labels, Addresses: host.Token.Addresses, Operator: host.Token.Person,
		EnrolledAt: host.Enrolment.Created, HostKeys: host.Keys, Enrolled: host,
	}
	h.Pool = host.Token.Pool
	if h.Pool != "" {
		h.Operator = ""
		h.EnrolledAt = host.Token.AdmittedAt()
	}
	return h
}
