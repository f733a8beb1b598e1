package notify

import (
	"errors"
	"fmt"
	"io"
	"net/textproto"
	"regexp"
	"slices"
	"strings"
)

// Names of the steps in an SMTP session. The step at which an error occurs helps to tell whether the login, the
// recipient or the mail itself is at fault.
const (
	stepAuth    = "AUTH"
	stepRcpt    = "RCPT"
	stepContent = "the mail's text"
)

// smtpReply is an error reply from an SMTP server.
type smtpReply struct {
	step string
	code int
	text string // may begin with an RFC 3463 enhanced status code
}

func inStep(step string, err error) error {
	if reply, is := errors.AsType[*textproto.Error](err); is {
		return &smtpReply{step, reply.Code, reply.Msg}
	} else if errors.Is(err, io.EOF) {
		return fmt.Errorf("the server closed the connection in response to %s", step)
	} else if err != nil {
		return fmt.Errorf("%s: %w", step, err)
	}
	return nil
}

func (r *smtpReply) Error() string {
	return fmt.Sprintf("the server answered %s with %d %s", r.step, r.code, r.text)
}

var enhancedStatus = regexp.MustCompile(`^\d\.\d+\.\d+`)

func (r *smtpReply) hasStatus(statuses ...string) bool {
	return slices.Contains(statuses, enhancedStatus.FindString(r.text))
}

// overQuota reports that the mailbox is full, or that the sender has sent too much.
func (r *smtpReply) overQuota() bool {
	return r.hasStatus("5.2.2") || strings.Contains(strings.ToLower(r.text), "quota")
}

func (r *smtpReply) tooLarge() bool {
	return (r.code/100 == 5 && r.hasStatus("5.3.4", "5.2.3")) || (r.code == 552 && r.step != stepRcpt && !r.overQuota())
}

// mayRefuseContent reports whether the mail's content may be why the server refused it, because a permanent error came
// after the text was sent. This is not certain: servers often reply the same way if the sender is blocked or may not
// use the From address.
func (r *smtpReply) mayRefuseContent() bool {
	return r.step == stepContent && r.code/100 == 5 && !r.overQuota()
}

// unknownUser matches SMTP error texts that say that the recipient does not exist. It is needed for servers such as
// Exim, which send no enhanced status code like 5.1.1.
var unknownUser = regexp.MustCompile(`(?i)^(unknown user|user unknown|no such (user|mailbox)( here)?)\.?$`)

// refusesMailbox reports that the recipient is unknown, malformed or has moved. The code 550 alone does not say so:
// servers also use it to refuse the sender or relaying, which an administrator can fix.
func (r *smtpReply) refusesMailbox() bool {
	return r.step == stepRcpt && r.code/100 == 5 &&
		(r.hasStatus("5.1.1", "5.1.3", "5.1.6", "5.1.10") || unknownUser.MatchString(r.text))
}
