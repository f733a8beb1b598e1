package play

import (
	"context"

	"pim-ssh/broker/recording"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/text"
	"pim-ssh/cmd/pim-ssh/cli"
)

// listView prints a line for each recording.
type listView struct {
	env     *cli.Env
	heading *heading
	rows    [][]string
}

func (v *listView) begin(h *heading) error {
	v.heading = h
	return nil
}

func (v *listView) event(context.Context, recording.Event) error { return nil }

func (v *listView) remark(verify.Remark) error { return nil }

func (v *listView) end(s state) error {
	h := v.heading
	if v.env.JSON() {
		return v.env.Term.JSON(headingJSON{"recording", h, s})
	}
	lasted := ""
	if h.Until != 0 {
		lasted = cli.Duration(max(0, h.Until.Sub(h.Began)))
	}
	v.rows = append(v.rows, []string{shortID(h.Recording), shortGrant(h.Grant), h.Person, string(h.Host), h.Session,
		string(h.Account), h.Began.String(), lasted, string(s), text.Shorten(h.what(), 200)})
	return nil
}

func (v *listView) close() error {
	if len(v.rows) > 0 {
		v.env.Term.WholeTable([]string{"RECORDING", "GRANT", "PERSON", "HOST", "SESSION", "AS", "BEGAN", "LASTED", "STATE", "WHAT"}, v.rows)
	}
	return nil
}
