package server

import (
	"bytes"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestOneIPv6NetworkCannotExhaustAllConnections(t *testing.T) {
	p := newConnections(maxConnections, maxPerAddress)
	outsider := p.add(idleConn{"[2001:db8:0:1::1]:1"})
	var kept []*connection
	for n := range maxConnections {
		if c := p.add(idleConn{fmt.Sprintf("[2001:db8::%x]:1", n)}); c != nil {
			c.keep()
			kept = append(kept, c)
		}
	}
	if len(kept) < watchersTotal || outsider.removed || p.add(idleConn{"192.0.2.1:1"}) == nil {
		t.Fatalf("the network has %d connections; it closed an outsider's: %t", len(kept), outsider.removed)
	}
	kept[0].markUsed()
	if p.add(idleConn{"[2001:db8::1:1]:1"}) == nil || !kept[0].removed || outsider.removed {
		t.Error("a new caller did not replace the idle connection of its own network")
	}
}

func TestOneIPv6NetworkCannotExhaustRequestSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{slotWait: time.Second}
		slots := newAddressSlots(4)
		var releases []func()
		for i, c := range []struct {
			from     string
			getsSlot bool
		}{{"2001:db8::1", true}, {"2001:db8::1", true}, {"2001:db8::1", false}, {"2001:db8::2", true}, {"2001:db8::3", false},
			{"2001:db8:0:1::1", true}, {"2001:db8:0:2::1", false}} {
			release, err := s.takeSlot(t.Context(), slots, netip.MustParseAddr(c.from))
			if (err == nil) != c.getsSlot {
				t.Errorf("caller %d, from %s: %v", i, c.from, err)
			}
			if err == nil {
				releases = append(releases, release)
			}
		}
		for _, release := range releases {
			release()
		}
		if len(slots.All) > 0 || slots.Keys() > 0 {
			t.Errorf("%d slots and %d shares are left", len(slots.All), slots.Keys())
		}
	})
}

func TestPoolEnrolmentsFromOneIPv6NetworkShareRateLimit(t *testing.T) {
	p := &brokertest.Pools{Cloud: brokertest.NewProvider(t, "cloud")}
	p.PoolKey, _ = brokertest.PrivateKey(t)
	s := newTestBroker(t, p.AddTo, nil)
	p.Deployment = s.deployment
	// Taken in the future, so that nothing refills during the test.
	s.must(s.server.poolNetworks.Take("the network 2001:db8::/64", brokertest.Now()+3600, 10*senderBurst-2))
	for i, c := range []struct {
		from    string
		limited bool
	}{{"2001:db8::1", false}, {"2001:db8::2", false}, {"2001:db8::3", true}, {"2001:db8:0:1::1", false}} {
		name := statement.HostName(fmt.Sprint("app-", i))
		body, err := json.Marshal(p.Enrol(p.ByKey(name), name, brokertest.Key(t), 0))
		s.must(err)
		w := httptest.NewRecorder()
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/statements", bytes.NewReader(body))
		r.RemoteAddr = "[" + c.from + "]:1"
		s.server.ServeHTTP(deadlineRecorder{w}, r)
		if bytes.Contains(w.Body.Bytes(), []byte("rate limit")) != c.limited {
			t.Errorf("from %s: %d %s", c.from, w.Code, w.Body)
		}
	}
}
