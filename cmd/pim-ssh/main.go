package main

import (
	"os"
	"runtime"
)

// heapFloor is allocated and never touched, so that a short command ends before the first garbage collection.
const heapFloor = 8 << 20

func main() {
	floor := make([]byte, heapFloor)
	code := run(realEnv(), os.Args[1:])
	runtime.KeepAlive(floor)
	os.Exit(code)
}
