//go:build root

package main

import "testing"

func TestRootScripts(t *testing.T) { runScripts(t, scriptsThatNeed(t, "root")) }
