package program

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	sdjournal "github.com/coreos/go-systemd/v22/journal"
)

// withFields is a slog.Handler that sends each line to journald, with structured fields for filtering in journalctl.
type withFields struct {
	host  func() string
	attrs []slog.Attr
}

// Enabled is true from slog.LevelInfo on.
func (withFields) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

// WithGroup returns h unchanged, because our log calls do not use slog groups.
func (h withFields) WithGroup(string) slog.Handler { return h }

// WithAttrs returns a handler that adds attrs to each line.
func (h withFields) WithAttrs(attrs []slog.Attr) slog.Handler {
	return withFields{h.host, slices.Concat(h.attrs, attrs)}
}

// Handle sends one line. It writes to standard error if journald does not take it.
func (h withFields) Handle(ctx context.Context, r slog.Record) error {
	var line bytes.Buffer
	if err := logTo(&line).Handler().WithAttrs(h.attrs).Handle(ctx, r); err != nil {
		return err
	}
	priority := cmp.Or(levels[r.Level], sdjournal.PriInfo)
	if sdjournal.Send(strings.TrimSuffix(line.String(), "\n"), priority, h.fields(r)) == nil {
		return nil
	}
	_, err := line.WriteTo(Stderr())
	return err
}

var levels = map[slog.Level]sdjournal.Priority{alert: sdjournal.PriAlert, slog.LevelError: sdjournal.PriErr,
	slog.LevelWarn: sdjournal.PriWarning}

func (h withFields) fields(r slog.Record) map[string]string {
	fields := map[string]string{"SYSLOG_IDENTIFIER": filepath.Base(os.Args[0]), "PIM_EVENT": r.Message}
	add := func(a slog.Attr) bool {
		switch value := a.Value.String(); {
		case value == "":
		case a.Key == "event" || a.Key == "person" || a.Key == "host":
			fields["PIM_"+strings.ToUpper(a.Key)] = value
		case a.Key == "grant" || a.Key == "request":
			if _, stem, found := strings.Cut(value, "-"); found {
				fields["PIM_GRANT"] = "g-" + stem
				fields["PIM_REQUEST"] = "r-" + stem
			}
		}
		return true
	}

	add(slog.String("host", h.host()))
	for _, a := range h.attrs {
		add(a)
	}
	r.Attrs(add)
	return fields
}
