package statement

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// Limits of signed messages.
const (
	MaxHosts    = 1000
	MaxKeys     = 8
	MaxReason   = 1000 // bytes
	MaxTicket   = 200  // bytes
	MaxLabels   = 64
	MaxLifetime = 366 * Day // the longest that a message can be valid, and the longest duration that it can request
	MaxSession  = 12 * 60 * 60
	MaxRead     = 60 // the longest that a signed API read can be valid, in seconds
	maxPath     = 4096
)

// authorKind says whether a user or a host may sign a message.
type authorKind int

const (
	byPerson authorKind = iota
	byHost
	byEither
)

// Namespace returns the SSHSIG namespace of this kind, so that a signature is never valid for another kind.
func (k Kind) Namespace() string { return string(k) + "@pim-ssh" }

// signatures returns how many signatures a message of this kind must have, and how many more it may have. Custodians
// can add theirs to a restore, and a machine's former identity adds its own to an enrolment.
func (k Kind) signatures() (required, optional int) {
	switch k {
	case KindEnrolment:
		return 2, 1
	case KindRestore:
		return 1, MaxSignatures - 1
	default:
		return 1, 0
	}
}

// Header implements Body for every type that embeds Head.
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

// firstError returns the first error that is not nil. All the checks have run by then, so none may rely on another.
func firstError(errs ...error) error {
	return cmp.Or(errs...)
}

func inField(field string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", field, err)
	}
	return nil
}

// checkParses checks a field's syntax with the given parser. JSON decoding runs the same parser, but not for a field
// that is absent, or for a message that was built in Go code.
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
