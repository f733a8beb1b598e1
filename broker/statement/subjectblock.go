package statement

import (
	"errors"
	"strings"
)

// MaxSubject is the maximum length of an SSO subject, in bytes.
const MaxSubject = 256

// SubjectBlock tells brokers to refuse all tokens of one SSO user or workload identity. If Lift is set, it removes that
// block instead. Hosts never see this message, and only learn that the affected grants have ended.
type SubjectBlock struct {
	Head `json:",embed"`
	// Of names the workload identity or SSO user to block. For an SSO user, the name is only for display, because the
	// Issuer and Subject fields identify the user.
	Of      Person     `json:"of"`
	Issuer  IssuerName `json:"issuer,omitzero"` // required if Subject is set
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
