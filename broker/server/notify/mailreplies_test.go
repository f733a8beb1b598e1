package notify

import (
	"errors"
	"net"
	"strings"
	"testing"
)

// sendTo sends a batch to a server that follows one script across all connections. It returns what send returned, and
// everything that the client said.
func sendTo(t *testing.T, to sender, listener net.Listener, batch []message, script smtpScript) (int, string, error) {
	heard := make(chan string)
	go func() {
		var all strings.Builder
		turns := map[string]int{}
		for {
			conn, err := listener.Accept()
			if err != nil {
				heard <- all.String()
				return
			}
			all.WriteString(script.resume(conn, turns))
		}
	}()
	taken, err := to.send(t.Context(), batch)
	listener.Close()
	return taken, <-heard, err
}

func TestMailIsDroppedOnlyIfRecipientOrContentIsRejected(t *testing.T) {
	for _, c := range []struct {
		step, reply string
		isDropped   bool
	}{
		{"RCPT", "550 relay not permitted", false},
		{"RCPT", "550 Unrouteable address", false},
		{"RCPT", "550-Verification failed for <pim@test>\r\n550-Unknown user\r\n550 Sender verify failed", false},
		{"RCPT", "550 5.1.0 <pim@test>: Sender address rejected: User unknown", false},
		{"RCPT", "553 sorry, that domain isn't in my list of allowed rcpthosts (#5.7.1)", false},
		{"RCPT", "450 4.1.1 Unknown user", false},
		{"RCPT", "450 Unknown user", false},
		{"MAIL", "550 5.1.1 Unknown user", false},
		// https://github.com/MicrosoftDocs/OfficeDocs-Support/issues/1150
		{".", "554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException", false},
		// https://github.com/FusionAuth/fusionauth-issues/issues/220
		{".", "554 5.2.0 STOREDRV.Submission.Exception:SendAsDeniedException.MapiExceptionSendAsDenied", false},
		// https://github.com/PHPMailer/PHPMailer/issues/2113
		{".", "550 5.4.5 Daily user sending quota exceeded.", false},
		{"DATA", "550 5.4.5 Daily user sending quota exceeded.", false},
		{".", "554 Message rejected: Email address is not verified.", false},
		{".", "552 too many messages today", false},

		{"RCPT", "550 Unknown user", true},
		{"RCPT", "550-5.1.1 The account\r\n550 5.1.1 does not exist", true},
		{"RCPT", "550 5.1.10 RESOLVER.ADR.RecipientNotFound", true},
		{"RCPT", "501 5.1.3 Bad recipient address syntax", true},
	} {
		to, listener := listenForMail(t, "", "")
		_, _, err := sendTo(t, to, listener, mailBatch(1, ""), smtpScript{c.step: c.reply})
		if err == nil || errors.Is(err, errRejected) != c.isDropped || !strings.Contains(err.Error(), c.reply[len(c.reply)-10:]) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestARefusedMailIsReplacedByANoticeEvenIfTheServerHangsUp(t *testing.T) {
	to, listener := listenForMail(t, "", "")
	_, heard, err := sendTo(t, to, listener, mailBatch(1, "lottery"), smtpScript{".": "550 no|250 ok|550 no", "QUIT": "hang up"})
	mails := strings.Split(heard, "DATA\n")[1:]
	if !errors.Is(err, errRejected) || len(mails) != 3 || !strings.Contains(mails[1], "refused notification 0") ||
		strings.Contains(mails[1], "lottery") {
		t.Errorf("%v after:\n%s", err, heard)
	}
}
