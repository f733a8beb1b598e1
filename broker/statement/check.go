package statement

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// Limits of statements.
const (
	MaxHosts    = 1000
	MaxKeys     = 8
	MaxReason   = 1000 // bytes
	MaxTicket   = 200  // bytes
	MaxLabels   = 64
	MaxLifetime = 366 * Day // of a statement, and of the access that it asks for
	MaxSession  = 12 * 60 * 60
	MaxRead     = 60 // seconds
	maxPath     = 4096
)

// authorKind says whether a person or a host may sign a statement.
type authorKind int

const (
	byPerson authorKind = iota
	byHost
	byEither
)

// Namespace returns the SSHSIG namespace of this kind, so that a signature never counts for another kind.
func (k Kind) Namespace() string { return string(k) + "@pim-ssh" }

// signatures returns how many signatures a statement of this kind needs, and how many more it may have: custodians may
// also sign a restore.
func (k Kind) signatures() (number, more int) {
	switch k {
	case KindEnrolment:
		return 2, 0
	case KindRestore:
		return 1, MaxSignatures - 1
	default:
		return 1, 0
	}
}

// Header returns the head itself.
func (h Head) Header() Head { return h }

func (h Head) check(kind Kind, author authorKind) error {
	lifetime := Seconds(MaxLifetime)
	if kind == KindRead {
		lifetime = MaxRead
	}
	switch {
	case h.V != Version:
		return fmt.Errorf("unsupported version %d: this program reads version %d", h.V, Version)
	case h.Kind != kind:
		return fmt.Errorf("unexpected kind %.20q", h.Kind)
	case h.Deployment.IsZero():
		return errors.New("the deployment is missing")
	case h.Policy.Revision == 0 || h.Policy.Hash.IsZero():
		return errors.New("the policy revision is missing")
	case len(h.Nonce) != 32 || !only(h.Nonce, hexDigits):
		return errors.New("nonce: expected 32 lower-case hex digits")
	}
	return firstError(
		h.checkAuthor(author),
		h.checkSignIn(),
		checkBetween("created", h.Created, 1, maxTime),
		checkBetween("not_after", h.NotAfter, h.Created, h.Created.Add(lifetime)),
	)
}

func (h Head) checkAuthor(author authorKind) error {
	switch {
	case (h.Person == "") == (h.Host == ""):
		return errors.New("exactly one of the fields person and host is required")
	case h.Person != "" && author == byHost:
		return errors.New("must come from a host, not from a user")
	case h.Host != "" && author == byPerson:
		return errors.New("must come from a user, not from a host")
	case h.Person != "":
		return checkParses("person", h.Person, ParseAnyPerson)
	default:
		return checkParses("host", h.Host, ParseHostName)
	}
}

func (r Request) check() error {
	return firstError(
		r.Head.check(KindRequest, byPerson),
		checkParses("role", r.Role, ParseRoleName),
		r.checkHosts(),
		checkDuration(r.Duration),
		checkReason(r.Reason, true),
		inField("ticket", CheckText(r.Ticket, MaxTicket)),
		checkOptional("at", r.At, r.Created, r.Created.Add(MaxLifetime)),
		checkBetween("expires", r.Expires, r.Created+1, r.Created.Add(MaxLifetime)),
		checkSorted("keys", r.Keys, 0, MaxKeys, ParseKey),
		r.checkExtends(),
		checkCode("code", r.Code),
	)
}

func (r Request) checkHosts() error {
	switch {
	case r.Admin != "" && len(r.Hosts)+len(r.Labels)+len(r.Keys) > 0:
		return errors.New("an admin role is requested without hosts, labels or keys")
	case r.Admin != "":
		return checkParses("admin", r.Admin, ParseAdmin)
	case len(r.Labels) == 0:
		return checkSorted("hosts", r.Hosts, 1, MaxHosts, ParseHostName)
	case len(r.Hosts) > 0:
		return errors.New("hosts and labels cannot both be given")
	}
	return CheckLabels(r.Labels)
}

func (r Request) checkExtends() error {
	if r.Extends == "" {
		return nil
	}
	return checkID("extends", r.Extends, "g-")
}

func (d Decision) check() error {
	if err := firstError(d.Head.check(KindDecision, byPerson), checkCode("code", d.Code)); err != nil {
		return err
	}
	if d.Request.IsZero() {
		return errors.New("request: the hash is missing")
	}
	if err := checkReason(d.Reason, false); err != nil {
		return err
	}
	switch d.Verdict {
	case Approve:
		if d.Hosts != nil {
			return firstError(checkSorted("hosts", d.Hosts, 1, MaxHosts, ParseHostName),
				checkOptionalDuration(d.Duration))
		}
		return checkOptionalDuration(d.Duration)
	case Deny:
		if d.Hosts != nil || d.Duration != 0 {
			return errors.New("a denial cannot have hosts or a duration")
		}
		return nil
	default:
		return fmt.Errorf("verdict %.20q: expected approve or deny", d.Verdict)
	}
}

func (c Certificate) check() error {
	return firstError(
		c.Head.check(KindCertificate, byPerson),
		checkID("grant", c.Grant, "g-"),
		checkParses("key", c.Key, ParseKey),
	)
}

func (e End) check() error {
	if err := firstError(e.Head.check(KindEnd, byPerson), checkReason(e.Reason, false)); err != nil {
		return err
	}
	switch e.How {
	case Withdraw:
		if e.Grant != "" {
			return errors.New("withdraw applies to a request, not to a grant")
		}
		return checkID("request", e.Request, "r-")
	case Return, Revoke:
		if e.Request != "" {
			return fmt.Errorf("%s applies to a grant, not to a request", e.How)
		}
		return checkID("grant", e.Grant, "g-")
	default:
		return fmt.Errorf("how %.20q: expected withdraw, return or revoke", e.How)
	}
}

func (s Session) check() error {
	return firstError(
		s.Head.check(KindSession, byPerson),
		checkParses("key", s.Key, ParseKey),
		checkBetween("until", s.Until, s.Created+1, s.Created.Add(MaxSession)),
	)
}

func (r Read) check() error {
	if err := r.Head.check(KindRead, byEither); err != nil {
		return err
	}
	if r.Method != "GET" && r.Method != "PUT" { // PUT only creates a mailbox, which decides nothing
		return fmt.Errorf("method %.20q: expected GET or PUT", r.Method)
	}
	if !strings.HasPrefix(r.PathAndQuery, "/") || len(r.PathAndQuery) > maxPath || !only(r.PathAndQuery, printable) {
		return fmt.Errorf("path_and_query %.40q: must start with / and contain only printable ASCII", r.PathAndQuery)
	}
	return nil
}

func (r Report) check() error {
	return firstError(r.Head.check(KindReport, byHost), r.checkContent())
}

func (r Report) checkContent() error {
	if err := firstError(
		checkBetween("at", r.At, 1, maxTime),
		inField("why", CheckText(r.Why, MaxReason)),
	); err != nil {
		return err
	}
	switch {
	case r.Sequence == 0:
		return errors.New("sequence: must be at least 1")
	case r.Log.Size == 0 && !r.Log.Root.IsZero():
		return errors.New("log: has a root hash but no size")
	case r.Epoch > maxEpoch:
		return errors.New("epoch: too large")
	case r.Service == "" || !matches(r.Service, lower, lower+digits+"-_", 32):
		return fmt.Errorf("service %.40q: expected a PAM service such as sshd or sudo", r.Service)
	case r.Session != "" && (len(r.Session) > 64 || !only(r.Session, lower+digits+"-")):
		return fmt.Errorf("session %.80q: expected at most 64 characters from a-z 0-9 -", r.Session)
	case r.Grant != "" && checkID("grant", r.Grant, "g-") != nil:
		return checkID("grant", r.Grant, "g-")
	case r.Account != "" && checkParses("account", r.Account, ParseAccount) != nil:
		return checkParses("account", r.Account, ParseAccount)
	}
	return r.checkWhat()
}

// firstError returns the first error.
func firstError(errs ...error) error {
	return cmp.Or(errs...)
}

func inField(field string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", field, err)
	}
	return nil
}

// checkParses checks a value by its grammar, as it may not come from decoding.
func checkParses[T ~string](field string, v T, parse func(string) (T, error)) error {
	_, err := parse(string(v))
	return inField(field, err)
}

// checkSorted checks a list's length, its order and the grammar of its members.
func checkSorted[T ~string](field string, list []T, least, most int, parse func(string) (T, error)) error {
	if len(list) < least || len(list) > most {
		return fmt.Errorf("%s: %d given, but %d to %d are required", field, len(list), least, most)
	}
	for i, v := range list {
		if err := checkParses(field, v, parse); err != nil {
			return err
		}
		if i > 0 && list[i-1] >= v {
			return fmt.Errorf("%s: %.80q is out of order or given twice: sort them", field, v)
		}
	}
	return nil
}

func checkBetween(field string, t, least, most Time) error {
	if t < least || t > most {
		return fmt.Errorf("%s: %s is not between %s and %s", field, t, least, most)
	}
	return nil
}

func checkOptional(field string, t, least, most Time) error {
	if t == 0 {
		return nil
	}
	return checkBetween(field, t, least, most)
}

func checkDuration(d Seconds) error {
	if d < 1 || d > MaxLifetime {
		return fmt.Errorf("duration: %d seconds: must be between 1 and %d", d, MaxLifetime)
	}
	return nil
}

func checkOptionalDuration(d Seconds) error {
	if d == 0 {
		return nil
	}
	return checkDuration(d)
}

func checkReason(reason string, required bool) error {
	if required && strings.Trim(reason, " ") == "" {
		return errors.New("a reason is required: give one with --why")
	}
	return inField("reason", CheckText(reason, MaxReason))
}

// checkID checks that an id is the prefix and 26 characters of lower-case base32.
func checkID(field, id, prefix string) error {
	stem, ok := strings.CutPrefix(id, prefix)
	if !ok || len(stem) != 26 || !only(stem, lower+"234567") {
		return fmt.Errorf("%s %.40q: expected %s followed by 26 characters from a-z and 2-7", field, id, prefix)
	}
	return nil
}
