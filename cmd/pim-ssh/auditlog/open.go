package auditlog

import (
	"context"
	"os"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// ReaderConfig returns a configuration for reading the audit log that uses the user's terminal, clock and state
// directory.
func ReaderConfig(c *cli.Connection) (reader.Config, error) {
	checkpoints, err := c.StatePath("checkpoints")
	return reader.Config{Chain: c.Chain, Checkpoints: checkpoints, Archive: c.Archive, Getenv: c.Getenv,
		Now: c.Now, Warn: c.Term.Warn,
		Progress: func(task string, total uint64) reader.Progress { return c.Term.Progress(task, total) }}, err
}

// Connect opens the log of every broker that answers.
func Connect(ctx context.Context, c *cli.Connection) (*reader.Logs, error) {
	config, err := ReaderConfig(c)
	if err != nil {
		return nil, err
	}
	return reader.Connect(ctx, config, c.Client)
}

func connectAsAuditor(ctx context.Context, c *cli.Connection) (*reader.Logs, error) {
	stranger := cli.Denied("ask one of the auditors listed by pim-ssh policy show", "%s is not an auditor", c.Person())
	if err := c.RequireAdmin(stranger, statement.Auditor); err != nil {
		return nil, err
	}
	return Connect(ctx, c)
}

// OpenLogs opens the brokers' logs, or the copy in a directory.
func OpenLogs(ctx context.Context, env *cli.Env, dir string) (*cli.Connection, *reader.Logs, error) {
	if dir == "" {
		c, err := env.Connect(ctx)
		if err != nil {
			return nil, nil, err
		}
		logs, err := connectAsAuditor(ctx, c)
		return c, logs, err
	}

	c, err := env.Offline()
	if err != nil {
		return nil, nil, err
	}
	config, err := ReaderConfig(c)
	if err != nil {
		return nil, nil, err
	}
	logs, err := reader.OpenCopy(ctx, config, dir, os.DirFS(dir))
	return c, logs, err
}

// Open prepares s for reading events from the brokers' audit logs or, if dir is set, from a copy of the audit log in
// that directory.
func Open(ctx context.Context, env *cli.Env, dir string, s *reader.Selection) (*cli.Connection, error) {
	if err := reader.CheckID(s.ID); err != nil { // reject a malformed ID before contacting any broker
		return nil, err
	}
	c, logs, err := OpenLogs(ctx, env, dir)
	if err != nil {
		return nil, err
	}
	s.Person = c.UserNamed(string(s.Person))
	return c, s.Open(ctx, logs)
}

// OpenWith is Open for a caller that is connected already.
func OpenWith(ctx context.Context, c *cli.Connection, s *reader.Selection) error {
	logs, err := connectAsAuditor(ctx, c)
	if err != nil {
		return err
	}
	s.Person = c.UserNamed(string(s.Person))
	return s.Open(ctx, logs)
}
