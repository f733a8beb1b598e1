package api

import (
	"context"
	"strings"

	"pim-ssh/broker/statement"
)

// BlockedSubjects answers GET /v1/blocked-subjects, the oldest first.
type BlockedSubjects struct {
	Subjects []BlockedSubject `json:"subjects"`
}

// BlockedSubject is an SSO subject or workload identity whose tokens the brokers refuse.
type BlockedSubject struct {
	// The blocked workload identity. If Subject is set, this is only a display name for that SSO subject.
	Of      statement.Person     `json:"of"`
	Issuer  statement.IssuerName `json:"issuer,omitzero"`
	Subject string               `json:"subject,omitzero"`
	By      statement.Person     `json:"by"`
	At      statement.Time       `json:"at"`
	Why     string               `json:"why"`
}

// SeenSubjects answers GET /v1/subjects/{person}, the latest first.
type SeenSubjects struct {
	Subjects []SeenSubject `json:"subjects"`
}

// SeenSubject is an SSO subject that has signed a message under a given user name.
type SeenSubject struct {
	Issuer  statement.IssuerName `json:"issuer"`
	Subject string               `json:"subject"`
	At      statement.Time       `json:"at"` // when this SSO identity last signed a message
}

// BlockedSubjects returns the blocked SSO subjects and workload identities.
func (c *Client) BlockedSubjects(ctx context.Context) ([]BlockedSubject, error) {
	answer, err := c.Get[BlockedSubjects](ctx, "/v1/blocked-subjects")
	return answer.Subjects, err
}

// SubjectsOf returns the SSO subjects that signed a user's latest messages in the audit log.
func (c *Client) SubjectsOf(ctx context.Context, person statement.Person) ([]SeenSubject, error) {
	answer, err := c.Get[SeenSubjects](ctx, "/v1/subjects/"+inPath(person))
	return answer.Subjects, err
}

// inPath escapes the only character of a user's name that has a meaning in a URL's path.
func inPath(person statement.Person) string { return strings.ReplaceAll(string(person), "%", "%25") }
