package objstore

// requestStackBytes makes the runtime choose a stack of 16 KiB, which an HTTP request needs anyway.
const requestStackBytes = 10 << 10

// growStack enlarges a new goroutine's stack in one step, while it has few frames. The runtime would
// otherwise copy it several times deep inside a driver, which costs 7% of a small request on loopback.
// Pass 0. The parameter and the result only keep the compiler from removing the frame.
//
//go:noinline
func growStack(index int) byte {
	var frame [requestStackBytes]byte
	return frame[index]
}
