package notify

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
)

// datadog sends to version 2 of Datadog's log intake.
type datadog struct {
	*poster
	ocsf bool
}

func newDatadog(f SIEMExport, client *poster) sender {
	client.defaultPath("/api/v2/logs")
	client.header.Set("DD-API-KEY", client.header.Get("Authorization"))
	client.header.Del("Authorization")
	return datadog{client, f.Format == "ocsf"}
}

// datadogLog is one Datadog log entry. The row is nested, because Datadog reserves the top-level fields source and
// severity.
type datadogLog struct {
	Source    string          `json:"ddsource"`
	Tags      string          `json:"ddtags"`
	Service   string          `json:"service"`
	Hostname  string          `json:"hostname"`
	Status    policy.Severity `json:"status"`
	Timestamp int64           `json:"timestamp"` // in milliseconds
	Message   string          `json:"message"`
	Row       summary.Event   `json:"pim,omitzero"`
	OCSF      summary.OCSF    `json:"ocsf,omitzero"`
}

// datadogOldest is the maximum age of a timestamp that we send; older rows get the current time. Datadog silently drops
// logs that are more than 18 hours old.
const datadogOldest = 17 * time.Hour

func (d datadog) send(ctx context.Context, batch []message) (int, error) {
	sent, a, err := d.post(ctx, batch, "application/json", d.encode, joinArray)
	if err != nil {
		return 0, err
	}
	isAcceptedByV1 := a.status == http.StatusOK && string(bytes.TrimSpace(a.body)) == "{}"
	if a.status != http.StatusAccepted && !isAcceptedByV1 {
		return 0, d.refusal(a, slices.Contains(aboutRows, a.status))
	}
	return sent, nil
}

func (d datadog) encode(m message) ([]byte, error) {
	at := stamp(m.Event, longestLate).Std()
	if time.Since(at) > datadogOldest {
		at = time.Now()
	}
	log := datadogLog{Source: "pim-ssh", Tags: "deployment:" + m.deployment, Service: "pim-ssh", Hostname: m.host(),
		Status: m.Severity, Timestamp: at.UnixMilli(), Message: m.Sentence()}
	if d.ocsf {
		log.OCSF = m.AsOCSF()
	} else {
		log.Row = m.Event
	}
	return marshal(log)
}
