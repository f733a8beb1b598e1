//go:build root && slow

package main

import "testing"

func TestSlowScripts(t *testing.T) { runScripts(t, scriptsThatNeed(t, "slow")) }
