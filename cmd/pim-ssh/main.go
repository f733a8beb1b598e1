package main

import (
	"os"
	"runtime"
	"runtime/debug"
)

// heapFloor is the size of a ballast allocation that is never touched. It makes garbage collection rare in commands
// with a small heap.
const heapFloor = 8 << 20

func main() {
	// Raise the GC percentage so that the first garbage collection waits until the heap reaches 16 MiB, which a short
	// command never does. Otherwise allocating heapFloor bytes below would trigger a collection. The cleanup function
	// restores the usual percentage after the first collection.
	usual := debug.SetGCPercent(400)
	runtime.AddCleanup(new(*int), func(percent int) { debug.SetGCPercent(percent) }, usual)
	floor := make([]byte, heapFloor)
	code := run(realEnv(), os.Args[1:])
	runtime.KeepAlive(floor)
	os.Exit(code)
}
