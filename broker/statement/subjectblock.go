package statement

import (
	"errors"
	"strings"
)

// MaxSubject is the longest subject of an issuer in bytes.
const MaxSubject = 256

// SubjectBlock says that brokers refuse the sign-ins of one subject, or of a machine. With Lift it takes that back.
// Hosts never read it: they get the ends of the grants.
type SubjectBlock struct {
	Head `json:",embed"`
	// the machine; with a Subject only a name for people to read
	Of      Person     `json:"of"`
	Issuer  IssuerName `json:"issuer,omitzero"` // with Subject
	Subject string     `json:"subject,omitzero"`
	Lift    bool       `json:"lift,omitzero"`
	Why     string     `json:"why"` // 1–1000 bytes of UTF-8
}

func (SubjectBlock) kind() Kind { return KindSubjectBlock }

func (b SubjectBlock) check() error {
	if strings.Trim(b.Why, " ") == "" {
		return errors.New("a reason is required: give one with --why")
	}
	return firstError(b.Head.check(KindSubjectBlock, byPerson), b.checkSubject(), inField("why", CheckText(b.Why, MaxReason)))
}

func (b SubjectBlock) checkSubject() error {
	switch {
	case b.Issuer == "" && b.Subject == "":
		return checkParses("of", b.Of, ParsePerson)
	case b.Subject == "":
		return errors.New("the subject is missing")
	}
	return firstError(checkParses("of", b.Of, ParseAnyPerson), checkParses("issuer", b.Issuer, ParseIssuerName),
		inField("subject", CheckText(b.Subject, MaxSubject)))
}
