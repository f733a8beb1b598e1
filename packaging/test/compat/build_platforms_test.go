//go:build root && slow && platforms

package compat

func init() { testsEveryRelease = true }
