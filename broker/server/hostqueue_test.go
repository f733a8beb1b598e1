package server

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func networkNumber(n byte) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, n}), 32)
}

func TestHostQueueAdmitsNewestHostOfEachNetworkInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newHostQueue(1)
		var order []string
		leave := map[string]func() bool{}
		for _, host := range []string{"a1", "b1", "c1", "d1", "d2", "d3"} {
			leave[host] = q.join(networkNumber(host[0]), func() { order = append(order, host) })
		}
		if leave["b1"]() {
			t.Error("a host was admitted before the round")
		}
		q.awaitRound()
		if want := []string{"d3", "c1", "a1", "d2", "d1"}; !leave["a1"]() || !slices.Equal(order, want) {
			t.Errorf("admitted %v, want %v", order, want)
		}
		if len(q.byNetwork) != 0 {
			t.Errorf("%d networks remain", len(q.byNetwork))
		}
	})
}

func TestHostQueueAdmitsFewerHostsWhileBrokerLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newHostQueue(2)
		admitAll := func() (hosts int) {
			for q.tryAdmit() {
				hosts++
			}
			return hosts
		}
		got := []int{admitAll()}
		for _, late := range []time.Duration{11, 11, 11, 11, 51, 10_000} {
			q.mu.Lock()
			q.admit(late * time.Millisecond)
			q.mu.Unlock()
			got = append(got, admitAll())
		}
		time.Sleep(3 * time.Second)
		if got, want := append(got, admitAll()), []int{24, 12, 6, 3, 3, 1, 1, 24}; !slices.Equal(got, want) {
			t.Errorf("the rounds admitted %v, want %v", got, want)
		}
	})
}
