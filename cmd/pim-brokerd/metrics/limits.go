package metrics

import (
	"maps"

	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/recordingstore"
	"pim-ssh/cmd/internal/exporter"
)

// scrapeLimits emits how close this broker is to each of its limits, such as the number of connections. It also emits
// how much work the broker has turned away under overload.
func (b *Broker) scrapeLimits(s exporter.Scrape) {
	used := b.Server.LimitsUsed()
	used["connections"] = b.Listener.Used()
	used["journal"] = b.JournalUsed()
	// Ignore the error. The read fails only if the raft node has failed, and then the broker is about to stop.
	_ = b.Node.ReadStaleUnsynced(func(state *fsm.State) { maps.Copy(used, state.LimitsUsed(b.Now())) })
	b.History.WithDetector(func(d *alert.Detector) { used["open_alerts"] = float64(d.Open()) / alert.MaxAlerts })
	b.scrapeRecordings(s, used)
	s.Limits("pim_broker_limit_used_ratio", used, b.Dir)

	shed := b.Server.Shed()
	maps.Copy(shed, b.Listener.Shed())
	for work, count := range shed {
		s.Add("pim_broker_shed_total", "Work that was turned away under overload.", float64(count), "work", work)
	}
}

// scrapeRecordings emits the metrics about session recordings, if the policy has ever enabled recording. It also sets
// used["recordings"] to how full the recording store is, from 0 to 1.
func (b *Broker) scrapeRecordings(s exporter.Scrape, used map[string]float64) {
	used["recordings"] = 0
	if b.Node.Chain().KeepRecordings() == 0 {
		return
	}
	var usage recordingstore.Usage
	if b.Recordings != nil {
		usage = b.Recordings.Usage()
	}
	used["recordings"] = 1 - float64(usage.Free)/float64(max(1, usage.Used+usage.Free))
	s.Add("pim_broker_recordings_bytes", "Disk space used by recordings.", float64(usage.Used))
	s.Add("pim_broker_recordings_room_bytes", "Disk space still available for recordings.", float64(usage.Free))
	s.Add("pim_broker_pieces_stored_total", "Recording chunks stored.", float64(usage.Stored))
	s.Add("pim_broker_pieces_damaged_total", "Reads that found damage in a recording file.", float64(usage.Damaged))
	for name, behind := range b.Server.ChunksBehind() {
		s.Add("pim_broker_pieces_behind_bytes",
			"Bytes of another broker's chunk journal that are still to be copied, or -1 if that broker is not responding.",
			float64(behind), "broker", string(name))
	}
}
