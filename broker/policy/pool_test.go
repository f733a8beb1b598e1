package policy

import (
	"net/netip"
	"testing"

	"pim-ssh/broker/statement"
)

func TestPoolMatchesOnlyItsNamePatternAndNetworks(t *testing.T) {
	pool := Pool{Names: "web-*.example", Networks: []string{"10.0.0.0/8"}, Labels: numbered(1)}
	d := Document{Pools: map[statement.PoolName]Pool{"web": pool}}
	for name, want := range map[string]bool{
		"web-1.example": true, "db-1.example": false, "web-1": false, "web-.example": false, "web-1.x.example": false,
	} {
		if _, got := d.PoolOf(name); got != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
	if NamePattern("web").Matches("web1") {
		t.Error("a pattern without a star matches")
	}
	if !pool.HasAddress(netip.MustParseAddr("10.0.0.1")) || pool.HasAddress(netip.MustParseAddr("11.0.0.1")) {
		t.Error("want 10.0.0.1, and not 11.0.0.1")
	}
	if got := d.LabelsOf("web-1.example", "web", numbered(2)); len(got) != 1 {
		t.Errorf("a host of the pool has the labels %v", got)
	}
}

func TestCloudInstanceIDCannotProduceAHostNameOutsideThePool(t *testing.T) {
	if name, ok := NamePattern("web-*").With("1.example.org"); ok {
		t.Errorf("%s was accepted", name)
	}
}
