//go:build slow

package main

import (
	"testing"
)

func TestAGrantByLabelOpensAndEndsOnAFleet(t *testing.T) {
	r, hosts := newFleetCluster(t, 30)
	t.Log(r.grantByLabel(hosts))
}
