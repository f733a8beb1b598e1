package main

import (
	"os"
	"runtime"
	"runtime/debug"
)

// heapFloor is allocated and never touched, so that a command with a small heap seldom collects garbage.
const heapFloor = 8 << 20

func main() {
	// The floor itself would start a collection. Put the first one off until 16 MiB, so that a short command has none.
	usual := debug.SetGCPercent(400)
	runtime.AddCleanup(new(*int), func(percent int) { debug.SetGCPercent(percent) }, usual)
	floor := make([]byte, heapFloor)
	code := run(realEnv(), os.Args[1:])
	runtime.KeepAlive(floor)
	os.Exit(code)
}
