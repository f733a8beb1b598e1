package cli

import (
	"encoding/json/v2"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/statement"
)

// Refusal describes the last command that was refused, for pim-ssh explain. It stores only the command's name and first
// argument, never a reason or a code.
type Refusal struct {
	At      statement.Time `json:"at"`
	Command string         `json:"command"`
	About   string         `json:"about"` // the command's first argument: ROLE@SCOPE, an ID, or ""
	Kind    broker.Kind    `json:"kind"`
	Message string         `json:"message"`
	Hint    string         `json:"hint"`
}

const refusalFile = "refusal"

// SaveRefusal saves err for pim-ssh explain, if it is a refusal and the user has joined a deployment. It fails
// silently, because explain is only a convenience.
func (e *Env) SaveRefusal(err error) {
	var refused *broker.Error
	if !errors.As(err, &refused) || e.Command == "" || e.Command == "explain" {
		return
	}
	switch refused.Kind {
	case broker.Denied, broker.Missing, broker.Conflict, broker.Expired:
	default:
		return
	}

	data, err := json.Marshal(Refusal{
		At: e.Clock(), Command: e.Command, About: e.Subject, Kind: refused.Kind, Message: err.Error(),
		Hint: refused.Hint,
	})
	state, unknown := e.StateDir()
	if err != nil || unknown != nil {
		return
	}
	if filecheck.Exists(filepath.Join(state, "chain")) {
		_ = WriteFile(filepath.Join(state, refusalFile), data, 0o600)
	}
}

// LastRefusal returns the refusal that SaveRefusal saved last.
func (e *Env) LastRefusal() (Refusal, error) {
	path, err := e.StatePath(refusalFile)
	if err != nil {
		return Refusal{}, err
	}

	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Refusal{}, Missing("pim-ssh explain ROLE", "no command has been refused on this computer yet")
	}
	if err != nil {
		return Refusal{}, err
	}

	var last Refusal
	if err := statement.DecodeStrict(data, &last); err != nil {
		return Refusal{}, Invalid("pim-ssh explain ROLE", "%s: %v", path, err)
	}
	return last, nil
}
