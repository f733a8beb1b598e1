package fsm

import (
	"crypto/ed25519"
	"encoding/json/v2"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// enrolUnsigned adds hosts that differ in name and identity. They have the signatures of the first, which Evolve does
// not verify.
func (dep *deployment) enrolUnsigned(b testing.TB, n int) (names []statement.HostName) {
	proof := dep.signEnrolment("w", "web")
	enrolment := bodyOf[statement.Enrolment](proof)
	token := bodyOf[statement.HostToken](enrolment.Token)
	for i := range n {
		name := statement.HostName(fmt.Sprintf("w%06d", i))
		public, _, _ := ed25519.GenerateKey(nil)
		var errs [3]error
		enrolment.Host = name
		token.Name = name
		enrolment.Identity, errs[0] = statement.KeyOfPublic(public)
		enrolment.Token.Payload, errs[1] = json.Marshal(token)
		proof.Payload, errs[2] = json.Marshal(enrolment)
		if errs != [3]error{} {
			b.Fatal(errs)
		}
		own := statement.Proof{Payload: proof.Payload}
		for _, signature := range proof.Signatures {
			own.Signatures = append(own.Signatures, append([]byte(nil), signature...))
		}
		Evolve(dep.state, &event.HostEnrolled{Header: event.Header{Index: dep.state.Index(), At: dep.now}, Host: name,
			Proof: own})
		names = append(names, name)
	}
	return names
}

// BenchmarkHundredThousandHosts is what the state costs each broker, in processor time, after all hosts have reported
// the end of one grant.
func BenchmarkHundredThousandHosts(b *testing.B) {
	const n = 100_000
	measure := func(unit string, per time.Duration, do func()) {
		runtime.GC()
		before := processorTime(b)
		do()
		b.ReportMetric(float64(processorTime(b)-before)/float64(per), unit)
	}
	for b.Loop() {
		dep := newDeployment(b)
		stem := dep.requestOf(dep.openGrant()).ID.Stem()
		s := dep.state
		names := dep.enrolUnsigned(b, n)
		s.Digest()
		var memory runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&memory)
		b.ReportMetric(float64(memory.HeapAlloc>>20), "memory-MB")
		measure("list-ms", time.Millisecond, func() { _ = slices.Collect(s.HostList().All()) })
		measure("digest-ms", time.Millisecond, func() {
			s.hostSums.Set(names[0], s.hosts.at(names[0]))
			s.Digest()
		})
		measure("ended-us", n*time.Microsecond, func() {
			for _, i := range rand.Perm(n) {
				name := names[i]
				s.changeRequest(stem, func(r *Request) { r.EndedOn = r.EndedOn.with(broker.EndedOn{Host: name, At: dep.now}) })
			}
		})
		for _, name := range names {
			s.charge(event.Spender{Host: name}, 1)
		}
		s.Digest()
		s.changeRequest(stem, func(*Request) {})
		measure("locked-ms", time.Millisecond, func() { // by a snapshot, a checkpoint and a scrape together
			s.Freeze()
			s.DigestLater()
			s.UnconfirmedEnds(dep.now, func(*Request) bool { return true })
			s.LimitsUsed(dep.now)
		})
		measure("digest-with-ends-ms", time.Millisecond, func() { s.Digest() })
		measure("snapshot-ms", time.Millisecond, func() { _ = s.Freeze().Encode(io.Discard) })
		snapshot, err := EncodeState(s)
		b.ReportMetric(float64(len(snapshot)>>20), "snapshot-MB")
		if err == nil {
			measure("load-ms", time.Millisecond, func() { _, err = DecodeState(snapshot) })
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}
