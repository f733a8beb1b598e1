package notify

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"errors"
	"io/fs"
	"maps"
	"os"
	"sync"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

// cursors holds each destination's position in the audit log and its delivery status.
type cursors struct {
	mu      sync.Mutex // guards byName
	byName  api.Deliveries
	written []byte // the file's last written content; used only by save()
}

func positionOf(d api.Delivery) history.Position {
	return history.Position{Events: d.Events, Alerts: d.Alerts, Reports: d.Reports}
}

func earlier(a, b history.Position) history.Position {
	if b.Compare(a) < 0 {
		return b
	}
	return a
}

func later(a, b history.Position) history.Position {
	if b.Compare(a) > 0 {
		return b
	}
	return a
}

// load reads each named destination's saved position in the audit log. A destination without one starts at the current
// time.
func (c *cursors) load(path string, names []string, now statement.Time) error {
	var stored api.Deliveries
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &stored)
	}

	c.byName = api.Deliveries{}
	for _, name := range names {
		d := stored[name]
		d.Since = cmp.Or(d.Since, now)
		c.byName[name] = d
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// beginningOfLog is the value of Delivery.Since for a SIEM export that starts with the first event. Zero would mean
// "not set".
const beginningOfLog statement.Time = 1

// startAtBeginning makes a new destination receive the audit log from its first event. It does nothing if this broker
// has saved progress for the destination. If only another broker has, cursors.merge later skips ahead to that broker's
// position.
func (c *cursors) startAtBeginning(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d := c.byName[name]; d.Events == 0 {
		d.Since = beginningOfLog
		c.byName[name] = d
	}
}

func (c *cursors) save(path string) error {
	data, err := json.Marshal(c.copy(), json.Deterministic(true))
	if err != nil || bytes.Equal(data, c.written) {
		return err
	}
	c.written = data
	return atomicfile.WriteNoDirSync(path, data, 0o600)
}

func (c *cursors) copy() api.Deliveries {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.byName)
}

func (c *cursors) update(name string, change func(*api.Delivery)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := c.byName[name]
	change(&d)
	d.Changes++
	c.byName[name] = d
}

// merge adopts another broker's delivery positions where they are ahead of ours. It caps them at the end of our own
// log, so that another broker cannot suppress future notifications.
func (c *cursors) merge(others api.Deliveries, end history.Position) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, own := range c.byName {
		theirs, known := others[name]
		if !known {
			continue
		}

		if positionOf(theirs).Compare(end) > 0 {
			theirs.Events = end.Events
			theirs.Alerts = end.Alerts
			theirs.Reports = end.Reports
		}
		if a := theirs.Ahead; a != nil {
			within := func(p api.Position) api.Position { return api.Position(earlier(history.Position(p), end)) }
			theirs.Ahead = &api.Ahead{Critical: within(a.Critical), Read: within(a.Read), Held: a.Held, Recipients: a.Recipients}
		}

		since := min(own.Since, theirs.Since)
		if cmp.Or(cmp.Compare(theirs.Epoch, own.Epoch), positionOf(theirs).Compare(positionOf(own)),
			cmp.Compare(theirs.Changes, own.Changes)) > 0 {
			own = theirs
		}
		own.Since = since
		if own.Invalid { // the Invalid flag describes the other broker's broker.yaml, not ours
			own.Invalid = false
			own.Error = ""
		}
		own.Checksum = "" // do not adopt the other broker's checksum, which describes its own settings
		c.byName[name] = own
	}
}
