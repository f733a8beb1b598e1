package playback

import (
	"context"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Play opens the brokers' audit logs, shows the recordings that s selects, and prints the verdict.
func Play(ctx context.Context, env *cli.Env, s *reader.Selection, o Options) error {
	if _, err := auditlog.Open(ctx, env, "", s); err != nil {
		return err
	}
	auditlog.PrintPeriod(env, s.Question)
	recordings, accesses, err := find(ctx, s)
	if err != nil {
		return err
	}
	show := NewShow(env, o)
	return show.Finish(show.all(ctx, recordings, accesses))
}

// find returns the grants and break-glass sessions to play.
func find(ctx context.Context, s *reader.Selection) (*reader.Recordings, []*summary.Access, error) {
	recordings, err := s.Recordings(ctx)
	if err != nil {
		return nil, nil, err
	}
	accesses, err := recordings.Accesses()
	return recordings, accesses, err
}

func (s *Show) all(ctx context.Context, recordings *reader.Recordings, accesses []*summary.Access) error {
	skipped, rest, err := recordings.Each(ctx, accesses, func(a *accesscheck.Access) error { return s.Access(ctx, a, recordings.Stores) })
	s.NotRecorded += skipped
	s.AddReasons(rest.Reasons...)
	return err
}
