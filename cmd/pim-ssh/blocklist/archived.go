package blocklist

import (
	"context"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

// archivedSubjects searches the archived audit log for the SSO subjects (permanent user IDs) that have used a user
// name. It returns the newest first.
//
// This is a fallback, because brokers normally remember subjects even after they delete archived events. They do not if
// release 0.3.0 deleted the events, or if every broker has since lost its history.
//
// A read error is only a warning, because the caller already tells the user what to do when no subject is found.
func archivedSubjects(ctx context.Context, c *cli.Connection, brokers *api.Client, of statement.Person) (seen []api.SeenSubject) {
	// Skip the search if the brokers have not deleted any events. Also skip it if they refuse this query, which only
	// operators and auditors may make.
	if dropped, err := brokers.Archived(ctx); err != nil || dropped.First == 0 {
		return nil
	}

	c.Term.Info("the brokers do not know the subject of %s, so searching the archive; to skip this, use --subject", of)
	events := reader.Selection{Person: of}
	logs, err := auditlog.Connect(ctx, c)
	if err == nil {
		err = events.Open(ctx, logs)
	}
	if err == nil {
		err = events.Each(func(e event.Event, _ summary.Event) error {
			proof, _ := event.ProofOf(e)
			if signer, _ := fsm.SignerOf(c.Policy(), proof); signer.Person == of && signer.SignIn != nil {
				one := api.SeenSubject{Issuer: signer.SignIn.Issuer, Subject: signer.SignIn.Subject, At: e.Head().At}
				seen = slices.DeleteFunc(seen, func(s api.SeenSubject) bool { return s.Subject == one.Subject })
				seen = slices.Insert(seen, 0, one)
			}
			return nil
		})
	}
	// Return nothing rather than a partial result. The rest of the archive might show that a different user has also
	// had this name.
	if err != nil {
		c.Term.Warn("cannot find the subject in the archive: %s", err)
		return nil
	}
	return seen
}
