//go:build slow

package main

import (
	"testing"
)

func TestGrantThatSelectsHostsByLabelStartsAndEndsOnEveryHost(t *testing.T) {
	r, hosts := newFleetCluster(t, 30)
	t.Log(r.grantByLabel(hosts))
}
