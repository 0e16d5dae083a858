package main

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/strandline/strandline/tools/bench/peer"
)

// usage is what the process has used so far.
type usage struct {
	mallocs uint64
	cpu     time.Duration // user and system
	server  time.Duration // see serverCPU
	written int64         // bytes of pages made dirty, by /proc/self/io
}

func usageNow(l peer.Log) (u usage, err error) {
	if u.server, err = serverCPU(l); err != nil {
		return u, err
	}
	var ru unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &ru); err != nil {
		return u, err
	}
	u.cpu = time.Duration(ru.Utime.Nano() + ru.Stime.Nano())
	if u.written, err = written(); err != nil {
		return u, err
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	u.mallocs = m.Mallocs
	return u, nil
}

// serverCPU is the user and system time of a log's server, or 0 if it has none.
func serverCPU(l peer.Log) (time.Duration, error) {
	server, ok := l.(peer.Server)
	if !ok {
		return 0, nil
	}
	// The clock ID is that of clock_getcpuclockid(3). /proc counts only in steps of 10 ms.
	var used unix.Timespec
	err := unix.ClockGettime(int32(^server.PID()<<3|2), &used)
	return time.Duration(used.Nano()), err
}

func written() (int64, error) {
	b, err := os.ReadFile("/proc/self/io")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(b)) {
		if n, ok := strings.CutPrefix(line, "write_bytes: "); ok {
			return strconv.ParseInt(strings.TrimSpace(n), 10, 64)
		}
	}
	return 0, fmt.Errorf("/proc/self/io has no write_bytes")
}
