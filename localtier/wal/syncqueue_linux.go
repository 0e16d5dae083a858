package wal

import (
	"os"
	"runtime"
	"syscall"
	"unsafe"
)

// syncQueue submits the fdatasync calls of a round with Linux's asynchronous I/O. The kernel runs them
// in parallel and merges their flushes, for less than half the CPU time of one thread per file.
type syncQueue struct {
	id       uintptr
	requests [roundLogs]aioRequest
	pointers [roundLogs]*aioRequest
	events   [roundLogs]aioEvent
}

// aioRequest is struct iocb of linux/aio_abi.h.
type aioRequest struct {
	data   uint64
	_      [2]uint32
	opcode uint16
	_      int16
	fd     uint32
	_      [5]uint64
}

// aioEvent is struct io_event.
type aioEvent struct {
	data, _   uint64
	result, _ int64
}

const aioFdatasync = 3 // IOCB_CMD_FDSYNC

// newSyncQueue returns nil if the kernel refuses, as it may in a sandbox or at fs.aio-max-nr.
func newSyncQueue() *syncQueue {
	q := new(syncQueue)
	if _, _, errno := syscall.Syscall(syscall.SYS_IO_SETUP, roundLogs, uintptr(unsafe.Pointer(&q.id)), 0); errno != 0 {
		return nil
	}
	runtime.AddCleanup(q, func(id uintptr) {
		go syscall.Syscall(syscall.SYS_IO_DESTROY, id, 0, 0) //nolint:errcheck // it takes milliseconds, and cannot fail
	}, q.id)
	return q
}

// sync makes the first n files durable, or sets their result to why not. The caller must sync the
// others, which the kernel has not accepted. After an error the queue must not be used again.
func (q *syncQueue) sync(files []File, results []error) (n int, _ error) {
	n = q.submit(files)
	var finished [roundLogs]bool
	for left := n; left > 0; {
		got, errno := awaitEvents(q.id, q.events[:left])
		if errno == syscall.EINTR {
			continue
		}
		if errno != 0 {
			// The kernel reports a write error only once, so another sync would prove nothing.
			err := os.NewSyscallError("io_getevents", errno)
			for i := range n {
				if !finished[i] {
					results[i] = err
				}
			}
			return n, err
		}
		for _, event := range q.events[:got] {
			finished[event.data], results[event.data] = true, event.err(files[event.data])
		}
		left -= got
	}
	return n, nil
}

// submit returns how many of the leading files the kernel is syncing.
func (q *syncQueue) submit(files []File) int {
	n := 0
	for _, f := range files {
		file, ok := f.(osFile)
		if !ok {
			break
		}
		q.requests[n] = aioRequest{data: uint64(n), opcode: aioFdatasync, fd: uint32(file.Fd())}
		q.pointers[n] = &q.requests[n]
		n++
	}
	submitted, _, errno := syscall.Syscall(syscall.SYS_IO_SUBMIT, q.id, uintptr(n), uintptr(unsafe.Pointer(&q.pointers)))
	if errno != 0 {
		return 0
	}
	return int(submitted)
}

func (e aioEvent) err(f File) error {
	switch errno := syscall.Errno(-e.result); errno {
	case 0:
		return nil
	case syscall.EINTR: // as in syncData, it reports nothing about the pages
		return f.Sync()
	default:
		return os.NewSyscallError("fdatasync", errno)
	}
}
