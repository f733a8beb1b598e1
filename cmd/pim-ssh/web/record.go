package web

import (
	"pim-ssh/cmd/pim-ssh/cli"
)

// auditViews are the views that read the record.
type auditViews struct{}

func newAuditViews(*cli.Env) *auditViews { return &auditViews{} }

func (*auditViews) views() []view { return nil }
