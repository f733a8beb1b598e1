package fsm

import (
	"bytes"
	"encoding/json/v2"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Snapshots and digests have one sorted list, in whatever order the hosts reported.
func TestHostsThatReportedGrantEndAreEncodedAsOneSortedList(t *testing.T) {
	want := make([]broker.EndedOn, 10*endedPerPart)
	for i := range want {
		want[i] = broker.EndedOn{Host: statement.HostName(fmt.Sprintf("w%05d", i)), At: 1, Sessions: 2}
	}
	reportAll := func(hosts EndedHosts, at statement.Time) EndedHosts {
		for _, i := range rand.Perm(len(want)) {
			hosts = hosts.with(broker.EndedOn{Host: want[i].Host, At: at, Sessions: 1})
		}
		return hosts
	}
	once := reportAll(nil, 1)
	before := once.All()
	var restored EndedHosts
	encoded, _ := json.Marshal(once)
	if err := json.Unmarshal(encoded, &restored); err != nil {
		t.Fatal(err)
	}
	wantEncoded, _ := json.Marshal(want)
	for _, twice := range []EndedHosts{reportAll(once, 2), reportAll(restored, 2)} {
		if got, err := json.Marshal(twice); err != nil || !bytes.Equal(got, wantEncoded) {
			t.Errorf("got %.300s, %v", got, err)
		}
	}
	if !slices.Equal(once.All(), before) {
		t.Error("a later report changed the copy that a reader has")
	}
}
